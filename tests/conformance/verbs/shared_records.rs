//! Two tabs that take turns to change the same records.

use pocket_broker::engine::definitions::QueueOptions;
use pocket_broker::engine::store::Operation;
use pocket_broker::engine::{Broker, Delay, EnqueueOptions};

use super::super::support::shop::{Shop, keyed};

const QUEUE: &str = "kitchen";

#[apply(mount_with_locks)]
async fn a_change_by_another_tab_is_not_overwritten(shop: &Shop) {
    let other = shop.another_tab().await;
    shop.enqueue_key(QUEUE, "a", "first").await;
    shop.faults.reset_counts();
    for _ in 0..10 {
        other.enqueue(QUEUE, vec![shop.message("DEFAULT", "theirs")], keyed("a")).await.expect("it is stored");
        shop.enqueue_key(QUEUE, "a", "ours").await;
    }
    assert_eq!(shop.faults.calls(Operation::Begin), 20, "no commit runs twice");
    assert_eq!(shop.receive(QUEUE).await.len(), 21);
    other.close().await;
}

#[apply(mount_with_locks)]
async fn a_delayed_message_of_another_tab_and_queue_is_not_overwritten(shop: &Shop) {
    let other = shop.another_tab().await;
    let delay = async |tab: &Broker, queue: &str| {
        let options = EnqueueOptions { delay: Some(Delay::After(5.0)), ..keyed("a") };
        tab.enqueue(queue, vec![shop.message("DEFAULT", "m")], options).await.expect("it is stored");
    };
    delay(&shop.broker, QUEUE).await;
    delay(&other, "counter").await;
    shop.faults.reset_counts();
    delay(&shop.broker, QUEUE).await;
    assert_eq!(shop.faults.calls(Operation::Begin), 1, "the commit does not run twice");
    shop.pass(5.0).await;
    assert_eq!((shop.receive(QUEUE).await.len(), shop.receive("counter").await.len()), (2, 1));
    other.close().await;
}

#[apply(mount_with_locks)]
async fn an_enqueue_succeeds_after_another_tab_has_made_room(shop: &Shop) {
    let limits = QueueOptions { max_length: Some(2.0), ..QueueOptions::default() };
    shop.broker.alter_queue(QUEUE, limits).await.expect("the queue exists");
    let other = shop.another_tab().await;
    shop.enqueue_key(QUEUE, "a", "1").await;
    shop.enqueue_key(QUEUE, "a", "2").await;
    other.receive(QUEUE, Default::default(), None).await.expect("the queue is on");
    shop.enqueue_key(QUEUE, "a", "there is room again").await;
    assert_eq!(shop.receive(QUEUE).await.len(), 1);
    other.close().await;
}
