//! The events of a shop that sells coffee. Time is divided into ticks, and each tick has one order. The events depend
//! only on the number of the tick, so all topics tell of the same orders.

use seedlog_client::{Header, Record};
use serde::Serialize;
use serde_json::json;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

/// The length of a tick. Tick 0 began in 1970.
pub const TICK_MS: u64 = 500;
/// A payment follows its order after this many ticks.
const PAYMENT_TICKS: u64 = 4;

const CITIES: [&str; 8] = ["Amsterdam", "Berlin", "Dublin", "Kraków", "Lisbon", "Lyon", "Milan", "Vienna"];
const PRODUCTS: [Product; 8] = [
    Product { sku: "espresso-beans", price_cents: 1490 },
    Product { sku: "decaf-beans", price_cents: 1250 },
    Product { sku: "paper-filters", price_cents: 450 },
    Product { sku: "hand-grinder", price_cents: 6900 },
    Product { sku: "french-press", price_cents: 3295 },
    Product { sku: "kettle", price_cents: 5400 },
    Product { sku: "milk-jug", price_cents: 1675 },
    Product { sku: "travel-mug", price_cents: 2190 },
];

#[derive(Clone, Copy, Serialize)]
struct Product {
    sku: &'static str,
    price_cents: u64,
}

#[derive(Serialize)]
struct Item {
    #[serde(flatten)]
    product: Product,
    quantity: u64,
}

#[derive(Serialize)]
struct Order {
    customer: String,
    city: &'static str,
    total_cents: u64,
    express: bool,
    items: Vec<Item>,
}

/// The order of this tick, as JSON.
pub fn orders(tick: u64) -> Vec<Record> {
    let record = json_record(tick, order_id(tick), &order(tick));
    vec![Record { headers: headers(tick, pick(tick, "source", &["web", "ios", "android"])), ..record }]
}

/// The payment for an earlier order, with the same key and trace id.
pub fn payments(tick: u64) -> Vec<Record> {
    let ordered = tick.saturating_sub(PAYMENT_TICKS);
    let payment = json!({
        "amount_cents": order(ordered).total_cents,
        "currency": "EUR",
        "method": pick(tick, "method", &["card", "wallet", "bank-transfer"]),
        "status": if is_declined(ordered) { "declined" } else { "captured" },
    });
    vec![Record { headers: headers(ordered, "payment-gateway"), ..json_record(tick, order_id(ordered), &payment) }]
}

/// The stock of each product in the order of this tick.
pub fn inventory(tick: u64) -> Vec<Record> {
    let stock = |Item { product, .. }| {
        let value = json!({ "in_stock": random(tick, product.sku) % 500, "price_cents": product.price_cents });
        json_record(tick, product.sku.to_owned(), &value)
    };
    order(tick).items.into_iter().map(stock).collect()
}

/// Lines of plain text without keys.
pub fn logs(tick: u64) -> Vec<Record> {
    let mut lines = Vec::new();
    for Item { product, .. } in order(tick).items {
        lines.push(format!("INFO GET /products/{} 200 {}ms", product.sku, 3 + random(tick, product.sku) % 40));
    }
    lines.push(format!("INFO POST /checkout 201 {}ms {}", 40 + random(tick, "checkout") % 200, order_id(tick)));

    let ordered = tick.saturating_sub(PAYMENT_TICKS);
    if is_declined(ordered) {
        lines.push(format!("WARN payment declined for {}: insufficient funds", order_id(ordered)));
    }
    lines.into_iter().map(|line| text_record(tick, line)).collect()
}

fn order(tick: u64) -> Order {
    let first = random(tick, "product") as usize % PRODUCTS.len();
    let products = PRODUCTS.into_iter().cycle().skip(first).take(pick(tick, "items", &[1, 1, 2, 3]));
    let items: Vec<Item> =
        products.map(|product| Item { product, quantity: pick(tick, product.sku, &[1, 1, 2]) }).collect();
    Order {
        customer: format!("c-{}", 1000 + random(tick, "customer") % 500),
        city: pick(tick, "city", &CITIES),
        total_cents: items.iter().map(|item| item.product.price_cents * item.quantity).sum(),
        express: random(tick, "express").is_multiple_of(5),
        items,
    }
}

/// An id recurs after about six days, which is longer than the topics keep their records.
fn order_id(tick: u64) -> String {
    format!("order-{:06}", tick % 1_000_000)
}

fn is_declined(tick: u64) -> bool {
    random(tick, "declined").is_multiple_of(40)
}

fn headers(tick: u64, source: &str) -> Vec<Header> {
    let header = |name: &str, value: &str| Header::new(name, value.to_owned());
    let trace_id = format!("{:016x}", random(tick, "trace"));
    vec![header("content-type", "application/json"), header("source", source), header("trace-id", &trace_id)]
}

fn json_record(tick: u64, key: String, value: &impl Serialize) -> Record {
    let value = serde_json::to_string(value).expect("all names are strings");
    Record { key: Some(key.into()), ..text_record(tick, value) }
}

fn text_record(tick: u64, value: String) -> Record {
    let timestamp_ms = tick * TICK_MS + random(tick, "time") % TICK_MS;
    Record { value: value.into(), timestamp_ms: Some(timestamp_ms.cast_signed()), ..Record::default() }
}

fn pick<T: Copy>(tick: u64, purpose: &str, choices: &[T]) -> T {
    choices[random(tick, purpose) as usize % choices.len()]
}

/// Looks random, but is always the same for the same arguments.
fn random(tick: u64, purpose: &str) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one((tick, purpose))
}
