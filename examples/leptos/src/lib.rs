//! A waiter takes orders, with or without a connection. This file decides when an order is sent, and needs no browser.

#[cfg(target_arch = "wasm32")]
mod app;
#[cfg(target_arch = "wasm32")]
mod http;

use pocket_broker::prelude::*;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Order {
    pub table: u32,
    pub dish: String,
}

/// Stores an order. The orders of one table are sent in sequence, and do not hold up other tables.
pub async fn place(orders: &Queue<Order>, order: &Order) -> Result<MessageId, ClientError> {
    orders.enqueue(order).key(format!("table-{}", order.table)).await
}

/// The JSON that our server answers with.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Answer {
    /// It has the order with this idempotency key.
    Accepted(MessageId),
    Error(String),
}

/// An HTTP status, and our server's answer. The page of a proxy or a Wi-Fi login has no answer in it.
pub type Reply = (u16, Option<Answer>);

/// Sends orders until the worker is dropped. `post` fails if no reply arrives.
pub fn start_sending(
    orders: &Queue<Order>,
    post: impl AsyncFn(MessageId, Order) -> Result<Reply, String> + 'static,
) -> Worker {
    orders.worker().max_readers(4).finally(Finally::RetryForever).activate_with(async move |message, _tx| {
        match post(message.id, message.body).await.map_err(HandlerError::retry_later)? {
            (200..300, Some(Answer::Accepted(id))) if id == message.id => Ok(()),
            (status @ (408 | 409 | 425 | 429 | 500..), _) => {
                Err(HandlerError::retry_later(format!("The server is unavailable ({status}).")))
            }
            (400..500, Some(Answer::Error(reason))) => Err(HandlerError::give_up(reason)),
            (status, _) => {
                Err(HandlerError::retry_later(format!("Unexpected reply ({status}). Does the Wi-Fi need a login?")))
            }
        }
    })
}

/// Why an order is still in the list.
pub fn status(order: &PendingMessage<Order>) -> String {
    match (order.state, &order.last_error) {
        _ if order.is_running => "Sending…".into(),
        (PendingState::Failed, Some(error)) => format!("Refused: {error}"),
        _ if order.blocked_by.is_some() => "Waiting for an earlier order of this table.".into(),
        (_, Some(error)) => format!("Will retry: {error}"),
        (_, None) => "Waiting for its turn.".into(),
    }
}
