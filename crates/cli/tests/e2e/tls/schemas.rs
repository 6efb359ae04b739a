//! A reader of `orders` sees no schema that belongs only to other topics, although its records name such schemas.

use crate::fixtures::node::{Node, text};
use crate::fixtures::requests::{http_text, produce};
use crate::fixtures::tls::Certs;
use crate::fixtures::user::User;
use seedlog_api::v1::ProduceRequest;
use seedlog_api::v1::log_client::LogClient;
use serde_json::{Value, json};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::sync::mpsc;

/// The subjects of each schema, the id of the schema that it refers to, and whether the reader may see it. The ids
/// begin at 1.
const SCHEMAS: [(&[&str], Option<usize>, bool); 9] = [
    (&["layoffs-value"], None, false),
    (&["orders-value"], None, true),
    (&["layoffs-key", "orders-key"], None, true),
    (&["com.shop.Address"], None, true),
    (&["layoffs-com.shop.Layoff"], None, false),
    (&[":.eu:deleted-value"], None, false),
    (&[], None, false),
    (&["orders-com.shop.Refund"], Some(1), false),
    (&["orders-com.shop.Return"], Some(3), true),
];

fn schema_response(id: usize) -> Value {
    let (_, reference, is_visible) = SCHEMAS[id - 1];
    let field = if is_visible { "price" } else { "severance" };
    let schema = json!({ "type": "record", "name": format!("R{id}"), "fields": [{ "name": field, "type": "int" }] });
    let reference =
        reference.map(|id| json!({ "name": format!("R{id}"), "subject": SCHEMAS[id - 1].0[0], "version": 1 }));
    json!({ "id": id, "schema": schema.to_string(), "references": Vec::from_iter(reference) })
}

fn registry_response(path: &str) -> Value {
    match path.split('?').next().unwrap().split('/').collect::<Vec<_>>()[1..] {
        ["schemas", "ids", id] => schema_response(id.parse().unwrap()),
        ["schemas", "ids", id, "versions"] => {
            let (subjects, ..) = SCHEMAS[id.parse::<usize>().unwrap() - 1];
            subjects.iter().map(|subject| json!({ "subject": subject, "version": 1 })).collect()
        }
        ["subjects", subject, ..] => {
            schema_response(1 + SCHEMAS.iter().position(|it| it.0.contains(&subject)).unwrap())
        }
        _ => panic!("{path}"),
    }
}

/// Returns the URL of a registry with [`SCHEMAS`], and the paths that it is asked for.
fn start_registry() -> (String, mpsc::Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let (sender, paths) = mpsc::channel();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
            let path = head[0].split(' ').nth(1).unwrap();
            sender.send(path.to_owned()).unwrap();
            write!(stream, "HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n{}", registry_response(path)).unwrap();
        }
    });
    (url, paths)
}

#[tokio::test]
async fn no_route_shows_a_schema_of_other_topics_even_if_it_is_cached() {
    let (url, paths) = start_registry();
    let dir = tempfile::tempdir().unwrap();
    let certs = Certs::init(dir.path().join("certs"));
    let node = Node::start_with(&["--tls", "--data-dir", dir.path().to_str().unwrap(), "--schema-registry", &url]);
    let user = |name| User::of(&node.rpc).with_certificate(&certs, name);
    let root = user("root-client");
    certs.issue("shop", &[]);
    certs.issue("manager", &[]);
    root.must("topic create layoffs");
    root.must("acl allow CN=shop --operation read --topic orders");
    root.must("acl allow CN=shop --produce --topic layoffs");
    root.must("acl allow CN=manager --operation read --topic orders --topic layoffs");

    let mut writer = LogClient::new(certs.dialer("root-client").channel(&node.rpc).unwrap());
    for id in 1..=SCHEMAS.len() {
        let request = ProduceRequest { topic: "orders".to_owned(), ..produce(vec![0, 0, 0, 0, id as u8, 2]) };
        writer.produce(request).await.unwrap();
    }

    let visible = SCHEMAS.iter().filter(|(.., is_visible)| *is_visible).count();
    assert_eq!(root.must("consume -t orders --decode").matches("severance").count(), SCHEMAS.len() - visible);
    assert!(paths.try_iter().all(|path| !path.contains("/versions?")), "root needs no subjects");
    assert_eq!(user("manager").must("consume -t orders --decode").matches("severance").count(), 3);

    let channel = certs.dialer("shop").channel(&node.rpc).unwrap();
    for (offset, (subjects, _, is_visible)) in SCHEMAS.iter().enumerate() {
        let route = format!("GET /v1/topics/orders/schema?partition=0&offset={offset}");
        let (status, body) = http_text(&channel, &route, "").await;
        assert_eq!(status, if *is_visible { 200 } else { 403 }, "{subjects:?}: {body}");
        assert!(!body.contains("layoffs"), "{body}");
    }

    let shop = user("shop");
    let command = |line| text(&shop.command(line).output().unwrap().stdout);
    for shown in [
        command("consume -t orders --decode"),
        http_text(&channel, "GET /v1/topics/orders/records?offset=0&decode=true", "").await.1,
        http_text(&channel, "POST /v1/topics/orders/search?decode=true", "{}").await.1,
    ] {
        assert!(shown.matches("price").count() == visible && !shown.contains("severance"), "{shown}");
    }
    // A match would confirm a guess.
    assert_eq!(command("consume -t orders --where price=1").lines().count(), visible);
    assert_eq!(command("consume -t orders --where severance=1"), "");
    assert_eq!(command("consume -t orders --decode --search severance"), "");
}

#[test]
fn a_copy_of_decoded_records_has_the_original_bytes() {
    let (url, _paths) = start_registry();
    let node = Node::start_with(&["--schema-registry", &url]);
    let user = User::of(&node.rpc);
    let null_header = r#"[{"name":"null","value_text":"","is_null":true},{"name":"empty","value_text":""}]"#;
    user.write("in", format!(r#"{{"key":"AAAAAAIC","value":"AAAAAAJU","headers":{null_header}}}"#));
    user.must("produce -t orders --json in");

    let found = user.must("consume orders --where price>10 --json");
    assert!(found.contains(r#""value_text":"{\"price\":42}""#) && found.contains(null_header), "{found}");
    user.write("found", &found);
    user.must("produce -t copy --json found");
    let stored = |topic: &str| {
        let record = user.json(&format!("consume {topic}"));
        json!([record["key_text"], record["value_text"], record["headers"]])
    };
    assert_eq!(stored("copy"), stored("orders"));

    user.write("masked", found.replace(":42}", ":0}"));
    user.fails("produce -t copy --json masked", 1, "remove value_original");
}
