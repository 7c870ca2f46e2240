//! What the brokers of the origin are told after a commit (D36), and what is told of messages that go nowhere (D13).

use std::cell::RefCell;
use std::rc::Rc;

use futures_util::future::join;
use pocket_broker::engine::body::Value;
use pocket_broker::engine::conversation::State;
use pocket_broker::engine::definitions::{QueueOptions, ServiceChange, Status};
use pocket_broker::engine::error::ErrorCode;
use pocket_broker::engine::{Broker, EndOptions, Notification};

use super::super::support::shop::{Shop, archived, begin, dialog_of, receive, refused, send};

/// The notice of one commit.
#[track_caller]
fn only(shop: &Shop) -> Notification {
    let mut notices = shop.notices();
    assert_eq!(notices.len(), 1, "one commit, one notice: {notices:?}");
    notices.remove(0)
}

fn names(queues: &[Rc<str>]) -> Vec<&str> {
    let mut names: Vec<&str> = queues.iter().map(|queue| &**queue).collect();
    names.sort_unstable();
    names
}

/// What a broker hears.
fn heard_by(broker: &Broker) -> Rc<RefCell<Vec<Notification>>> {
    let heard = Rc::new(RefCell::new(Vec::new()));
    let kept = Rc::clone(&heard);
    broker.listen(Rc::new(move |notice| kept.borrow_mut().push(notice.clone())));
    heard
}

/// Why, from whom, to which service, and the number of each message that went nowhere.
fn dropped(notice: &Notification) -> Vec<(String, String, String, Option<f64>)> {
    let told = notice.dropped.iter().map(|dropped| {
        let column = |name: &str| {
            dropped
                .message
                .iter()
                .find(|(other, _)| *other == name)
                .map_or_else(Value::null, |(_, value)| value.clone())
        };
        let text = |name| column(name).text().unwrap_or_default();
        let number = column("messageSequenceNumber").number();
        (dropped.reason.to_string(), text("conversationHandle"), text("serviceName"), number)
    });
    told.collect()
}

#[apply(mount)]
async fn d36_a_commit_sends_one_notification_with_all_its_changes(shop: &Shop) {
    let (first, second) = (shop.order("a").await, shop.order("b").await);
    let transaction = begin(shop);
    receive(&transaction, "kitchen").await;
    for body in ["r1", "r2"] {
        send(shop, &transaction, &first.target, "Confirm", body).await.expect("it may send");
        send(shop, &transaction, &second.initiator, "Note", body).await.expect("it may send");
    }
    transaction.end_conversation(&first.target, EndOptions::default()).await.expect("it can be ended");
    shop.notices();
    transaction.commit().await.expect("it commits");
    let notice = only(shop);
    assert_eq!(names(&notice.queues), ["counter", "kitchen"]);
    assert_eq!(names(&notice.enqueued), ["counter", "kitchen"], "each once, however many messages");
    let mut states = notice.states.clone();
    states.sort_unstable();
    let mut expected = vec![(first.initiator, "DI"), (first.target, "CD")];
    expected.sort_unstable();
    assert_eq!(states, expected);
    assert!(notice.conversations && !notice.delayed && !notice.transmission && !notice.archive, "{notice:?}");
    assert_eq!((notice.dropped.len(), notice.disabled.len()), (0, 0));
}

/// Of what happened to an endpoint in one commit only the last is told.
#[apply(mount)]
async fn d36_verbs_that_share_a_commit_share_one_notification(shop: &Shop) {
    let begun = shop.begin().await;
    shop.notices();
    let both = join(
        shop.try_send(&begun.handle, "Order", "m"),
        shop.broker.end_conversation(&begun.handle, EndOptions::default()),
    );
    let (sent, ended) = both.await;
    sent.expect("it may send");
    ended.expect("it can be ended");
    let notice = only(shop);
    let own: Vec<_> = notice.states.iter().filter(|(handle, _)| *handle == begun.handle).collect();
    assert_eq!(own.iter().map(|(_, state)| *state).collect::<Vec<_>>(), [State::Closed.letters()]);
    assert_eq!(names(&notice.enqueued), ["kitchen"]);
}

#[apply(mount)]
async fn d36_every_open_broker_is_notified_of_every_commit(shop: &Shop) {
    let (second, closed) = (shop.broker.another(), shop.broker.another());
    let heard = [heard_by(&shop.broker), heard_by(&second), heard_by(&closed)];
    closed.close().await;
    shop.notices();
    let dialog = shop.order("m1").await;
    second.end_conversation(&dialog.target, EndOptions::default()).await.expect("it can be ended");
    let told = shop.notices();
    assert_eq!(told.len(), 3, "BEGIN, SEND, END");
    assert_eq!((&*heard[0].borrow(), &*heard[1].borrow()), (&told, &told));
    assert_eq!(heard[2].borrow().len(), 0);
    second.close().await;
}

#[apply(mount)]
async fn d36_a_notification_names_the_queues_and_views_that_the_commit_changed(shop: &Shop) {
    let begun = shop.begin().await;
    let notice = only_last(shop);
    assert!(notice.conversations && notice.enqueued.is_empty(), "{notice:?}");
    shop.send(&begun.handle, "Order", "m1").await;
    let dialog = shop.dialog(&begun).await;
    shop.notices();
    shop.receive("kitchen").await;
    let notice = only(shop);
    assert_eq!((names(&notice.queues), notice.enqueued.len()), (vec!["kitchen"], 0), "receiving makes nothing ready");
    shop.timer_of(&dialog.target, 1_000.0, "").await;
    assert!(only(shop).conversations, "an endpoint shows its timer");
    shop.pass(1_000.0).await;
    let notice = only_last(shop);
    assert_eq!((names(&notice.enqueued), notice.conversations), (vec!["kitchen"], true));
    shop.switch("counter", Status::Off).await;
    shop.notices();
    shop.send(&dialog.target, "Confirm", "r1").await;
    let notice = only(shop);
    assert!(notice.transmission && notice.enqueued.is_empty(), "it waits outside: {notice:?}");
    shop.switch("counter", Status::On).await;
    let notice = only(shop);
    assert!(notice.transmission && names(&notice.enqueued) == ["counter"], "{notice:?}");
    shop.broker.end_conversation(&dialog.initiator, archived()).await.expect("it can be ended");
    assert!(only(shop).archive);
    shop.clock().advance(1.0);
    shop.broker.purge_archive(f64::INFINITY).await.expect("it can be purged");
    assert!(only(shop).archive);

    let far = shop.broker.begin_dialog(dialog_of("Counter", "Elsewhere")).await.expect("nobody is contacted");
    shop.notices();
    shop.send(&far.handle, "Order", "m").await;
    assert!(only(shop).transmission);
    shop.clean_up(&far.handle).await;
    assert!(only(shop).transmission);
    let change = ServiceChange { queue: Some("house".into()), ..ServiceChange::default() };
    shop.broker.alter_service("Kitchen", change).await.expect("it can be altered");
    let notice = only(shop);
    assert!(names(&notice.queues).contains(&"kitchen") && names(&notice.queues).contains(&"house"), "{notice:?}");
    assert_eq!(names(&notice.enqueued), ["house"], "what is ready came along");
}

fn only_last(shop: &Shop) -> Notification {
    shop.notices().pop().expect("a commit was told")
}

#[apply(mount)]
async fn d36_a_call_that_changes_nothing_sends_no_notification(shop: &Shop) {
    let dialog = shop.order("m1").await;
    shop.notices();
    refused(shop.try_send(&dialog.initiator, "Confirm", "x").await, ErrorCode::WrongDirection);
    assert_eq!(shop.receive("counter").await, [""; 0]);
    shop.alter("counter", QueueOptions { retention: Some(false), ..QueueOptions::default() }).await;
    let transaction = begin(shop);
    receive(&transaction, "kitchen").await;
    send(shop, &transaction, &dialog.target, "Confirm", "r1").await.expect("it may send");
    transaction.rollback();
    shop.broker
        .select("kitchen", &Default::default(), None, pocket_broker::engine::Extent::All)
        .await
        .expect("it can be looked at");
    assert_eq!(shop.notices(), []);
    // One that is refused tells nothing beside one that is not.
    let (refusal, sent) =
        join(shop.try_send(&dialog.target, "Order", "x"), shop.try_send(&dialog.initiator, "Note", "m2")).await;
    refused(refusal, ErrorCode::WrongDirection);
    sent.expect("it may send");
    let notice = only(shop);
    assert_eq!((names(&notice.queues), names(&notice.enqueued)), (vec!["kitchen"], vec!["kitchen"]));
}

#[apply(mount)]
async fn d36_a_queue_switched_off_twice_is_reported_as_disabled_once(shop: &Shop) {
    shop.notices();
    let off = || QueueOptions { status: Some(Status::Off), ..QueueOptions::default() };
    let (first, second) =
        join(shop.broker.alter_queue("kitchen", off()), shop.broker.alter_queue("kitchen", off())).await;
    first.expect("it can be altered");
    second.expect("it can be altered");
    let told: Vec<_> = shop.notices().into_iter().flat_map(|notice| notice.disabled).collect();
    assert_eq!(told, [("kitchen".into(), "altered")]);
    shop.switch("kitchen", Status::On).await;
    assert_eq!(only(shop).disabled, []);
}

/// BEGIN, SEND, END: the sender does not care. When the target answers, with a message or with an Error, that is reported.
#[apply(mount)]
async fn d13_a_reply_to_a_cleaned_up_endpoint_is_reported_as_dropped(shop: &Shop) {
    let dialog = shop.order("m1").await;
    shop.clean_up(&dialog.initiator).await;
    shop.notices();
    shop.send(&dialog.target, "Confirm", "r1").await;
    let notice = only(shop);
    let [(reason, handle, service, _)] = &dropped(&notice)[..] else { panic!("one message was dropped: {notice:?}") };
    assert_eq!((&**handle, &**service), (&*dialog.target, "Counter"));
    assert!(reason.contains("gone"), "{reason}");
    assert_eq!(shop.state(&dialog.target).await, "ER", "b74, d11: the sender gets an Error");

    let dialog = shop.order("m1").await;
    shop.receive_from("kitchen", &dialog.target).await;
    shop.end(&dialog.initiator).await;
    shop.notices();
    refused(shop.try_send(&dialog.target, "Confirm", "r1").await, ErrorCode::InvalidState);
    shop.fail(&dialog.target).await;
    assert_eq!(shop.dropped(), [""; 0], "b76: who knows that the other has ended tells nothing");
}

#[apply(mount)]
async fn d13_undelivered_messages_are_reported_after_an_error_and_not_after_a_cleanup(shop: &Shop) {
    for (ending, reports) in [("error", usize::MAX), ("cleanup", 0)] {
        let expected = |handle: &str, service: &str, numbers: &[f64]| {
            let report = |number: &f64| (handle.to_owned(), service.to_owned(), Some(*number));
            Vec::from_iter(numbers.iter().map(report).take(reports))
        };
        // Outside of a queue that is off …
        let dialog = shop.order("m1").await;
        shop.switch("kitchen", Status::Off).await;
        shop.send_many(&dialog.initiator, "Note", 0..3).await;
        shop.notices();
        end_with(shop, &dialog.initiator, ending).await;
        let notice = only(shop);
        assert_eq!(columns(&notice), expected(&dialog.initiator, "Kitchen", &[1.0, 2.0, 3.0]));
        assert!(notice.transmission);
        shop.switch("kitchen", Status::On).await;
        // … and on the way to another broker.
        let far = shop.broker.begin_dialog(dialog_of("Counter", "Elsewhere")).await.expect("nobody is contacted");
        shop.send(&far.handle, "Order", "m").await;
        shop.notices();
        end_with(shop, &far.handle, ending).await;
        assert_eq!(columns(&only(shop)), expected(&far.handle, "Elsewhere", &[0.0]));
    }
    let far = shop.broker.begin_dialog(dialog_of("Counter", "Elsewhere")).await.expect("nobody is contacted");
    shop.send(&far.handle, "Order", "m").await;
    shop.notices();
    shop.end(&far.handle).await;
    assert_eq!(shop.dropped(), [""; 0], "a plain END goes behind what was sent");
    shop.clean_up(&far.handle).await;
}

fn columns(notice: &Notification) -> Vec<(String, String, Option<f64>)> {
    dropped(notice).into_iter().map(|(_, handle, service, number)| (handle, service, number)).collect()
}

async fn end_with(shop: &Shop, handle: &str, ending: &str) {
    match ending {
        "error" => shop.fail(handle).await,
        _ => shop.clean_up(handle).await,
    };
}

#[apply(mount)]
async fn d13_unread_messages_of_a_dropped_service_are_reported(shop: &Shop) {
    let (first, read) = (shop.order("m1").await, shop.order("read").await);
    shop.send(&first.initiator, "Note", "m2").await;
    shop.receive_from("kitchen", &read.target).await;
    shop.notices();
    shop.broker.drop_service("Kitchen").await.expect("it can be dropped");
    let notice = only(shop);
    let expected = [0.0, 1.0].map(|number| (first.target.to_string(), "Kitchen".to_owned(), Some(number)));
    assert_eq!(columns(&notice), expected);
    assert_eq!((names(&notice.queues).contains(&"counter"), names(&notice.enqueued)), (true, vec!["counter"]));
}
