//! A transaction keeps the replay of its calls for its next view, which must not show.

use std::rc::Rc;

use pocket_broker::engine::body::Body;
use pocket_broker::engine::definitions::QueueOptions;
use pocket_broker::engine::error::{ErrorCode, Result};
use pocket_broker::engine::{
    Delay, Dependency, EndpointFilter, EnqueueOptions, Extent, OutcomeState, PendingFilter, PendingMessage, RowFilter,
    Rows, Transaction,
};

use super::super::support::chance::{Chance, rounds};
use super::super::support::shop::{Shop, begin, keyed, refused, show_all, top_of};
use super::super::support::{Bench, async_test};

const QUEUE: &str = "kitchen";

/// A transaction with so many calls that its replays are kept.
async fn long_transaction(shop: &Shop) -> Rc<Transaction> {
    let transaction = begin(shop);
    for _ in 0..5 {
        transaction.enqueue("house", vec![shop.message("DEFAULT", "m")], keyed("other")).await.expect("it is there");
    }
    transaction
}

async fn enqueue(shop: &Shop, transaction: &Transaction, body: &str) {
    transaction.enqueue(QUEUE, vec![shop.message("DEFAULT", body)], keyed("a")).await.expect("it is there");
}

async fn rows(transaction: &Transaction) -> Vec<String> {
    show_all(&transaction.select(QUEUE, &RowFilter::default(), None, Extent::All).await.expect("it is there").rows)
}

async fn count(transaction: &Transaction) -> u64 {
    transaction.count_pending(QUEUE, &PendingFilter::default(), None).await.expect("it is there")
}

async fn cancel(transaction: &Transaction) -> u64 {
    let filter = PendingFilter { key: Some("a".into()), message_id: None };
    transaction.cancel_pending(QUEUE, &filter, None).await.expect("it is there")
}

#[apply(mount)]
async fn a_view_shows_what_another_tab_has_committed_since_the_last_view(shop: &Shop) {
    let (other, transaction) = (shop.another_tab().await, long_transaction(shop).await);
    enqueue(shop, &transaction, "own").await;
    assert_eq!(rows(&transaction).await, ["1 DEFAULT 0 own"]);
    other.enqueue(QUEUE, vec![shop.message("DEFAULT", "theirs")], keyed("a")).await.expect("it is there");
    assert_eq!(count(&transaction).await, 2);
    assert_eq!(rows(&transaction).await, ["1 DEFAULT 0 theirs", "1 DEFAULT 1 own"]);
    transaction.commit().await.expect("it commits");
    other.close().await;
}

#[apply(mount)]
async fn a_view_applies_an_earlier_cancel_to_what_another_tab_has_delayed_since(shop: &Shop) {
    let (other, transaction) = (shop.another_tab().await, long_transaction(shop).await);
    assert_eq!(cancel(&transaction).await, 0);
    let later = EnqueueOptions { delay: Some(Delay::After(1e6)), ..keyed("a") };
    other.enqueue(QUEUE, vec![shop.message("DEFAULT", "later")], later).await.expect("it is there");
    assert!(transaction.pending(QUEUE, None, Extent::All).await.expect("it is there").rows.is_empty());
    transaction.commit().await.expect("it commits");
    other.close().await;
}

#[apply(mount)]
async fn cancel_leaves_a_message_that_another_tab_has_received_since_the_last_view(shop: &Shop) {
    shop.enqueue_key(QUEUE, "a", "stored").await;
    let (other, transaction) = (shop.another_tab().await, long_transaction(shop).await);
    enqueue(shop, &transaction, "own").await;
    assert_eq!(count(&transaction).await, 2);
    // This changes the lane's record, and not the queue's.
    let reader = other.begin().expect("it is open");
    assert_eq!(reader.receive(QUEUE, top_of(1)).await.expect("it is on").len(), 1);
    assert_eq!(cancel(&transaction).await, 1);
    transaction.commit().await.expect("it has counted no more than it removes");
    reader.commit().await.expect("its message is still there");
    other.close().await;
}

#[apply(mount)]
async fn a_view_fails_once_another_tab_has_handled_a_cancelled_message(shop: &Shop) {
    shop.enqueue_key(QUEUE, "a", "stored").await;
    let (other, transaction) = (shop.another_tab().await, long_transaction(shop).await);
    assert_eq!((cancel(&transaction).await, count(&transaction).await), (1, 0));
    other.receive(QUEUE, top_of(1), None).await.expect("it is on");
    refused(transaction.count(QUEUE, &RowFilter::default()).await, ErrorCode::Conflict);
    transaction.rollback();
    other.close().await;
}

#[apply(mount)]
async fn a_lane_that_the_transaction_has_emptied_is_not_listed_and_takes_its_later_messages(shop: &Shop) {
    shop.enqueue_key(QUEUE, "a", "stored").await;
    let transaction = long_transaction(shop).await;
    transaction.receive(QUEUE, top_of(1)).await.expect("it is on");
    assert_eq!(count(&transaction).await, 0);
    let lanes = EndpointFilter { service: Some(QUEUE.into()), ..EndpointFilter::default() };
    assert!(transaction.conversations(&lanes, None, Extent::All).await.expect("it can be read").rows.is_empty());
    enqueue(shop, &transaction, "own").await;
    let shown = rows(&transaction).await;
    transaction.commit().await.expect("it commits");
    assert_eq!(shown, shop.rows(QUEUE).await);
}

#[apply(mount)]
async fn an_outcome_has_the_result_that_was_set_since_the_last_view(shop: &Shop) {
    shop.alter(QUEUE, QueueOptions { keep_outcomes: Some(1e6), ..QueueOptions::default() }).await;
    shop.enqueue_key(QUEUE, "a", "stored").await;
    let transaction = long_transaction(shop).await;
    let received = transaction.receive(QUEUE, top_of(1)).await.expect("it is on");
    assert_eq!(count(&transaction).await, 0);
    transaction.set_result(&received[0].messages()[0].message_id, Body::small("done".into())).expect("it is an id");
    let outcomes = transaction.outcomes(QUEUE, &PendingFilter::default(), None, Extent::All).await;
    assert_eq!(
        outcomes.expect("it keeps them").rows[0].state,
        OutcomeState::Done { result: "done".into(), packing: 0 }
    );
    transaction.commit().await.expect("it commits");
}

/// In any order, because the commit may interleave the transaction's keys in another way.
fn described(pending: &[PendingMessage], rows: &[Rows]) -> Vec<String> {
    let pending = pending.iter().map(|one| format!("{:?} {:?} {:?}", one.key, one.body.text(), one.state));
    let rows = rows.iter().flat_map(Rows::messages).map(|row| format!("{:?} {:?}", row.status, row.body.text()));
    let mut all: Vec<String> = pending.chain(rows).collect();
    all.sort();
    all
}

async_test! {
    async fn after_random_calls_and_commits_of_another_tab_the_last_view_shows_what_the_commit_leaves() {
        let (every, any) = (RowFilter::default(), PendingFilter::default());
        for seed in 0..rounds(400) {
            let (shop, mut chance) = (&Shop::open(Bench::memory()).await, Chance::new(seed));
            shop.retain(QUEUE, seed % 3 == 0).await;
            let (other, transaction) = (shop.another_tab().await, long_transaction(shop).await);
            for step in 0..30 {
                let key: Rc<str> = chance.below(4).to_string().into();
                let of_key = PendingFilter { key: Some(key.clone()), message_id: None };
                let options = EnqueueOptions {
                    replace: chance.one_in(6),
                    delay: chance.one_in(4).then_some(Delay::After(1e6)),
                    dedupe_id: chance.one_in(6).then(|| key.clone()),
                    after: Vec::from_iter(chance.one_in(6).then(|| Dependency { queue: QUEUE.into(), key: "0".into() })),
                    ..keyed(&key)
                };
                let message = vec![shop.message("DEFAULT", &step.to_string())];
                // Some are refused, which leaves no trace.
                match chance.below(12) {
                    0..3 => drop(transaction.enqueue(QUEUE, message, options).await),
                    3 => drop(transaction.cancel_pending(QUEUE, &of_key, None).await),
                    4 => drop(transaction.receive(QUEUE, top_of(1)).await),
                    5 | 6 => drop(other.enqueue(QUEUE, message, options).await),
                    7 if seed % 2 == 0 => drop(other.cancel_pending(QUEUE, &of_key, None, false).await),
                    8 if seed % 2 == 0 => drop(other.receive(QUEUE, top_of(1), None).await),
                    9 => drop(transaction.stats().await),
                    _ => drop(transaction.count(QUEUE, &every).await),
                }
            }
            let shown = async {
                let rows = transaction.select(QUEUE, &every, None, Extent::All).await?.rows;
                Ok(described(&transaction.pending(QUEUE, None, Extent::All).await?.rows, &rows))
            };
            let shown: Result<_> = shown.await;
            let left = async {
                transaction.commit().await?;
                let rows = other.select(QUEUE, &every, None, Extent::All).await?.rows;
                Ok(described(&other.pending(QUEUE, &any, None, None, Extent::All).await?.rows, &rows))
            };
            let [shown, left] = [shown, left.await].map(|all| all.map_err(|error| error.code()));
            assert_eq!(shown, left, "seed {seed}");
        }
    }
}
