//! How conversations with other brokers end, and what comes after the end.

use std::rc::Rc;

use pocket_broker::engine::definitions::ServiceChange;
use pocket_broker::engine::error::ErrorCode;
use pocket_broker::engine::store::StoreName;
use pocket_broker::engine::{EndResult, GivenBody, SendResult};

use super::super::support::custom_store::settle;
use super::super::support::remote::{Far, deliver, deliver_one};
use super::super::support::shop::{Shop, archived, begin, dialog_of, receive, refused, send};
use super::super::support::transport::{Told, Wire};

const HALF_AN_HOUR: f64 = 1_800_000.0;

/// A route whose transport takes everything, and from which nothing comes back by itself.
fn accepting(shop: &Shop) -> Wire {
    let wire = Wire::default();
    wire.always(Told::Each(SendResult::Accepted(HALF_AN_HOUR * 100.0)));
    shop.broker.route("*", Rc::new(wire.clone()), 50).expect("there is none yet");
    wire
}

async fn begun(shop: &Shop, number: u32) -> (Far, Rc<str>) {
    let far = Far::begins(shop, number);
    assert_eq!(deliver_one(shop, far.message(0, "Order", "soup")).await, "stored, 0");
    let handle = far.handle(shop).await;
    (far, handle)
}

#[apply(mount)]
async fn b79_a_closed_target_recognises_a_repeated_first_message_for_30_days(shop: &Shop) {
    let (far, handle) = begun(shop, 1).await;
    let first = far.message(0, "Order", "soup");
    assert_eq!(deliver_one(shop, far.end_dialog(1)).await, "stored, 1");
    assert_eq!(far.state(shop).await, "DI");
    shop.end(&handle).await;
    assert_eq!(shop.state(&handle).await, "CD");
    assert_eq!(shop.outside().await, [""; 0]);
    shop.notices();
    assert_eq!(deliver_one(shop, first.clone()).await, "repeated, 0");
    assert_eq!(shop.dropped(), [""; 0], "it was received");
    shop.pass(HALF_AN_HOUR).await;
    assert_eq!(shop.state(&handle).await, "");
    let told: Vec<_> = shop.notices().into_iter().flat_map(|notice| notice.states).collect();
    assert!(told.is_empty(), "it was told when it was finished: {told:?}");
    assert_eq!(deliver_one(shop, first.clone()).await, "repeated, 0");
    shop.pass(29.9 * 86_400_000.0).await;
    assert_eq!(deliver_one(shop, first.clone()).await, "repeated, 0");
    shop.pass(86_400_000.0).await;
    assert_eq!(shop.records_in(StoreName::Seen).await, 0);
    assert_eq!(deliver_one(shop, first).await, "stored, 0", "after 30 days nobody knows");
}

#[apply(mount)]
async fn b79_a_repeated_first_message_does_not_recreate_a_target_after_cleanup(shop: &Shop) {
    let (far, handle) = begun(shop, 1).await;
    shop.clean_up(&handle).await;
    assert_eq!(shop.state(&handle).await, "");
    assert_eq!(deliver_one(shop, far.message(0, "Order", "soup")).await, "repeated, 0");
    assert_eq!(deliver_one(shop, far.message(1, "Note", "x")).await, "repeated, 1");
    assert_eq!(deliver_one(shop, far.end_dialog(2)).await, "repeated, 2");
    assert_eq!(shop.rows("kitchen").await, [""; 0]);
    // And one that was finished before.
    let (far, handle) = begun(shop, 2).await;
    deliver_one(shop, far.end_dialog(1)).await;
    shop.end(&handle).await;
    shop.clean_up(&handle).await;
    assert_eq!(shop.state(&handle).await, "");
    assert_eq!(deliver_one(shop, far.message(0, "Order", "soup")).await, "repeated, 0");
    assert_eq!(shop.pass(HALF_AN_HOUR).await, 0);
}

#[apply(mount)]
async fn d11_a_target_is_closed_when_its_end_is_acknowledged(shop: &Shop) {
    let wire = accepting(shop);
    let (far, handle) = begun(shop, 1).await;
    shop.send(&handle, "Confirm", "it cooks").await;
    shop.end(&handle).await;
    settle().await;
    assert_eq!(wire.calls().concat(), ["Confirm 0 it cooks", "EndDialog 1"]);
    assert_eq!(shop.state(&handle).await, "DO");
    assert_eq!(deliver_one(shop, far.acknowledges(0)).await, "stored, nothing");
    assert_eq!(shop.state(&handle).await, "DO");
    shop.notices();
    assert_eq!(deliver_one(shop, far.message(1, "Note", "late")).await, "repeated, 1");
    assert_eq!(shop.lost().await.last().map(String::as_str), Some("Ended: 1 Note 1 late"));
    assert_eq!(deliver_one(shop, far.acknowledges(1)).await, "stored, nothing");
    assert_eq!(shop.state(&handle).await, "CD");
    for made in [far.message(0, "Order", "soup"), far.message(1, "Note", "late")] {
        assert!(deliver_one(shop, made).await.starts_with("repeated, "));
    }
    assert_eq!(deliver_one(shop, far.acknowledges(1)).await, "repeated, nothing");
    shop.pass(HALF_AN_HOUR).await;
    assert_eq!(shop.state(&handle).await, "");
    let late = deliver_one(shop, far.acknowledges(1)).await;
    assert_eq!(
        late,
        "refused: no such conversation: an acknowledgement has come for a conversation that is over here, or never began"
    );
}

#[apply(mount)]
async fn d10_a_failed_target_closes_once_it_is_ended_and_its_error_is_acknowledged(shop: &Shop) {
    let wire = accepting(shop);
    for (number, ends_first) in [(1, true), (2, false)] {
        let (far, handle) = begun(shop, number).await;
        let invalid = far.message(1, "Note", "x").with_body(GivenBody::Invalid("too salty".into()));
        assert_eq!(deliver_one(shop, invalid).await, "stored, 1");
        settle().await;
        assert_eq!(wire.calls().concat(), ["Error 0 -9615"], "in state ER, too");
        if ends_first {
            shop.end(&handle).await;
            assert_eq!(shop.state(&handle).await, "DO");
        }
        assert_eq!(deliver_one(shop, far.acknowledges(0)).await, "stored, nothing");
        assert_eq!(shop.outside().await, [""; 0]);
        if !ends_first {
            assert_eq!(shop.state(&handle).await, "ER");
            shop.end(&handle).await;
        }
        assert_eq!(shop.state(&handle).await, "CD");
        assert_eq!(deliver_one(shop, far.message(0, "Order", "soup")).await, "repeated, 0");
    }
}

#[apply(mount)]
async fn d11_an_initiator_is_removed_when_its_end_is_acknowledged(shop: &Shop) {
    accepting(shop);
    for (is_acknowledged, number) in [(true, 0), (false, 1)] {
        let begun = shop.broker.begin_dialog(dialog_of("Counter", "Elsewhere")).await.expect("nobody is contacted");
        shop.send(&begun.handle, "Order", "m1").await;
        settle().await;
        let far = Far::target_of(shop, &begun);
        assert_eq!(deliver_one(shop, far.acknowledges(0)).await, "stored, nothing");
        shop.end(&begun.handle).await;
        settle().await;
        assert_eq!(shop.state(&begun.handle).await, "DO");
        let last = if is_acknowledged { far.acknowledges(1) } else { far.end_dialog(0) };
        assert!(deliver_one(shop, last).await.starts_with("stored, "));
        assert_eq!(shop.state(&begun.handle).await, "", "nobody can begin it anew");
        assert_eq!(shop.outside().await, [""; 0]);
        assert_eq!(deliver_one(shop, far.message(number, "Confirm", "late")).await, format!("repeated, {number}"));
    }
    assert_eq!(shop.records_in(StoreName::Conversations).await, 0);
}

#[apply(mount)]
async fn a_target_is_closed_when_both_sides_have_ended(shop: &Shop) {
    let (far, handle) = begun(shop, 1).await;
    shop.send(&handle, "Confirm", "it cooks").await;
    shop.end(&handle).await;
    assert_eq!(shop.outside().await, ["Confirm 0 it cooks", "EndDialog 1"]);
    shop.notices();
    assert_eq!(deliver_one(shop, far.end_dialog(1)).await, "stored, 1");
    assert_eq!(shop.state(&handle).await, "CD");
    assert_eq!(shop.outside().await, [""; 0], "nobody hears it any more");
    assert_eq!(shop.dropped(), ["the far side has ended the conversation"], "the confirmation");
    // Whatever is missing before it.
    let (far, handle) = begun(shop, 2).await;
    shop.end(&handle).await;
    assert_eq!(deliver_one(shop, far.end_dialog(7)).await, "stored, 7");
    assert_eq!(shop.state(&handle).await, "CD");
}

#[apply(mount)]
async fn b78_an_error_for_an_endpoint_that_has_ended_removes_the_endpoint(shop: &Shop) {
    let (far, handle) = begun(shop, 1).await;
    shop.send(&handle, "Confirm", "it cooks").await;
    shop.end(&handle).await;
    shop.notices();
    assert_eq!(deliver_one(shop, far.error(1, 42)).await, "repeated, 1");
    assert_eq!(shop.state(&handle).await, "");
    assert_eq!(shop.outside().await, [""; 0]);
    assert_eq!(shop.dropped().len(), 2, "the Error, and the confirmation");
    assert_eq!(deliver_one(shop, far.message(0, "Order", "soup")).await, "repeated, 0", "it is remembered");
    assert_eq!(shop.records_in(StoreName::Conversations).await, 0);
}

#[apply(mount)]
async fn d20_end_conversation_after_a_remote_error_closes_the_endpoint(shop: &Shop) {
    let (far, handle) = begun(shop, 1).await;
    shop.send(&handle, "Confirm", "it cooks").await;
    deliver_one(shop, far.error(1, 42)).await;
    assert_eq!(shop.state(&handle).await, "ER");
    assert_eq!(shop.outside().await, [""; 0], "what waits is held");
    assert_eq!(shop.end(&handle).await, EndResult { discarded: 2, archived: 2 });
    assert_eq!(shop.state(&handle).await, "CD");
    assert_eq!(deliver_one(shop, far.error(1, 42)).await, "repeated, 1");
}

#[apply(mount)]
async fn d18_a_closed_endpoint_refuses_end_conversation_send_and_timers(shop: &Shop) {
    let (far, handle) = begun(shop, 1).await;
    deliver_one(shop, far.end_dialog(1)).await;
    shop.end(&handle).await;
    let error = refused(shop.broker.end_conversation(&handle, Default::default()).await, ErrorCode::InvalidState);
    assert!(error.to_string().contains("CD"), "{error}");
    refused(shop.try_send(&handle, "Confirm", "x").await, ErrorCode::InvalidState);
    refused(shop.try_timer(&handle, 1_000.0, "").await, ErrorCode::InvalidState);
}

#[apply(mount)]
async fn a_message_numbered_after_an_end_dialog_is_refused(shop: &Shop) {
    let (far, handle) = begun(shop, 1).await;
    shop.send(&handle, "Confirm", "it cooks").await;
    assert_eq!(deliver_one(shop, far.end_dialog(1)).await, "stored, 1");
    let behind = "refused: behind the end: nothing comes behind an EndDialog or an Error, and number 2 would";
    for made in [far.message(2, "Note", "x"), far.end_dialog(2)] {
        assert_eq!(deliver_one(shop, made).await, behind);
    }
    assert_eq!(deliver_one(shop, far.end_dialog(1)).await, "repeated, 1");
    assert_eq!(shop.outside().await, [""; 0], "what waits is held");
    assert_eq!(shop.state(&handle).await, "DI");
    // Nor has it come before.
    let (far, _) = begun(shop, 2).await;
    deliver_one(shop, far.message(3, "Note", "waits")).await;
    for made in [far.end_dialog(1), far.error(2, 42)] {
        assert!(deliver_one(shop, made).await.starts_with("refused: behind the end: "));
    }
    assert_eq!(far.state(shop).await, "CO");
}

#[apply(mount)]
async fn an_end_dialog_that_arrives_out_of_order_waits_for_earlier_messages(shop: &Shop) {
    let (far, handle) = begun(shop, 1).await;
    assert_eq!(deliver_one(shop, far.end_dialog(3)).await, "stored, 0");
    assert_eq!(shop.state(&handle).await, "CO");
    assert!(deliver_one(shop, far.message(4, "Note", "x")).await.starts_with("refused: behind the end: "));
    assert_eq!(deliver_one(shop, far.end_dialog(3)).await, "repeated, 0");
    assert_eq!(deliver_one(shop, far.message(2, "Note", "b")).await, "stored, 0");
    assert_eq!(deliver_one(shop, far.message(1, "Note", "a")).await, "stored, 3");
    assert_eq!(shop.state(&handle).await, "DI");
    assert_eq!(shop.receive("kitchen").await, ["0 Order 0 soup", "0 Note 1 a", "0 Note 2 b", "0 EndDialog 3"]);
    assert!(deliver_one(shop, far.message(4, "Note", "x")).await.starts_with("refused: behind the end: "));
}

/// D14.
#[apply(mount)]
async fn end_conversation_discards_parked_messages(shop: &Shop) {
    let (far, handle) = begun(shop, 1).await;
    for number in [2, 3, 5] {
        let waits = far.message(number, "Note", "waits");
        deliver_one(shop, if number == 3 { waits.sized(70_000.0) } else { waits }).await;
    }
    assert_eq!(
        shop.broker.end_conversation(&handle, archived()).await.expect("it can be ended"),
        EndResult { discarded: 4, archived: 4 }
    );
    assert_eq!(shop.rows("kitchen").await, [""; 0]);
    shop.broker.purge_archive(8e15).await.expect("it can be purged");
    assert_eq!(shop.records_in(StoreName::Bodies).await, 0);
    assert_eq!(shop.state(&handle).await, "DO");
    assert_eq!(deliver_one(shop, far.message(1, "Note", "late")).await, "repeated, 1");
    let (far, handle) = begun(shop, 2).await;
    deliver_one(shop, far.message(9, "Note", "waits")).await;
    shop.clean_up(&handle).await;
    assert_eq!(shop.records_in(StoreName::Messages).await, 1, "the EndDialog of the other one");
}

#[apply(mount)]
async fn an_inbound_conversations_lifetime_expires_by_the_local_clock(shop: &Shop) {
    let far = Far::begins(shop, 1);
    deliver_one(shop, far.message(0, "Order", "soup").with("lifetime", 1_000.0)).await;
    let handle = far.handle(shop).await;
    shop.send(&handle, "Confirm", "it cooks").await;
    assert_eq!(deliver_one(shop, far.end_dialog(5)).await, "stored, 0");
    deliver_one(shop, far.message(3, "Note", "waits")).await;
    shop.notices();
    shop.pass(999.0).await;
    assert_eq!(shop.state(&handle).await, "CO");
    shop.pass(1.0).await;
    assert_eq!(shop.state(&handle).await, "ER");
    assert_eq!(shop.outside().await, [""; 0], "what waits is held");
    assert_eq!(shop.lost().await, ["Lifetime: 2 Note 3 waits", "Lifetime: 4 Confirm 0 it cooks"]);
    assert_eq!(shop.receive("kitchen").await, ["0 Error 1 -8489", "0 Order 0 soup"]);
    assert_eq!(deliver_one(shop, far.message(0, "Order", "soup")).await, "repeated, 0");
    for (made, number) in [(far.message(1, "Note", "late"), 1), (far.error(6, 42), 6), (far.end_dialog(5), 5)] {
        assert_eq!(deliver_one(shop, made).await, format!("repeated, {number}"));
    }
    assert_eq!(shop.lost().await[2..], ["Lifetime: 1 Note 1 late", "Lifetime: 1 Error 6 42"]);
    shop.end(&handle).await;
    assert_eq!(shop.state(&handle).await, "CD");
    shop.pass(HALF_AN_HOUR).await;
    assert_eq!(shop.state(&handle).await, "");
    // One that is over when it comes.
    let far = Far::begins(shop, 2);
    assert_eq!(deliver_one(shop, far.message(0, "Order", "soup").with("lifetime", 0.0)).await, "stored, 0");
    assert_eq!(far.state(shop).await, "ER", "no reader can get it before the Error");
    assert_eq!(shop.receive("kitchen").await, ["0 Error 1 -8489", "0 Order 0 soup"]);
}

#[apply(mount)]
async fn b108_dropping_a_service_sends_an_error_to_its_remote_peers(shop: &Shop) {
    let wire = accepting(shop);
    let (closed, closed_handle) = begun(shop, 1).await;
    deliver_one(shop, closed.end_dialog(1)).await;
    shop.end(&closed_handle).await;
    let (far, handle) = begun(shop, 2).await;
    deliver_one(shop, far.message(2, "Note", "waits")).await;
    shop.broker.drop_service("Kitchen").await.expect("nothing holds it");
    settle().await;
    assert_eq!(wire.calls().concat(), ["Error 0 -8470"]);
    assert_eq!((shop.state(&handle).await, shop.state(&closed_handle).await), ("DO", ""));
    assert_eq!(deliver_one(shop, far.message(1, "Note", "late")).await, "repeated, 1");
    assert_eq!(deliver_one(shop, closed.message(0, "Order", "soup")).await, "repeated, 0", "it is remembered");
    let unknown = deliver_one(shop, Far::begins(shop, 3).message(0, "Order", "soup")).await;
    assert!(unknown.starts_with("refused with -8490: "), "{unknown}");
    refused(shop.broker.drop_queue("kitchen").await, ErrorCode::InUse);
    assert_eq!(deliver_one(shop, far.acknowledges(0)).await, "stored, nothing");
    assert_eq!(shop.state(&handle).await, "CD");
    // What is only shown is in nobody's way.
    shop.broker.drop_queue("kitchen").await.expect("nothing holds it");
    assert_eq!(shop.records_in(StoreName::Conversations).await, 0);
    shop.assert_sound().await;
}

#[apply(mount)]
async fn moving_a_service_to_another_queue_moves_its_parked_messages(shop: &Shop) {
    let (far, handle) = begun(shop, 1).await;
    deliver(shop, &[far.message(2, "Note", "b"), far.message(4, "Note", "d")]).await;
    let change = ServiceChange { queue: Some("house".into()), ..ServiceChange::default() };
    shop.broker.alter_service("Kitchen", change).await.expect("it can go there");
    assert_eq!(shop.rows("kitchen").await, [""; 0]);
    assert_eq!(shop.rows("house").await, ["1 Order 0 soup", "2 Note 2 b", "2 Note 4 d"]);
    assert_eq!(deliver_one(shop, far.message(1, "Note", "a")).await, "stored, 2");
    assert_eq!(shop.rows_of("house", &handle).await, ["1 Order 0 soup", "2 Note 4 d", "1 Note 1 a", "1 Note 2 b"]);
    assert_eq!(shop.receive("house").await, ["0 Order 0 soup", "0 Note 1 a", "0 Note 2 b"]);
}

#[apply(mount)]
async fn a_closed_conversation_leaves_its_group(shop: &Shop) {
    let (far, handle) = begun(shop, 1).await;
    let (_, other) = begun(shop, 2).await;
    let group = shop.info(&other).await.expect("it is there").conversation_group_id;
    let to = pocket_broker::engine::Destination::Named(Rc::clone(&group));
    shop.broker.move_conversation(&handle, to).await.expect("it can be moved");
    deliver_one(shop, far.end_dialog(1)).await;
    shop.end(&handle).await;
    let groups =
        shop.broker.groups(None, None, pocket_broker::engine::Extent::All).await.expect("they can be looked at");
    let shown: Vec<_> = groups.rows.iter().map(|group| (&group.conversation_group_id, group.conversations)).collect();
    assert_eq!(shown, [(&group, 1)]);
    assert_ne!(shop.info(&handle).await.expect("it is shown").conversation_group_id, group);
}

/// The initiator goes as soon as its Error is acknowledged: nobody would tell an endpoint that is begun after that.
#[apply(mount)]
async fn an_error_that_overtakes_the_first_message_prevents_the_conversation(shop: &Shop) {
    let far = Far::begins(shop, 1);
    assert_eq!(deliver_one(shop, far.error(2, 42)).await, "repeated, 2");
    assert_eq!(
        deliver(shop, &[far.message(0, "Order", "soup"), far.error(2, 42)]).await,
        ["repeated, 0", "repeated, 2"]
    );
    assert_eq!(shop.records_in(StoreName::Conversations).await, 0);
    assert_eq!(shop.dropped().len(), 2);
    // A target's says nothing of what an initiator begins.
    let far = Far::begins(shop, 2);
    assert_eq!(deliver_one(shop, far.error(2, 42).with("fromInitiator", false)).await, "repeated, 2");
    assert_eq!(deliver_one(shop, far.message(0, "Order", "soup")).await, "stored, 0");
    shop.clean_up(&far.handle(shop).await).await;
}

/// A transaction has sent, and the conversation fails before its commit.
#[apply(mount)]
async fn a_send_committed_after_the_conversation_failed_is_dropped(shop: &Shop) {
    let wire = accepting(shop);
    let far = Far::begins(shop, 1);
    deliver_one(shop, far.message(0, "Order", "soup")).await;
    let handle = far.handle(shop).await;
    let transaction = begin(shop);
    assert_eq!(receive(&transaction, "kitchen").await, ["0 Order 0 soup"]);
    send(shop, &transaction, &handle, "Confirm", "it cooks").await.expect("it is open");
    let sour = far.message(1, "Note", "x").with_body(GivenBody::Invalid("too sour".into()));
    assert_eq!(deliver_one(shop, sour).await, "stored, 1");
    shop.notices();
    transaction.commit().await.expect("it is not its fault");
    settle().await;
    assert_eq!(wire.calls(), [["Error 0 -9615"]]);
    assert_eq!(shop.dropped().len(), 1);
    assert_eq!(shop.outside().await, ["Error 0 -9615"]);
    assert_eq!(deliver_one(shop, far.acknowledges(0)).await, "stored, nothing");
    shop.end(&handle).await;
    settle().await;
    assert_eq!((wire.calls().len(), shop.outside().await.len(), far.state(shop).await), (0, 0, "CD"));
}
