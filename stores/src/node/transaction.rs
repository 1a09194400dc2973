//! The HTTP API for atomic multi-key transactions: `POST /txn`.
//!
//! ```json
//! {"steps": [{"expect": {"key": "x", "value": 1}}, {"write": {"key": "x", "value": 2}},
//!            {"append": {"key": "log", "value": 2}}, {"increment": {"key": "n", "by": 1}},
//!            {"read": {"key": "log"}}]}
//! ```
//!
//! The response lists the values read, in order: `{"reads": [[1, 2]]}`.

use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::Response;
use serde::Deserialize;

use super::server::{self, Body, ErrorResponse, SharedApiState, VALUE_MAX};
use crate::kv::transaction::{STEPS_MAX, Step, Transaction};
use crate::replica::Request;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TransactionBody {
    steps: Vec<Step>,
}

pub(super) async fn handle_transaction(
    State(api): SharedApiState,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, ErrorResponse> {
    let TransactionBody { steps } = server::parse_json_body(&body?)?;
    let session = server::parse_session_headers(&headers)?;
    let transaction = check_transaction_limits(Transaction { session, steps, view: None })?;
    server::output_to_response(api.submit_request(Request::Transaction(transaction)).await?)
}

/// Validates the transaction's limits. A transaction is one command, so its total size has the same
/// limit as a single value.
fn check_transaction_limits(transaction: Transaction) -> Result<Transaction, ErrorResponse> {
    if !(1..=STEPS_MAX).contains(&transaction.steps.len()) {
        return Err(ErrorResponse::bad_request(format!(
            "a transaction must have 1 to {STEPS_MAX} steps"
        )));
    }
    for step in &transaction.steps {
        server::check_key(step.key())?;
        if let Some(value) = step.value() {
            server::check_value(value)?;
        }
    }
    if transaction.size() > VALUE_MAX {
        let message = format!("a transaction's keys and values must not exceed {VALUE_MAX} bytes");
        return Err(ErrorResponse::too_large(message));
    }
    Ok(transaction)
}
