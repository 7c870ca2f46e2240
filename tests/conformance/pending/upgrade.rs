//! The upgrade from format 1. `tests/js/broker/resilience` opens databases that the released build wrote.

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

/// Makes the next upgrade fail after it has written some lookups.
fn refuse_upgrade(shop: &Shop, code: ErrorCode) {
    shop.faults.plan(Operation::Write, 140, Fault::Abort(Error::new(code, "refused")));
}

async fn is_upgraded(shop: &Shop) -> bool {
    let key = Key::from("birth");
    let birth =
        transact(&*shop.store, &[StoreName::Meta], Mode::ReadOnly, async |tx| tx.get(StoreName::Meta, &key).await);
    birth.await.expect("it can be read").expect("it is there").items().len() > 3
}

/// More lookups than one page, and the messages of `one_in_each_state`.
async fn old_database(shop: &Shop) {
    for number in 0..150 {
        enqueue(shop, "m", delayed(&number.to_string(), 1.0)).await;
    }
    one_in_each_state(shop, "a").await;
    downgrade(shop).await;
    assert_eq!(states(&shop.broker, &key("a")).await, ["a2 retrying", "a3 ready"]);
}

const EACH_STATE: [&str; 4] = ["a1 failed", "a2 retrying", "a3 ready", "a4 delayed"];

#[apply(mount)]
async fn an_upgrade_that_is_cut_short_starts_over_at_the_next_open(shop: &Shop) {
    old_database(shop).await;
    refuse_upgrade(shop, ErrorCode::StorageLost);
    assert!(shop.try_another_tab().await.is_err());
    let tab = shop.another_tab().await;
    assert!(is_upgraded(shop).await);
    assert_eq!(states(&tab, &key("a")).await, EACH_STATE);
    tab.close().await;
}

#[apply(mount)]
async fn tabs_whose_upgrade_is_refused_see_every_message_and_each_others_changes(shop: &Shop) {
    old_database(shop).await;
    refuse_upgrade(shop, ErrorCode::QuotaExceeded);
    let first = shop.another_tab().await;
    refuse_upgrade(shop, ErrorCode::StorageUnavailable);
    let second = shop.another_tab().await;
    assert_eq!(states(&first, &key("a")).await, EACH_STATE);

    refuse_upgrade(shop, ErrorCode::QuotaExceeded);
    assert_eq!(cancel(&second, &id_of(&second, "a1").await).await, 1);
    assert_eq!(states(&first, &key("a")).await, EACH_STATE[1..]);
    assert!(!is_upgraded(shop).await);

    // The upgrade fits after this commit. The audit then compares the lookups with the records.
    assert_eq!(cancel(&first, &key("a")).await, 3);
    assert_eq!(cancel(&first, &key("7")).await, 1);
    assert!(is_upgraded(shop).await);
    assert_eq!((count(&second, &key("7")).await, count(&second, &key("8")).await), (0, 1));
    first.close().await;
    second.close().await;
}

#[apply(mount)]
async fn without_the_upgrade_a_plain_enqueue_scans_nothing(shop: &Shop) {
    old_database(shop).await;
    refuse_upgrade(shop, ErrorCode::QuotaExceeded);
    let tab = shop.another_tab().await;
    let transaction = tab.begin().expect("the broker is open");
    let enqueued = enqueue_in(&transaction, shop.message("DEFAULT", "b1"), keyed("b"));
    assert!(shop.records_read(enqueued).await < 20);
    tab.close().await;
    shop.another_tab().await.close().await;
}
