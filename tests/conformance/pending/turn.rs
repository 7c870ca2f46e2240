//! The end of a request's wait for its turn, if the disk was too full to mark its message when it was received.

use pocket_broker::engine::Assessment;
use pocket_broker::engine::error::{Error, ErrorCode};
use pocket_broker::engine::store::{Fault, Operation};

use super::super::support::shop::{Shop, keyed, refused};
use super::*;

/// Every write fails, until the faults are cleared.
fn fill_disk(shop: &Shop) {
    for nth in 1..=50 {
        shop.faults.plan(Operation::Change, nth, Fault::Fail(Error::new(ErrorCode::QuotaExceeded, "full")));
    }
}

async fn unmarked_handler(shop: &Shop) -> Rc<Transaction> {
    enqueue(shop, "a1", keyed("a")).await;
    fill_disk(shop);
    let (transaction, _) = handle(&shop.broker, 1).await;
    shop.faults.clear();
    assert!(!transaction.is_marked());
    transaction
}

#[apply(mount_with_locks)]
async fn an_unmarked_message_is_running_once_its_turn_finds_room(shop: &Shop) {
    let transaction = unmarked_handler(shop).await;
    transaction.set_waiting(false).await.expect("it may be sent");
    assert!(list(&shop.broker, &all()).await[0].is_running());
    super::outcomes::keep(shop, 1e9).await;
    assert_eq!(cancel(&shop.broker, &all()).await, 0);
    let mut unsent = Assessment::default();
    unsent.applied = Some(0);
    transaction.assess(unsent);
    transaction.fail(None).await;
    let outcomes = super::outcomes::outcomes(shop, &all()).await;
    assert!(outcomes[0].ends_with("cancelled false"), "the end of the attempt clears the mark");
}

#[apply(mount_with_locks)]
async fn an_unmarked_message_is_sent_and_finished_although_its_turn_finds_no_room(shop: &Shop) {
    let transaction = unmarked_handler(shop).await;
    fill_disk(shop);
    transaction.set_waiting(false).await.expect("it may be sent");
    shop.faults.clear();
    transaction.commit().await.expect("it commits");
    assert_eq!(states(&shop.broker, &all()).await, NONE);
}

#[apply(mount_with_locks)]
async fn an_unmarked_message_that_was_cancelled_does_not_get_its_turn(shop: &Shop) {
    for is_still_full in [false, true] {
        let transaction = unmarked_handler(shop).await;
        assert_eq!(cancel(&shop.broker, &all()).await, 1);
        if is_still_full {
            fill_disk(shop);
        }
        refused(transaction.set_waiting(false).await, ErrorCode::TransactionClosed);
        assert!(transaction.is_lost());
        shop.faults.clear();
    }
}

#[apply(mount_with_locks)]
async fn the_turn_of_an_unmarked_message_leaves_the_mark_of_a_reader_that_took_it_over(shop: &Shop) {
    let first = unmarked_handler(shop).await;
    let other = shop.tab_without_locks().await;
    let (second, received) = handle(&other, 1).await;
    assert_eq!(received, ["a1"]);
    first.set_waiting(false).await.expect("the message is still there");
    second.set_waiting(true).await.expect("the second reader still has the mark");
    second.set_waiting(false).await.expect("it may be sent");
    second.commit().await.expect("it commits");
    refused(first.commit().await, ErrorCode::TransactionClosed);
    other.close().await;
}
