//! A target service that is not here: rows wait for a route.

use pocket_broker::engine::definitions::{Definitions, ServiceOptions};
use pocket_broker::engine::error::ErrorCode;
use pocket_broker::engine::{BeginDialog, EndResult, RowFilter};

use super::super::support::shop::{Shop, archived, dialog_of, refused, to_kitchen};

async fn far(shop: &Shop, body: &str) -> std::rc::Rc<str> {
    let begun = shop.broker.begin_dialog(dialog_of("Counter", "Elsewhere")).await.expect("nobody is contacted");
    shop.send(&begun.handle, "Order", body).await;
    begun.handle
}

#[apply(mount)]
async fn b92_messages_without_a_route_wait_with_a_status_that_names_the_service(shop: &Shop) {
    let handle = far(shop, "m1").await;
    shop.send(&handle, "Note", "m2").await;
    shop.send_many(&handle, "Note", 0..300).await;
    assert_eq!(shop.state(&handle).await, "CO");
    assert_eq!(shop.rows("counter").await, [""; 0]);
    let rows = shop.transmission().await;
    assert_eq!(rows.len(), 302);
    assert_eq!(shop.outside().await[..2], ["Order 0 m1", "Note 1 m2"]);
    assert_eq!((&*rows[0].to_service, &rows[0].to_broker, &*rows[0].from_service), ("Elsewhere", &None, "Counter"));
    assert!(rows[0].transmission_status.contains("Elsewhere"), "{}", rows[0].transmission_status);
    assert_eq!(
        shop.broker
            .transmission_queue(Some(&handle), None, pocket_broker::engine::Extent::All)
            .await
            .expect("it can be looked at")
            .rows
            .len(),
        302
    );
    let end = shop.info(&handle).await.expect("it is there");
    assert_eq!((end.send_sequence, end.far_broker_instance), (302, None));
    assert_eq!(shop.endpoints(Default::default()).await.len(), 1);
}

#[apply(mount)]
async fn a_retained_copy_and_its_row_to_transmit_are_one_record(shop: &Shop) {
    shop.retain("counter", true).await;
    let handle = far(shop, "m1").await;
    assert_eq!(shop.rows("counter").await, ["3 Order 0 m1"]);
    assert_eq!(shop.outside().await, ["Order 0 m1"]);
    assert_eq!(shop.records_in(pocket_broker::engine::store::StoreName::Messages).await, 1);
    shop.retain("counter", false).await;
    shop.send(&handle, "Note", "m2").await;
    assert_eq!(shop.rows("counter").await, ["3 Order 0 m1"]);
    assert_eq!(shop.outside().await, ["Order 0 m1", "Note 1 m2"]);
    let ended = shop.broker.end_conversation(&handle, archived()).await.expect("it can be ended");
    assert_eq!(ended, EndResult { discarded: 0, archived: 1 });
    assert_eq!(shop.rows("counter").await, [""; 0], "the copy goes, what is to be transmitted stays");
    assert_eq!(shop.outside().await, ["Order 0 m1", "Note 1 m2", "EndDialog 2"]);
}

#[apply(mount)]
async fn end_appends_an_end_dialog(shop: &Shop) {
    let handle = far(shop, "m1").await;
    shop.end(&handle).await;
    assert_eq!(shop.state(&handle).await, "DO");
    assert_eq!(shop.outside().await, ["Order 0 m1", "EndDialog 1"]);
    let error = refused(shop.try_send(&handle, "Note", "x").await, ErrorCode::InvalidState);
    assert!(!error.to_string().contains("Receive"), "there is nothing to receive: {error}");
    assert_eq!(
        refused(shop.broker.end_conversation(&handle, Default::default()).await, ErrorCode::InvalidState).number(),
        Some(8427)
    );
    shop.clean_up(&handle).await;
    assert_eq!(shop.outside().await, [""; 0]);
    assert_eq!(shop.state(&handle).await, "");
}

/// B70.
#[apply(mount)]
async fn end_with_error_replaces_unsent_messages_with_the_error(shop: &Shop) {
    let handle = far(shop, "m1").await;
    shop.send_many(&handle, "Note", 0..10).await;
    shop.fail(&handle).await;
    assert_eq!(shop.outside().await, ["Error 11 42"]);
    assert!(shop.transmission().await[0].is_conversation_error());
    assert_eq!(shop.state(&handle).await, "DO");
    assert_eq!(shop.transmission().await[0].body.field("description").text().as_deref(), Some("no more bread"));
}

/// B77, D19.
#[apply(mount)]
async fn end_with_cleanup_deletes_the_endpoint_and_its_unsent_messages(shop: &Shop) {
    let handle = far(shop, "m1").await;
    shop.send_large(&handle, "m2").await;
    shop.clean_up(&handle).await;
    let transaction = shop.broker.begin().expect("the broker is open");
    let begun = transaction.begin_dialog(dialog_of("Counter", "Elsewhere")).await.expect("nobody is contacted");
    transaction
        .send(vec![begun.handle.clone()], vec![shop.message("Order", "x")], Default::default())
        .await
        .expect("it may send");
    transaction.end_conversation(&begun.handle, super::super::support::shop::cleanup()).await.expect("it can be ended");
    transaction.commit().await.expect("it commits");
    let begun = shop.broker.begin_dialog(dialog_of("Counter", "Elsewhere")).await.expect("nobody is contacted");
    shop.end(&begun.handle).await;
    assert_eq!(shop.outside().await, [""; 0], "d19: from SO nobody is told");
    for store in [
        pocket_broker::engine::store::StoreName::Conversations,
        pocket_broker::engine::store::StoreName::Messages,
        pocket_broker::engine::store::StoreName::Bodies,
    ] {
        assert_eq!(shop.records_in(store).await, 0, "{store:?}");
    }
}

#[apply(mount)]
async fn a_large_body_waits_in_the_transmission_queue_and_is_deleted_with_its_row(shop: &Shop) {
    let handle = far(shop, "m1").await;
    shop.send_large(&handle, "large").await;
    assert_eq!(shop.outside().await, ["Order 0 m1", "Note 1 large"], "with their bodies");
    shop.fail(&handle).await;
    assert_eq!(shop.lost().await, ["Ended: 4 Order 0 m1", "Ended: 4 Note 1 large"]);
    assert_eq!(shop.bodies_after_purge().await, 0);
}

#[apply(mount)]
async fn a_target_service_defined_just_before_the_first_send_is_treated_as_local(shop: &Shop) {
    let begun = shop.broker.begin_dialog(dialog_of("Counter", "Elsewhere")).await.expect("nobody is contacted");
    let service = ServiceOptions { queue: Some("house".into()), contracts: vec!["Ordering".into()] };
    shop.broker
        .define(Definitions { services: vec![("Elsewhere".into(), service)], ..Definitions::default() })
        .await
        .expect("a new service");
    shop.send(&begun.handle, "Order", "m1").await;
    assert_eq!(shop.messages("house", RowFilter::default()).await.len(), 1, "it is here by now");
}

#[apply(mount)]
async fn a_message_for_another_broker_bypasses_a_local_service_of_the_same_name(shop: &Shop) {
    let own = BeginDialog { to_broker: Some(shop.broker.instance_id().to_string()), ..to_kitchen() };
    let shouted = BeginDialog { to_broker: Some(shop.broker.instance_id().to_uppercase()), ..to_kitchen() };
    for options in [own, shouted, BeginDialog { to_broker: Some("current".into()), ..to_kitchen() }] {
        let begun = shop.broker.begin_dialog(options).await.expect("the dialog begins");
        shop.send(&begun.handle, "Order", "m1").await;
    }
    assert_eq!(shop.rows("kitchen").await.len(), 3);
    let other = "6ba7b810-9dad-41d1-80b4-00c04fd430c8";
    let begun = shop
        .broker
        .begin_dialog(BeginDialog { to_broker: Some(other.into()), ..to_kitchen() })
        .await
        .expect("the dialog begins");
    shop.send(&begun.handle, "Order", "m1").await;
    assert_eq!(shop.rows("kitchen").await.len(), 3, "although a service of that name is here");
    assert_eq!(shop.transmission().await[0].to_broker.as_deref(), Some(other));
}
