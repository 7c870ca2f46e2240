//! The request to the server.

use gloo_net::http::Request;
use pocket_broker::prelude::*;
use web_sys::AbortSignal;

use crate::{Order, Reply};

pub async fn post(id: MessageId, order: Order) -> Result<Reply, String> {
    // On a dead link, a request can hang for minutes. The limit covers the response's body too.
    let timeout = AbortSignal::timeout_with_u32(30_000);
    let request = Request::post("/api/orders").header("Idempotency-Key", &id.to_string()).abort_signal(Some(&timeout));
    let request = request.json(&order).map_err(|error| error.to_string())?;

    let no_reply = |_| if timeout.aborted() { "The server took too long." } else { "No connection." };
    let response = request.send().await.map_err(no_reply)?;
    let text = response.text().await.map_err(no_reply)?;
    Ok((response.status(), serde_json::from_str(&text).ok()))
}
