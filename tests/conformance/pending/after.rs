//! `after`: what a message waits for, and what ends the wait.

use pocket_broker::engine::definitions::Status;
use pocket_broker::engine::error::ErrorCode;
use pocket_broker::engine::{FailedFilter, PendingState};

use super::super::support::shop::{begin, refused};
use super::*;

/// The body of the message that this one waits for.
async fn blocker(shop: &Shop, body: &str) -> Option<String> {
    let messages = list(&shop.broker, &all()).await;
    let id = messages.iter().find(|message| show_body(&message.body) == body)?.blocked_by()?;
    messages.iter().find(|message| *message.message_id == *id).map(|message| show_body(&message.body))
}

#[apply(mount)]
async fn a_message_is_released_by_the_commit_of_its_last_dependency(shop: &Shop) {
    shop.enqueue_key(QUEUE, "a", "a").await;
    shop.enqueue_key("counter", "b", "b").await;
    let mut options = after(&["a", "unused"], keyed("c"));
    options.after.push(Dependency { queue: "counter".into(), key: "b".into() });
    enqueue(shop, "c1", options).await;
    shop.enqueue_key(QUEUE, "c", "c2").await;
    assert_eq!(states(&shop.broker, &key("c")).await, ["c1 ready", "c2 ready"]);
    assert_eq!([blocker(shop, "c1").await, blocker(shop, "c2").await], [Some("a".into()), Some("c1".into())]);
    assert_eq!(drain(&shop.broker).await, ["a"]);
    let tab = shop.another_tab().await;
    let running = tab.begin().expect("it is open");
    running.receive("counter", top_of(1)).await.expect("it is on");
    assert_eq!(drain(&shop.broker).await, NONE);
    running.commit().await.expect("it commits");
    assert_eq!(drain(&shop.broker).await, ["c1", "c2"]);
}

#[apply(mount)]
async fn messages_that_the_key_gets_later_are_not_waited_for(shop: &Shop) {
    shop.enqueue_key(QUEUE, "a", "a1").await;
    enqueue(shop, "b", after(&["a"], keyed("b"))).await;
    enqueue(shop, "a2", delayed("a", 10.0)).await;
    enqueue(shop, "c", after(&["a"], keyed("c"))).await;
    assert_eq!(drain(&shop.broker).await, ["a1", "b"]);
    assert_eq!(blocker(shop, "c").await.as_deref(), Some("a2"));
}

#[apply(mount)]
async fn a_commit_that_changes_blocked_by_notifies_the_queue_of_the_dependent(shop: &Shop) {
    let is_named = || shop.notices().iter().any(|notice| notice.queues.contains(&"counter".into()));
    // With 300 dependents ahead of it, the commit does not read as far as the one in the other queue.
    for (name, others) in [("few", 1), ("many", 300)] {
        shop.enqueue_key(QUEUE, name, "first").await;
        shop.enqueue_key(QUEUE, name, "second").await;
        enqueue_many(shop, 0..others, after(&[name], keyed("others"))).await;
        shop.enqueue_key(QUEUE, name, "third").await;
        let options = after(&[name], keyed("child"));
        let messages = vec![shop.message("DEFAULT", "child")];
        shop.broker.enqueue("counter", messages, options).await.expect("it is valid");
        shop.notices();
        shop.receive_top(QUEUE, 1).await;
        assert!(is_named(), "one of its dependencies is done, among {name}");
        enqueue(shop, "replacement", replacing(keyed(name))).await;
        assert!(is_named(), "its dependencies are replaced, among {name}");
        drain(&shop.broker).await;
    }
}

#[apply(mount)]
async fn a_dependency_is_waited_for_in_every_state(shop: &Shop) {
    enqueue(shop, "a", expiring(5.0, delayed("a", 10.0))).await;
    enqueue(shop, "b", after(&["a"], keyed("b"))).await;
    let still_waits = async || {
        assert_eq!(drain(&shop.broker).await, NONE);
        assert_eq!(blocker(shop, "b").await.as_deref(), Some("a"));
        retry_now(&shop.broker, &all()).await;
    };
    still_waits().await;
    shop.pass(20.0).await;
    still_waits().await;
    make_retrying(&shop.broker).await;
    still_waits().await;
    for then in [Then::Hold, Then::ErrorQueue] {
        make_failed(&shop.broker, then).await;
        still_waits().await;
    }
    assert_eq!(drain(&shop.broker).await, ["a", "b"]);
}

#[apply(mount)]
async fn after_in_a_transaction_waits_for_its_enqueued_messages_but_not_its_received_ones(shop: &Shop) {
    shop.enqueue_key(QUEUE, "a", "a").await;
    let (transaction, _) = handle(&shop.broker, 1).await;
    let calls =
        [("b", after(&["a"], keyed("b"))), ("c", after(&["b"], delayed("c", 5.0))), ("d", after(&["c"], keyed("d")))];
    for (body, options) in calls {
        enqueue_in(&transaction, shop.message("DEFAULT", body), options).await.expect("it is valid");
    }
    transaction.commit().await.expect("it commits");
    assert_eq!(drain(&shop.broker).await, ["b"]);
    shop.pass(5.0).await;
    assert_eq!(drain(&shop.broker).await, ["c", "d"]);
}

#[apply(mount)]
async fn a_blocked_message_holds_up_no_unordered_one(shop: &Shop) {
    let unordered = || EnqueueOptions { ordered: false, ..EnqueueOptions::default() };
    enqueue(shop, "a", delayed("a", 5.0)).await;
    enqueue_many(shop, 0..16, after(&["a"], unordered())).await;
    enqueue(shop, "free", unordered()).await;
    assert_eq!(drain(&shop.broker).await, ["free"]);
    shop.pass(5.0).await;
    assert_eq!(drain(&shop.broker).await.len(), 17);
}

#[apply(mount)]
async fn the_time_to_live_of_a_dependent_starts_when_it_is_released(shop: &Shop) {
    // The delayed one is due, but not yet dispatched, when it is released.
    for options in [keyed("b"), delayed("b", 5.0)] {
        shop.enqueue_key(QUEUE, "a", "a").await;
        enqueue(shop, "b", after(&["a"], expiring(100.0, options))).await;
        shop.clock().advance(1_000.0);
        shop.receive(QUEUE).await;
        shop.pass(99.0).await;
        assert_eq!(states(&shop.broker, &all()).await, ["b ready"]);
        shop.pass(1.0).await;
        assert_eq!(states(&shop.broker, &all()).await, ["b failed"]);
        cancel(&shop.broker, &all()).await;
    }
}

#[apply(mount)]
async fn a_replacement_inherits_dependents_and_dependencies(shop: &Shop) {
    enqueue(shop, "a", delayed("a", 5.0)).await;
    enqueue(shop, "b1", after(&["a"], keyed("b"))).await;
    enqueue(shop, "c", after(&["b"], keyed("c"))).await;
    enqueue(shop, "b2", after(&["b"], keyed("b"))).await;
    enqueue(shop, "b3", replacing(keyed("b"))).await;
    assert_eq!(drain(&shop.broker).await, NONE);
    shop.pass(5.0).await;
    assert_eq!(drain(&shop.broker).await, ["a", "b3", "c"]);
}

#[apply(mount)]
async fn a_replacement_that_would_close_a_cycle_replaces_nothing(shop: &Shop) {
    // The longer chain makes the search read all nodes at once.
    for length in [2, 20] {
        let mut names: Vec<_> = (0..length).map(|number| number.to_string()).collect();
        shop.enqueue_key(QUEUE, "0", "0").await;
        for pair in names.windows(2) {
            enqueue(shop, &pair[1], after(&[&pair[0]], keyed(&pair[1]))).await;
        }
        enqueue(shop, "new", replacing(after(&[&names[length - 1]], keyed("0")))).await;
        names.push("new".into());
        assert_eq!(drain(&shop.broker).await, names);
    }
}

#[apply(mount)]
async fn a_repeated_or_inherited_dependency_can_close_a_cycle_too(shop: &Shop) {
    shop.enqueue_key(QUEUE, "a", "a1").await;
    enqueue(shop, "b1", after(&["a"], keyed("b"))).await;
    enqueue(shop, "a2", after(&["b"], keyed("a"))).await;
    // Its `after` is that of "b1", but now includes "a2".
    enqueue(shop, "b2", replacing(after(&["a"], keyed("b")))).await;
    // It would take the rank of "a1", and the dependency of "a2".
    enqueue(shop, "a3", replacing(keyed("a"))).await;
    let mut bodies = drain(&shop.broker).await;
    bodies[3..].sort();
    assert_eq!(bodies, ["a1", "b1", "a2", "a3", "b2"]);
}

#[apply(mount)]
async fn a_due_message_goes_ahead_of_those_of_its_key_that_depend_on_it(shop: &Shop) {
    enqueue_many(shop, 0..2, delayed("a", 5.0)).await;
    enqueue(shop, "b", after(&["a"], keyed("b"))).await;
    shop.enqueue_key(QUEUE, "a", "a1").await;
    enqueue_large(shop, &["a2"], after(&["b"], keyed("a"))).await;
    enqueue(shop, "a3", delayed("a", 4.0)).await;
    shop.pass(5.0).await;
    assert_eq!(drain(&shop.broker).await, ["a1", "0", "1", "b", "a2", "a3"]);
}

#[apply(mount)]
async fn a_cancelled_dependency_puts_its_dependents_on_hold(shop: &Shop) {
    shop.enqueue_key(QUEUE, "a", "a").await;
    enqueue_many(shop, 0..2, after(&["a"], keyed("b"))).await;
    enqueue(shop, "c", after(&["b"], keyed("c"))).await;
    enqueue(shop, "d", after(&["a"], delayed("d", 5.0))).await;
    make_failed(&shop.broker, Then::Hold).await;
    let cancelled = shop.broker.cancel_pending(QUEUE, &all(), Some(PendingState::Failed), false).await;
    assert_eq!(cancelled.expect("it can be cancelled"), 1);
    shop.pass(5.0).await;
    assert_eq!(drain(&shop.broker).await, NONE);
    assert_eq!(states(&shop.broker, &all()).await, ["0 failed", "1 failed", "c ready", "d failed"]);
    let error = list(&shop.broker, &key("d")).await[0].last_error.clone().expect("it says why");
    assert!(error.starts_with("DependencyCancelled") && error.contains("\"a\""), "{error}");
    let reason = list(&shop.broker, &key("d")).await[0].reason().cloned();
    assert_eq!(reason, Some(pocket_broker::engine::Reason::new("dependencyCancelled")));
    assert_eq!(cancel(&shop.broker, &id_of(&shop.broker, "1").await).await, 1);
    assert_eq!(retry_now(&shop.broker, &key("c")).await, 1);
    assert_eq!(blocker(shop, "c").await.as_deref(), Some("0"));
    assert_eq!(retry_now(&shop.broker, &all()).await, 2);
    assert_eq!(drain(&shop.broker).await, ["0", "c", "d"]);
}

#[apply(mount)]
async fn every_way_to_discard_a_dependency_counts_as_cancelling_it(shop: &Shop) {
    for way in ["discard", "receive", "cleanup", "delayed"] {
        let id = try_enqueue(shop, "a", delayed("a", 5.0)).await.expect("it is valid")[0];
        enqueue(shop, "b", after(&["a"], keyed("b"))).await;
        if way != "delayed" {
            shop.pass(5.0).await;
        }
        match way {
            "delayed" => assert!(shop.broker.cancel(&id.to_string()).await.expect("it is valid")),
            "cleanup" => drop(shop.clean_up(&make_failed(&shop.broker, Then::Hold).await.handle).await),
            _ => drop(make_failed(&shop.broker, Then::ErrorQueue).await),
        }
        if way == "receive" {
            shop.receive("error").await;
        }
        shop.broker.discard_failed(&FailedFilter::default()).await.expect("it is valid");
        assert_eq!(states(&shop.broker, &all()).await, ["b failed"], "{way}");
        cancel(&shop.broker, &all()).await;
    }
}

#[apply(mount)]
async fn switching_a_queue_on_releases_no_dependent(shop: &Shop) {
    enqueue(shop, "a", delayed("a", 5.0)).await;
    shop.switch(QUEUE, Status::Off).await;
    enqueue(shop, "b", after(&["a"], keyed("b"))).await;
    shop.switch(QUEUE, Status::On).await;
    assert_eq!(drain(&shop.broker).await, NONE);
}

#[apply(mount)]
async fn an_invalid_after_stores_and_replaces_nothing(shop: &Shop) {
    enqueue(shop, "old", after(&["a"; 64], keyed("b"))).await;
    let mut unknown = replacing(keyed("b"));
    unknown.after.push(Dependency { queue: "nowhere".into(), key: "a".into() });
    for (options, code) in [
        (unknown, ErrorCode::QueueNotFound),
        (after(&["a"; 65], replacing(keyed("b"))), ErrorCode::InvalidArgument),
        (after(&[&"a".repeat(1_025)], keyed("b")), ErrorCode::InvalidArgument),
    ] {
        refused(enqueue_in(&begin(shop), shop.message("DEFAULT", "new"), options.clone()).await, code);
        refused(try_enqueue(shop, "new", options).await, code);
    }
    assert_eq!(drain(&shop.broker).await, ["old"]);
}
