//! What a pending message shows of its options, so that it can be enqueued again elsewhere.

use pocket_broker::engine::clock::Clock;

use super::super::support::live::LiveLists;
use super::*;

async fn find(shop: &Shop, body: &str) -> PendingMessage {
    let found = list(&shop.broker, &all()).await.into_iter().find(|message| show_body(&message.body) == body);
    found.expect("it is pending")
}

/// What a message waits for, as "key: bodies".
async fn awaited(shop: &Shop, body: &str) -> Vec<String> {
    let messages = list(&shop.broker, &all()).await;
    let body_of = |id: &Rc<str>| {
        show_body(&messages.iter().find(|message| message.message_id == *id).expect("it is pending").body)
    };
    let show = |awaited: &pocket_broker::engine::Awaited| {
        assert_eq!(&*awaited.dependency.queue, QUEUE);
        format!("{}: {}", awaited.dependency.key, Vec::from_iter(awaited.message_ids.iter().map(body_of)).join(" "))
    };
    find(shop, body).await.after().iter().map(show).collect()
}

#[apply(mount)]
async fn after_lists_the_messages_that_are_still_waited_for(shop: &Shop) {
    shop.enqueue_key(QUEUE, "a", "a1").await;
    enqueue(shop, "a2", delayed("a", 10.0)).await;
    enqueue(shop, "b1", delayed("b", 20.0)).await;
    enqueue(shop, "c", after(&["a", "unused", "b"], keyed("c"))).await;
    shop.enqueue_key(QUEUE, "a", "a3").await;
    enqueue(shop, "d", after(&["a"], keyed("d"))).await;
    assert_eq!(awaited(shop, "c").await, ["a: a1 a2", "b: b1"]);
    assert_eq!(awaited(shop, "d").await, ["a: a1 a2 a3"]);
    assert_eq!(awaited(shop, "a3").await, NONE);

    drain(&shop.broker).await;
    enqueue(shop, "b2", replacing(delayed("b", 20.0))).await;
    assert_eq!(awaited(shop, "c").await, ["a: a2", "b: b2"]);
    cancel(&shop.broker, &key("a")).await;
    assert_eq!(states(&shop.broker, &key("c")).await, ["c failed"]);
    assert_eq!(awaited(shop, "c").await, ["b: b2"]);
}

#[apply(mount)]
async fn after_lists_the_first_64_messages_of_a_key(shop: &Shop) {
    enqueue_many(shop, 0..70, keyed("a")).await;
    enqueue(shop, "b", after(&["a"], keyed("b"))).await;
    shop.receive_top(QUEUE, 2).await;
    let first = Vec::from_iter((2..66).map(|number| number.to_string())).join(" ");
    assert_eq!(awaited(shop, "b").await, [format!("a: {first}")]);
}

#[apply(mount)]
async fn a_live_list_follows_the_dependencies_of_a_delayed_message(shop: &Shop) {
    let lists = LiveLists::default();
    let check = async || lists.check(&shop.broker, QUEUE).await.expect("it can be listed");
    enqueue_many(shop, 0..2, keyed("a")).await;
    enqueue(shop, "b", after(&["a"], delayed("b", 100.0))).await;
    // The id of a transaction's message does not say where it is stored.
    let transaction = shop.broker.begin().expect("it is open");
    let options = after(&["a"], delayed("c", 100.0));
    enqueue_in(&transaction, shop.message("DEFAULT", "c"), options).await.expect("it is valid");
    transaction.commit().await.expect("it commits");
    for left in [&["a: 0 1"][..], &["a: 1"], &[]] {
        check().await;
        assert_eq!([awaited(shop, "b").await, awaited(shop, "c").await], [left, left]);
        shop.receive_top(QUEUE, 1).await;
    }
}

#[apply(mount)]
async fn a_message_shows_its_priority_and_order_in_every_state(shop: &Shop) {
    for (priority, ordered) in [(9, true), (2, false)] {
        let delay = Some(Delay::After(5.0));
        enqueue(shop, "m", EnqueueOptions { priority: priority.into(), ordered, delay, ..Default::default() }).await;
        let shows = async |state: &str| {
            let message = find(shop, "m").await;
            assert_eq!((message.state.name(), message.priority(), message.is_ordered()), (state, priority, ordered));
        };
        shows("delayed").await;
        shop.pass(5.0).await;
        shows("ready").await;
        make_retrying(&shop.broker).await;
        shows("retrying").await;
        retry_now(&shop.broker, &all()).await;
        make_failed(&shop.broker, Then::ErrorQueue).await;
        shows("failed").await;
        retry_now(&shop.broker, &all()).await;
        shows("ready").await;
        drain(&shop.broker).await;
    }
}

#[apply(mount)]
async fn a_message_shows_whether_it_is_on_hold_or_back_from_the_error_queue(shop: &Shop) {
    let shown = async || {
        let show = |message: &PendingMessage| (show_body(&message.body), message.is_on_hold(), message.is_returned());
        Vec::from_iter(list(&shop.broker, &all()).await.iter().map(show))
    };
    enqueue_many(shop, 0..2, keyed("a")).await;
    make_failed(&shop.broker, Then::ErrorQueue).await;
    make_failed(&shop.broker, Then::Hold).await;
    assert_eq!(shown().await, [("0".into(), false, false), ("1".into(), true, false)]);
    retry_now(&shop.broker, &all()).await;
    assert_eq!(shown().await, [("1".into(), false, false), ("0".into(), false, true)]);
    assert_eq!(drain(&shop.broker).await, ["0", "1"]);

    shop.enqueue_key(QUEUE, "a", "parent").await;
    enqueue(shop, "child", after(&["a"], delayed("b", 100.0))).await;
    cancel(&shop.broker, &key("a")).await;
    assert_eq!(shown().await, [("child".into(), true, false)]);
}

#[apply(mount)]
async fn a_message_shows_its_time_to_live_while_it_waits_and_its_expiry_otherwise(shop: &Shop) {
    let start = shop.clock().now();
    let lifetime = async |body: &str| {
        let message = find(shop, body).await;
        (message.expires_at().map(|at| at - start), message.time_to_live())
    };
    enqueue(shop, "parent", expiring(100.0, keyed("a"))).await;
    enqueue(shop, "child", after(&["a"], expiring(200.0, keyed("b")))).await;
    enqueue(shop, "lasting child", after(&["a"], keyed("b"))).await;
    enqueue(shop, "delayed", expiring(300.0, delayed("c", 50.0))).await;
    enqueue(shop, "delayed child", after(&["a"], expiring(400.0, delayed("d", 50.0)))).await;
    assert_eq!([lifetime("parent").await, lifetime("delayed").await], [(Some(100.0), None), (Some(350.0), None)]);
    assert_eq!([lifetime("child").await, lifetime("delayed child").await], [(None, Some(200.0)), (None, Some(400.0))]);
    assert_eq!(lifetime("lasting child").await, (None, None));

    shop.pass(10.0).await;
    shop.receive_top(QUEUE, 1).await;
    assert_eq!([lifetime("child").await, lifetime("delayed child").await], [(Some(210.0), None), (Some(450.0), None)]);
    shop.pass(200.0).await;
    assert_eq!((find(shop, "child").await.state.name(), lifetime("child").await), ("failed", (None, None)));
}

#[apply(mount_with_locks)]
async fn delayed_messages_without_after_cost_a_list_no_request_each(shop: &Shop) {
    enqueue(shop, "parent", delayed("parent", 1e6)).await;
    enqueue(shop, "child", after(&["parent"], delayed("child", 1e6))).await;
    let mut found = Vec::new();
    for count in [2, 50] {
        enqueue_many(shop, 0..count, delayed("others", 1e6)).await;
        found.push(costs::cost(shop, list(&shop.broker, &all())).await);
        cancel(&shop.broker, &key("others")).await;
    }
    assert_eq!(found[0], found[1]);
}
