//! DROP QUEUE.

use pocket_broker::engine::BeginDialog;
use pocket_broker::engine::definitions::{Definitions, PriorityRule, QueueOptions, ServiceChange};
use pocket_broker::engine::error::{Error, ErrorCode};
use pocket_broker::engine::store::{Fault, Operation, StoreName};

use super::super::support::detail;
use super::super::support::shop::{Shop, definitions, dialog_of, refused};

fn spare() -> Definitions {
    Definitions { queues: vec![("spare".into(), QueueOptions::default())], ..Definitions::default() }
}

#[apply(mount)]
async fn b07_a_queue_that_a_service_uses_is_refused(shop: &Shop) {
    let error = refused(shop.broker.drop_queue("kitchen").await, ErrorCode::InUse);
    assert_eq!(
        (detail(&error, "queue").as_deref(), detail(&error, "service").as_deref()),
        (Some("kitchen"), Some("Kitchen"))
    );
    let dialog = shop.order("m1").await;
    let change = ServiceChange { queue: Some("house".into()), ..ServiceChange::default() };
    shop.broker.alter_service("Kitchen", change).await.expect("the service can be altered");
    shop.broker.drop_queue("kitchen").await.expect("nothing is on it any more");
    shop.assert_sound().await;
    shop.send(&dialog.initiator, "Note", "m2").await;
    assert_eq!(shop.receive("house").await, ["0 Order 0 m1", "0 Note 1 m2"]);
    shop.broker.drop_service("Counter").await.expect("the service can be dropped");
    shop.broker.drop_queue("counter").await.expect("nothing is on it any more");
}

#[apply(mount)]
async fn b07_a_queue_whose_own_service_has_conversations_is_refused(shop: &Shop) {
    shop.broker.define(spare()).await.expect("a new queue");
    let begun = BeginDialog { contract: None, ..dialog_of("Counter", "spare") };
    let begun = shop.broker.begin_dialog(begun).await.expect("the dialog begins");
    shop.send(&begun.handle, "DEFAULT", "m1").await;
    let error = refused(shop.broker.drop_queue("spare").await, ErrorCode::InUse);
    assert!(detail(&error, "service").is_none(), "{error:?}");
    shop.end(&shop.dialog(&begun).await.target).await;
    shop.broker.drop_queue("spare").await.expect("nothing is on it any more");
}

#[apply(mount)]
async fn b08_a_queue_whose_own_service_a_priority_names_is_refused(shop: &Shop) {
    let rule = PriorityRule { contract: None, local_service: Some("spare".into()), remote_service: None, level: 7.0 };
    let named = Definitions { priorities: vec![("p".into(), rule)], ..spare() };
    shop.broker.define(named).await.expect("the rule is right");
    let error = refused(shop.broker.drop_queue("spare").await, ErrorCode::InUse);
    assert_eq!(detail(&error, "priority").as_deref(), Some("p"));
}

#[apply(mount)]
async fn a_dropped_queue_is_gone(shop: &Shop) {
    shop.broker.define(spare()).await.expect("a new queue");
    shop.notices();
    shop.broker.drop_queue("spare").await.expect("nothing is on it");
    assert!(shop.notices()[0].queues.iter().any(|queue| &**queue == "spare"), "who waits for it hears of it");
    assert_eq!((shop.records_in(StoreName::Queues).await, shop.records_in(StoreName::Definitions).await), (4, 17));
    refused(shop.broker.receive("spare", Default::default(), None).await, ErrorCode::QueueNotFound);
    refused(shop.broker.count("spare", &Default::default()).await, ErrorCode::QueueNotFound);
    refused(shop.broker.alter_queue("spare", QueueOptions::default()).await, ErrorCode::QueueNotFound);
    refused(shop.broker.drop_queue("spare").await, ErrorCode::QueueNotFound);
    refused(shop.broker.begin_dialog(dialog_of("spare", "Kitchen")).await, ErrorCode::ServiceNotFound);
    let queues = shop.broker.queues().await.expect("they can be looked at");
    assert!(queues.iter().all(|queue| &*queue.name != "spare"));
}

#[apply(mount)]
async fn a_dropped_queue_is_gone_in_every_tab(shop: &Shop) {
    shop.broker.define(spare()).await.expect("a new queue");
    let (other, third) = (shop.another_tab().await, shop.another_tab().await);
    let open = third.begin().expect("the broker is open");
    assert_eq!(open.receive("spare", Default::default()).await.expect("the queue is on").len(), 0);
    shop.broker.drop_queue("spare").await.expect("nothing is on it");
    refused(other.receive("spare", Default::default(), None).await, ErrorCode::QueueNotFound);
    refused(open.receive("spare", Default::default()).await, ErrorCode::QueueNotFound);
    refused(
        third.select("spare", &Default::default(), None, pocket_broker::engine::Extent::All).await,
        ErrorCode::QueueNotFound,
    );
    let fourth = shop.another_tab().await;
    shop.broker.define(spare()).await.expect("a new queue");
    assert_eq!(fourth.count("spare", &Default::default()).await.expect("it is there again"), 0);
}

#[apply(mount)]
async fn dropping_the_error_queue_or_an_unknown_queue_is_refused(shop: &Shop) {
    refused(shop.broker.drop_queue("error").await, ErrorCode::InvalidArgument);
    refused(shop.broker.drop_queue("nothing").await, ErrorCode::QueueNotFound);
}

#[apply(mount)]
async fn a_dropped_queue_can_be_defined_again(shop: &Shop) {
    shop.broker.drop_service("Kitchen").await.expect("the service can be dropped");
    shop.broker.drop_queue("kitchen").await.expect("nothing is on it any more");
    shop.broker.define(definitions()).await.expect("the definitions are right");
    shop.order("m1").await;
    assert_eq!(shop.receive("kitchen").await, ["0 Order 0 m1"]);
}

#[apply(mount)]
async fn a_failed_drop_drops_nothing(shop: &Shop) {
    shop.broker.define(spare()).await.expect("a new queue");
    shop.faults.plan(Operation::Commit, 1, Fault::Abort(Error::new(ErrorCode::QuotaExceeded, "No space.")));
    refused(shop.broker.drop_queue("spare").await, ErrorCode::QuotaExceeded);
    assert_eq!(shop.receive("spare").await, [""; 0]);
}
