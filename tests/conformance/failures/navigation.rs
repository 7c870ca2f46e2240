//! A failure that a navigation may have caused is not counted.

use std::rc::Rc;

use pocket_broker::engine::{FailureKind, Finally, Next, Recoverability, Report, Transaction};

use super::super::support::custom_store::settle;
use super::super::support::shop::{Shop, begin, receive};
use super::recoverability::failure;

const NAVIGATION: f64 = 500.0;
const LONGEST_PAUSE: f64 = 8_000.0;

async fn attempt(shop: &Shop) -> Rc<Transaction> {
    let transaction = begin(shop);
    assert_eq!(receive(&transaction, "kitchen").await.len(), 1);
    transaction
}

async fn give_up(transaction: &Transaction, report: Report) -> (u64, Next) {
    let policy = Recoverability { finally: Finally::ErrorQueue, ..Recoverability::default() };
    let recovered = transaction.recover(failure(FailureKind::Unrecoverable), policy, report, false);
    let recovered = recovered.await.expect("it commits").expect("it is not lost");
    (recovered.attempts, recovered.next)
}

async fn pass(shop: &Shop, ms: f64) {
    shop.pulse().advance(ms);
    settle().await;
}

#[apply(mount)]
async fn a_failure_during_a_navigation_leaves_the_message_to_other_pages(shop: &Shop) {
    shop.order("m1").await;
    let transaction = attempt(shop).await;
    shop.broker.note_navigation(NAVIGATION);
    pass(shop, NAVIGATION).await;
    assert_eq!(give_up(&transaction, Report::default()).await, (0, Next::Immediate));
    assert!(receive(&begin(shop), "kitchen").await.is_empty());
    let other = shop.another_tab().await;
    let transaction = other.begin().expect("it is open");
    assert_eq!(receive(&transaction, "kitchen").await.len(), 1);
    transaction.commit().await.expect("it commits");
}

#[apply(mount)]
async fn an_attempt_that_begins_during_a_navigation_is_excused_but_a_later_one_counts(shop: &Shop) {
    shop.order("m1").await;
    shop.broker.note_navigation(NAVIGATION);
    assert_eq!(give_up(&*attempt(shop).await, Report::default()).await, (0, Next::Immediate));
    pass(shop, 1_000.0).await;
    assert_eq!(give_up(&*attempt(shop).await, Report::default()).await, (1, Next::ErrorQueue));
}

#[apply(mount)]
async fn a_message_is_excused_five_times(shop: &Shop) {
    shop.order("m1").await;
    for attempts in [0, 0, 0, 0, 0, 1] {
        shop.broker.note_navigation(NAVIGATION);
        assert_eq!(give_up(&*attempt(shop).await, Report::default()).await.0, attempts);
        pass(shop, LONGEST_PAUSE).await;
    }
}

#[apply(mount)]
async fn a_servers_refusal_counts_during_a_navigation(shop: &Shop) {
    shop.order("m1").await;
    shop.broker.note_navigation(NAVIGATION);
    let report = Report { headers: vec![("HttpStatus", "422".into())], ..Report::default() };
    assert_eq!(give_up(&*attempt(shop).await, report).await, (1, Next::ErrorQueue));
}

#[apply(mount)]
async fn rollbacks_during_navigations_do_not_switch_the_queue_off(shop: &Shop) {
    for is_handler in [false, true] {
        shop.order("m1").await;
        for _ in 0..5 {
            let transaction = attempt(shop).await;
            shop.broker.note_navigation(NAVIGATION);
            if is_handler {
                let policy = Recoverability { finally: Finally::Rollback, ..Recoverability::default() };
                transaction
                    .recover(failure(FailureKind::Ordinary), policy, Default::default(), false)
                    .await
                    .expect("it commits");
            } else {
                transaction.fail(None).await;
            }
            pass(shop, LONGEST_PAUSE).await;
        }
        assert_eq!(shop.receive("kitchen").await.len(), 1);
    }
}
