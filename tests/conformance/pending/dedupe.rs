//! A dedupe id follows its message.

use pocket_broker::engine::store::StoreName;
use pocket_broker::engine::{DEDUPE_WINDOW, FailedFilter};

use super::*;

const LONG: f64 = DEDUPE_WINDOW + 60_000.0;

fn with_id(id: &str, options: EnqueueOptions) -> EnqueueOptions {
    EnqueueOptions { dedupe_id: Some(id.into()), ..options }
}

fn once() -> EnqueueOptions {
    with_id("x", keyed("a"))
}

/// Enqueues a message, and says whether it was stored.
async fn is_accepted(shop: &Shop, options: EnqueueOptions) -> bool {
    shop.assert_sound().await;
    shop.try_enqueue(QUEUE, "repeat", options).await.expect("it is valid").is_none()
}

async fn assert_nothing_left(shop: &Shop) {
    shop.pass(LONG).await;
    for store in [StoreName::Seen, StoreName::Due] {
        assert_eq!(shop.records_in(store).await, 0, "{store:?}");
    }
}

#[apply(mount)]
async fn a_repeat_is_dropped_while_the_first_is_delayed_ready_running_retrying_or_on_hold(shop: &Shop) {
    let unordered = EnqueueOptions { ordered: false, ..EnqueueOptions::default() };
    for options in [keyed("a"), unordered] {
        enqueue(shop, "first", EnqueueOptions { delay: Some(Delay::After(1.5 * LONG)), ..with_id("x", options) }).await;
        for state in ["first delayed", "first ready"] {
            shop.pass(LONG).await;
            assert!(!is_accepted(shop, once()).await);
            assert_eq!(states(&shop.broker, &all()).await, [state]);
        }
        let (handler, _) = handle(&shop.broker, 1).await;
        assert!(!is_accepted(shop, once()).await, "running");
        fail_with(&handler, FailureKind::Ordinary, Then::Hold, Report::default()).await;
        assert!(!is_accepted(shop, once()).await, "retrying");
        shop.pass(LONG).await;
        make_failed(&shop.broker, Then::Hold).await;
        assert!(!is_accepted(shop, once()).await, "on hold");
        retry_now(&shop.broker, &all()).await;
        assert_eq!(drain(&shop.broker).await, ["first"]);
        assert!(is_accepted(shop, once()).await, "it is done, and its window is over");
        drain(&shop.broker).await;
        assert_nothing_left(shop).await;
    }
}

#[apply(mount)]
async fn a_message_in_the_error_queue_has_only_its_window_until_it_returns(shop: &Shop) {
    enqueue(shop, "first", once()).await;
    make_failed(&shop.broker, Then::ErrorQueue).await;
    assert!(!is_accepted(shop, once()).await);
    shop.pass(LONG).await;
    assert_eq!(shop.broker.return_to_source(&FailedFilter::default()).await.ok(), Some(1));
    assert!(!is_accepted(shop, once()).await);

    make_failed(&shop.broker, Then::ErrorQueue).await;
    assert!(is_accepted(shop, once()).await, "a failure must not block the job for ever");
    assert_eq!(shop.broker.discard_failed(&FailedFilter::default()).await.ok(), Some(1));
    assert!(!is_accepted(shop, once()).await, "the id is the second one's now");
}

#[apply(mount)]
async fn a_cancelled_or_discarded_message_frees_its_id(shop: &Shop) {
    for dedupe_window in [None, Some(1e9)] {
        for how in ["all", "key", "id", "failed", "discard", "cleanup", "running"] {
            let once = || EnqueueOptions { dedupe_window, ..once() };
            assert!(is_accepted(shop, once()).await, "before {how}");
            let first = list(&shop.broker, &all()).await.remove(0);
            if matches!(how, "failed" | "discard") {
                make_failed(&shop.broker, Then::ErrorQueue).await;
            }
            match how {
                "key" => _ = cancel(&shop.broker, &key("a")).await,
                "id" => _ = cancel(&shop.broker, &PendingFilter { message_id: Some(first.message_id), ..all() }).await,
                "discard" => _ = shop.broker.discard_failed(&FailedFilter::default()).await,
                "cleanup" => _ = shop.clean_up(&shop.endpoints(Default::default()).await[0].conversation_handle).await,
                "running" => {
                    let (handler, _) = handle(&shop.broker, 1).await;
                    cancel(&shop.broker, &all()).await;
                    assert!(is_accepted(shop, once()).await, "the first gets no further attempt");
                    handler.withdraw().await;
                    cancel(&shop.broker, &all()).await;
                }
                _ => _ = cancel(&shop.broker, &all()).await,
            }
        }
    }
    assert_eq!((shop.records_in(StoreName::Seen).await, shop.records_in(StoreName::Due).await), (0, 0));
}

#[apply(mount)]
async fn the_last_of_red_blue_red_stays(shop: &Shop) {
    let colour = |name: &str| replacing(with_id(name, keyed("a")));
    for is_running in [false, true] {
        enqueue(shop, "red", colour("red")).await;
        let handler = if is_running { Some(handle(&shop.broker, 1).await.0) } else { None };
        enqueue(shop, "blue", colour("blue")).await;
        enqueue(shop, "red again", colour("red")).await;
        if let Some(handler) = handler {
            handler.commit().await.expect("its attempt may finish");
        }
        assert_eq!(states(&shop.broker, &all()).await, ["red again ready"]);
        cancel(&shop.broker, &all()).await;
    }

    let transaction = shop.broker.begin().expect("the broker is open");
    let mut last = Vec::new();
    for name in ["red", "blue", "red"] {
        last = enqueue_in(&transaction, shop.message("DEFAULT", name), colour(name)).await.expect("it is valid");
    }
    transaction.commit().await.expect("it commits");
    assert_eq!(*id_of(&shop.broker, "red").await.message_id.expect("it has one"), last[0].to_string());
    assert_eq!(count(&shop.broker, &all()).await, 1);
}

#[apply(mount)]
async fn a_handler_can_schedule_its_next_run_under_its_own_id(shop: &Shop) {
    for dedupe_window in [None, Some(1e9)] {
        let next = || EnqueueOptions { dedupe_window, ..with_id("x", delayed("a", 1_000.0)) };
        enqueue(shop, "run", next()).await;
        for _ in 0..3 {
            shop.pass(1_000.0).await;
            let (handler, bodies) = handle(&shop.broker, 1).await;
            assert_eq!(bodies, ["run"]);
            let message = shop.message("DEFAULT", "run");
            let own = vec![message.id];
            assert_eq!(enqueue_in(&handler, message, next()).await.ok(), Some(own.clone()));
            assert_eq!(enqueue_in(&handler, shop.message("DEFAULT", "twice"), next()).await.ok(), Some(own));
            handler.commit().await.expect("it commits");
            assert!(!is_accepted(shop, next()).await, "the next run has the id");
        }
        assert_eq!(cancel(&shop.broker, &all()).await, 1);
    }
}

#[apply(mount)]
async fn a_duplicate_in_a_transaction_gets_the_id_of_the_first(shop: &Shop) {
    for options in [once(), with_id("x", delayed("a", 1_000.0))] {
        let first = try_enqueue(shop, "first", options.clone()).await.expect("it is valid");
        let transaction = shop.broker.begin().expect("the broker is open");
        let second = enqueue_in(&transaction, shop.message("DEFAULT", "second"), options).await.expect("it is valid");
        transaction.commit().await.expect("it commits");
        assert_eq!(second, first);
        let filter = PendingFilter { message_id: Some(second[0].to_string().into()), ..all() };
        assert_eq!(cancel(&shop.broker, &filter).await, 1);
    }
}

#[apply(mount)]
async fn a_duplicate_in_a_transaction_is_stored_if_the_first_is_cancelled_before_the_commit(shop: &Shop) {
    enqueue(shop, "first", once()).await;
    let transaction = shop.broker.begin().expect("the broker is open");
    enqueue_in(&transaction, shop.message("DEFAULT", "second"), once()).await.expect("it is valid");
    cancel(&shop.broker, &all()).await;
    transaction.commit().await.expect("it commits");
    assert_eq!(drain(&shop.broker).await, ["second"]);
}

#[apply(mount)]
async fn a_dropped_queue_leaves_no_id_that_never_expires(shop: &Shop) {
    let queues = vec![("spare".to_owned(), Default::default())];
    shop.broker
        .define(pocket_broker::engine::definitions::Definitions { queues, ..Default::default() })
        .await
        .expect("valid");
    shop.enqueue_as("spare", "first", with_id("x", delayed("a", 10.0 * LONG))).await;
    shop.broker.drop_queue("spare").await.expect("it has no lane");
    assert_nothing_left(shop).await;
}
