//! A DialogTimer, an EndDialog or an Error whose handler keeps failing.

use pocket_broker::engine::{EndOptions, PendingState};

use super::super::support::shop::{begin, receive, short};
use super::*;

const EVENTS: [&str; 3] = ["DialogTimer", "EndDialog", "Error"];

/// Gives the kitchen an event, and returns the handle of its end.
async fn arrive(shop: &Shop, event: &str) -> Rc<str> {
    let dialog = shop.order("order").await;
    drain(&shop.broker).await;
    match event {
        "DialogTimer" => shop.timer_of(&dialog.target, 0.0, "late").await,
        "EndDialog" => drop(shop.end(&dialog.initiator).await),
        _ => drop(shop.fail(&dialog.initiator).await),
    }
    shop.pass(0.0).await;
    dialog.target
}

async fn only_id(shop: &Shop) -> PendingFilter {
    let [message] = &list(&shop.broker, &all()).await[..] else { panic!("one message is pending") };
    PendingFilter { message_id: Some(Rc::clone(&message.message_id)), ..all() }
}

#[apply(mount)]
async fn every_list_shows_the_event_with_its_failures(shop: &Shop) {
    shop.retain(QUEUE, true).await;
    for event in EVENTS {
        let own = arrive(shop, event).await;
        let (mut live, mut version) = (Vec::new(), Vec::new());
        for attempts in 1..=3 {
            make_failed(&shop.broker, Then::ErrorQueue).await;
            let listed = list(&shop.broker, &all()).await;
            let [row] = &listed[..] else { panic!("{event}: {listed:?}") };
            assert_eq!((short(row.message_type_name()), row.conversation_handle()), (event, Some(&*own)));
            assert_eq!((row.state, row.attempts), (PendingState::Retrying, attempts));
            assert_eq!(row.last_error.as_deref(), Some("no bread"));
            for state in [None, Some(PendingState::Retrying)] {
                assert_eq!(shop.broker.count_pending(QUEUE, &all(), state).await.expect("it counts"), 1);
            }
            let changes = shop.broker.pending_changes(QUEUE, &all(), None, &version).await.expect("it lists");
            version = changes.version();
            changes.apply(&mut live);
            assert_eq!(Vec::from_iter(live.iter().map(|row| row.attempts)), [attempts]);
            let filter = if attempts == 1 { all() } else { only_id(shop).await };
            assert_eq!(retry_now(&shop.broker, &filter).await, 1);
        }
        shop.clean_up(&own).await;
    }
}

#[apply(mount)]
async fn cancel_by_id_removes_a_failing_timer_and_ends_the_side_for_the_others(shop: &Shop) {
    for (event, state) in EVENTS.into_iter().zip(["CO", "", ""]) {
        for then in [Then::ErrorQueue, Then::Hold] {
            let own = arrive(shop, event).await;
            let id = only_id(shop).await;
            assert_eq!(cancel(&shop.broker, &id).await, 0, "{event} has not failed");
            make_failed(&shop.broker, then).await;
            assert_eq!(cancel(&shop.broker, &all()).await, 0, "only its id selects {event}");
            assert_eq!(cancel(&shop.broker, &id).await, 1);
            assert_eq!(states(&shop.broker, &all()).await, NONE);
            assert_eq!(shop.state(&own).await, state);
        }
    }
}

#[apply(mount)]
async fn cancel_leaves_an_event_that_a_handler_has(shop: &Shop) {
    arrive(shop, "DialogTimer").await;
    make_retrying(&shop.broker).await;
    retry_now(&shop.broker, &all()).await;
    let (transaction, _) = handle(&shop.broker, 1).await;
    assert_eq!(cancel(&shop.another_tab().await, &only_id(shop).await).await, 0);
    transaction.commit().await.expect("it commits");
}

#[apply(mount)]
async fn cancel_leaves_a_retrying_message_of_a_dialog(shop: &Shop) {
    shop.order("order").await;
    make_retrying(&shop.broker).await;
    assert_eq!(cancel(&shop.broker, &only_id(shop).await).await, 0);
}

#[apply(mount)]
async fn cancelling_the_last_timer_makes_the_automatic_end_that_waited_for_it(shop: &Shop) {
    let dialog = shop.order("order").await;
    drain(&shop.broker).await;
    shop.timer_of(&dialog.target, 10.0, "").await;
    shop.end(&dialog.initiator).await;
    let transaction = begin(shop);
    receive(&transaction, QUEUE).await;
    let automatic = EndOptions { automatic: true, ..EndOptions::default() };
    transaction.end_conversation(&dialog.target, automatic).await.expect("it is accepted");
    transaction.commit().await.expect("it commits");
    shop.pass(10.0).await;
    make_retrying(&shop.broker).await;
    assert_eq!(cancel(&shop.broker, &only_id(shop).await).await, 1);
    assert_eq!(shop.state(&dialog.target).await, "");
}
