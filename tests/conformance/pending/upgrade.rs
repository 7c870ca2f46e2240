//! The upgrade from format 1. `tests/js/resilience` opens databases that the released build wrote.

use pocket_broker::engine::body::Value;
use pocket_broker::engine::error::{Error, ErrorCode};
use pocket_broker::engine::store::{Fault, Key, Mode, Operation, Range, StoreName};

use super::super::support::shop::Shop;
use super::super::support::transact;
use super::*;

/// Removes what format 1 did not have: the lookups by key, and the format number.
async fn downgrade(shop: &Shop) {
    let done = transact(&*shop.store, &StoreName::ALL, Mode::ReadWrite, async |tx| {
        let birth = tx.get(StoreName::Meta, &Key::from("birth")).await?.expect("it is there");
        tx.put(StoreName::Meta, "birth".into(), Value::list(birth.items()[..3].to_vec()));
        for kind in ["f", "k", "e", "m"] {
            tx.delete_range(StoreName::Members, Range::prefix(vec![kind.into()]));
        }
        Ok(())
    });
    done.await.expect("it can be written");
}

#[apply(mount)]
async fn an_upgrade_that_fails_starts_over_at_the_next_open(shop: &Shop) {
    for number in 0..150 {
        enqueue(shop, "m", delayed(&number.to_string(), 1.0)).await;
    }
    one_in_each_state(shop, "a").await;
    downgrade(shop).await;
    assert_eq!(states(&shop.broker, &key("a")).await, ["a2 retrying", "a3 ready"]);
    shop.faults.plan(Operation::Write, 140, Fault::Abort(Error::new(ErrorCode::QuotaExceeded, "full")));
    assert!(shop.try_another_tab().await.is_err());
    let tab = shop.another_tab().await;
    assert_eq!(states(&tab, &key("a")).await, ["a1 failed", "a2 retrying", "a3 ready", "a4 delayed"]);
    tab.close().await;
}
