//! `GET /v1/transactions`: the open transactions of Kafka producers.

use super::failure::HttpError;
use super::query::Query;
use super::response;
use crate::native;
use crate::service::Service;
use axum::response::Response;
use seedlog_api::v1::{ListTransactionsRequest, Transaction, TransactionTopic};
use serde::Serialize;

#[derive(Serialize)]
struct TransactionListOut {
    transactions: Vec<TransactionOut>,
    has_more: bool,
}

#[derive(Serialize)]
struct TransactionOut {
    transactional_id: String,
    index: u64,
    age_ms: u64,
    timeout_ms: u32,
    topics: Vec<TopicOut>,
    groups: Vec<String>,
}

#[derive(Serialize)]
struct TopicOut {
    name: String,
    partitions: Vec<u32>,
}

pub async fn list(service: &Service, query: &Query) -> Result<Response, HttpError> {
    let after = query.text("after").unwrap_or_default().to_owned();
    let list = native::transactions::list_transactions(service, ListTransactionsRequest { after }).await?;
    let transactions = list.transactions.into_iter().map(transaction_json).collect();
    Ok(response::json(&TransactionListOut { transactions, has_more: list.has_more }))
}

fn transaction_json(transaction: Transaction) -> TransactionOut {
    let Transaction { transactional_id, index, age_ms, timeout_ms, topics, groups } = transaction;
    let topics = topics.into_iter().map(|TransactionTopic { name, partitions }| TopicOut { name, partitions });
    TransactionOut { transactional_id, index, age_ms, timeout_ms, topics: topics.collect(), groups }
}
