#![cfg(not(target_arch = "wasm32"))]

use std::cell::Cell;
use std::rc::Rc;

use orders::{Answer, Order, place, start_sending, status};
use pocket_broker::prelude::*;
use pocket_broker::testing::{TestClock, block_on};

#[test]
fn an_order_outlasts_an_hour_offline() -> Result<(), ClientError> {
    block_on(async {
        let clock = TestClock::new();
        let client = Client::builder("test").in_memory().clock(&clock).open().await?;
        let orders = client.queue("orders").await?;
        let is_online = Rc::new(Cell::new(false));
        let link = is_online.clone();
        let _worker = start_sending(&orders, async move |id, _| {
            if link.get() { Ok((201, Some(Answer::Accepted(id)))) } else { Err("No connection.".into()) }
        });

        place(&orders, &Order { table: 7, dish: "soup".into() }).await?;
        clock.advance(Duration::from_secs(3600)).await;
        assert_eq!(status(&orders.pending().await?[0]), "Will retry: No connection.");

        is_online.set(true);
        clock.advance(Duration::from_secs(60)).await;
        assert_eq!(orders.pending().await?, []);
        Ok(())
    })
}

#[test]
fn only_a_refusal_by_our_server_ends_the_retries() -> Result<(), ClientError> {
    let state_after = |status, error: Option<&'static str>| {
        block_on(async {
            let client = Client::builder("test").in_memory().clock(&TestClock::new()).open().await?;
            let orders = client.queue("orders").await?;
            let _worker =
                start_sending(&orders, async move |_, _| Ok((status, error.map(|text| Answer::Error(text.into())))));
            place(&orders, &Order { table: 7, dish: "soup".into() }).await?;
            orders.pending().await.map(|list| list[0].state)
        })
    };
    for status in [400, 403, 422] {
        assert_eq!(state_after(status, Some("No."))?, PendingState::Failed, "{status}");
    }
    for status in [408, 409, 425, 429, 500, 503] {
        assert_eq!(state_after(status, Some("Not now."))?, PendingState::Retrying, "{status}");
    }
    for status in [200, 403, 511] {
        assert_eq!(state_after(status, None)?, PendingState::Retrying, "a login page with {status}");
    }
    Ok(())
}
