//! `enqueue` with `replace`.

use futures_util::future::try_join_all;
use pocket_broker::engine::EnqueueOptions;

use super::super::support::shop::{Shop, keyed};
use super::*;

#[apply(mount)]
async fn replace_removes_its_key_in_every_state(shop: &Shop) {
    shop.retain(QUEUE, true).await;
    one_in_each_state(shop, "a").await;
    shop.enqueue_key(QUEUE, "b", "b1").await;
    enqueue(shop, "new", replacing(keyed("a"))).await;
    assert_eq!(states(&shop.broker, &all()).await, ["b1 ready", "new ready"]);
    assert_eq!(drain(&shop.broker).await, ["b1", "new"], "it does not inherit the wait");
    assert_eq!(shop.queue(QUEUE).await.retained, 2);
}

#[apply(mount)]
async fn replace_with_a_delay_restarts_the_delay_and_delivers_only_the_last_message(shop: &Shop) {
    for body in ["a1", "a2", "a3"] {
        enqueue_large(shop, &[body], replacing(delayed("a", 1_000.0))).await;
        assert_eq!(shop.pass(999.0).await, 0);
    }
    assert_eq!((shop.pass(1.0).await, drain(&shop.broker).await), (1, vec!["a3".to_owned()]));
}

#[apply(mount)]
async fn replaces_in_one_group_commit_keep_only_the_last_message_of_each_key(shop: &Shop) {
    let bodies: Vec<String> = (0..30).map(|number| number.to_string()).collect();
    let calls = bodies.iter().enumerate().map(|(number, body)| {
        let key = ["a", "b"][number % 2];
        let options = if number % 3 == 0 { delayed(key, 1.0) } else { keyed(key) };
        try_enqueue(shop, body, if number % 5 > 1 { replacing(options) } else { options })
    });
    try_join_all(calls).await.expect("they can be enqueued");
    assert_eq!(states(&shop.broker, &all()).await, ["28 ready", "29 ready"]);
}

#[apply(mount)]
async fn replace_in_a_transaction_applies_at_commit_and_removes_its_own_earlier_messages(shop: &Shop) {
    enqueue_many(shop, 0..2, delayed("a", 1.0)).await;
    let moved = list(&shop.broker, &all()).await.remove(0).message_id;
    let transaction = shop.broker.begin().expect("it is open");
    assert!(transaction.reschedule(&moved, 2e12).await.expect("it is accepted"));
    let steps = [keyed("a"), delayed("a", 1.0), replacing(keyed("a")), replacing(delayed("a", 1.0)), keyed("a")];
    for (number, options) in steps.into_iter().enumerate() {
        let message = shop.message("DEFAULT", &format!("t{number}"));
        enqueue_in(&transaction, message, options).await.expect("it is accepted");
    }
    assert_eq!(states(&shop.broker, &all()).await, ["0 delayed", "1 delayed"]);
    let earlier = try_enqueue(shop, "same batch", keyed("a"));
    futures_util::future::try_join(earlier, transaction.commit()).await.expect("both commit");
    assert_eq!(states(&shop.broker, &all()).await, ["t4 ready", "t3 delayed"]);
}

#[apply(mount)]
async fn a_handler_can_replace_the_rest_of_its_key(shop: &Shop) {
    enqueue_large(shop, &["a1", "a2", "a3"], keyed("a")).await;
    let (transaction, _) = handle(&shop.broker, 1).await;
    let message = shop.message("DEFAULT", "new");
    enqueue_in(&transaction, message, replacing(keyed("a"))).await.expect("it is accepted");
    transaction.commit().await.expect("it commits");
    assert_eq!(states(&shop.broker, &all()).await, ["new ready"]);
}

#[apply(mount)]
async fn a_duplicate_replaces_nothing(shop: &Shop) {
    let once = |options| replacing(EnqueueOptions { dedupe_id: Some("x".into()), ..options });
    enqueue(shop, "first", once(delayed("a", 1.0))).await;
    let ids = try_enqueue(shop, "second", once(keyed("a"))).await.expect("it is accepted");
    assert_eq!(Some(pocket_broker::engine::ids::text(ids[0])), id_of(&shop.broker, "first").await.message_id);
    assert_eq!(states(&shop.broker, &all()).await, ["first delayed"]);
    assert_eq!(cancel(&shop.broker, &key("a")).await, 1);
    enqueue(shop, "the id is free again", once(keyed("a"))).await;
}

#[apply(mount)]
async fn a_delayed_message_that_one_commit_removes_twice_is_counted_off_once(shop: &Shop) {
    enqueue(shop, "other", delayed("b", 1_000.0)).await;
    for cancels_first in [false, true] {
        let old = try_enqueue(shop, "old", delayed("a", 1_000.0)).await.expect("it is valid")[0];
        let transaction = shop.broker.begin().expect("the broker is open");
        if cancels_first {
            assert_eq!(transaction.cancel(&old.to_string()).await.ok(), Some(true));
        }
        for body in ["1", "2"] {
            enqueue_in(&transaction, shop.message("DEFAULT", body), replacing(keyed("a"))).await.expect("it is valid");
        }
        transaction.commit().await.expect("it commits");
        assert_eq!(states(&shop.broker, &all()).await, ["2 ready", "other delayed"]);
    }
}
