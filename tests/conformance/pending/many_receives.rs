//! A transaction's later receives continue where the earlier ones stopped, and still see what has changed since.

use pocket_broker::engine::{BeginDialog, Destination, ReceiveOptions};

use super::super::support::shop::{begin, to_kitchen};
use super::*;

async fn take(transaction: &Transaction, queue: &str, options: ReceiveOptions, count: usize) -> Vec<String> {
    let mut bodies = Vec::new();
    for _ in 0..count {
        let rows = transaction.receive(queue, options.clone()).await.expect("the queue is on");
        bodies.extend(rows.iter().flat_map(|rows| rows.messages()).map(|message| show_body(&message.body)));
    }
    bodies
}

async fn fill(shop: &Shop, bodies: &[&str]) {
    for body in bodies {
        shop.enqueue_key(QUEUE, &body[..1], body).await;
    }
}

#[apply(mount)]
async fn later_receives_see_new_messages_of_earlier_keys_and_of_higher_priority(shop: &Shop) {
    fill(shop, &["a1", "b1", "c1", "d1", "b2"]).await;
    let transaction = begin(shop);
    assert_eq!(take(&transaction, QUEUE, top_of(1), 3).await, ["a1", "b1", "c1"]);
    fill(shop, &["a2"]).await;
    assert_eq!(take(&transaction, QUEUE, top_of(1), 4).await, ["d1", "b2", "a2"]);
    enqueue(shop, "urgent", EnqueueOptions { priority: 9.0, ..keyed("e") }).await;
    assert_eq!(take(&transaction, QUEUE, top_of(1), 2).await, ["urgent"]);
    transaction.commit().await.expect("it commits");
}

#[apply(mount)]
async fn a_later_receive_gets_a_group_that_another_reader_has_released(shop: &Shop) {
    fill(shop, &["a1", "b1", "c1", "d1", "e1"]).await;
    let ((other, _), transaction) = (handle(&shop.broker, 1).await, begin(shop));
    assert_eq!(take(&transaction, QUEUE, top_of(1), 3).await, ["b1", "c1", "d1"]);
    other.withdraw().await;
    assert_eq!(take(&transaction, QUEUE, top_of(1), 3).await, ["a1", "e1"]);
    transaction.commit().await.expect("it commits");
}

#[apply(mount)]
async fn a_later_receive_gets_a_message_whose_wait_has_ended(shop: &Shop) {
    shop.enqueue_key("counter", "parent", "parent").await;
    fill(shop, &["a1", "b1", "c1"]).await;
    let parent = Dependency { queue: "counter".into(), key: "parent".into() };
    enqueue(shop, "a2", EnqueueOptions { after: vec![parent], ..keyed("a") }).await;
    let transaction = begin(shop);
    assert_eq!(take(&transaction, QUEUE, top_of(1), 4).await, ["a1", "b1", "c1"]);
    shop.receive("counter").await;
    assert_eq!(take(&transaction, QUEUE, top_of(1), 2).await, ["a2"]);
    transaction.commit().await.expect("it commits");
}

#[apply(mount)]
async fn later_receives_from_a_large_group_follow_the_moves_of_their_transaction(shop: &Shop) {
    let (outside, mut members) = (shop.order("m").await, Vec::new());
    let group = shop.begin().await.group_id;
    shop.send(&outside.target, "Confirm", "moved in").await;
    for number in 0..40 {
        let options = BeginDialog { related_group: Some(group.to_string()), ..to_kitchen() };
        let begun = shop.broker.begin_dialog(options).await.expect("it begins");
        shop.send(&begun.handle, "Order", "m").await;
        shop.send(&shop.dialog(&begun).await.target, "Confirm", &number.to_string()).await;
        members.push(begun.handle);
    }
    let (transaction, one) = (begin(shop), ReceiveOptions { group: Some(Rc::clone(&group)), ..top_of(1) });
    assert_eq!(take(&transaction, "counter", one.clone(), 3).await, ["0", "1", "2"]);
    transaction.move_conversation(&outside.initiator, Destination::Named(group)).await.expect("it moves");
    assert_eq!(take(&transaction, "counter", one.clone(), 2).await, ["moved in", "3"]);
    for member in [&members[5], &members[30]] {
        let other = Destination::Named("00000000-0000-4000-8000-000000000001".into());
        transaction.move_conversation(member, other).await.expect("it moves");
    }
    let rest = Vec::from_iter((4..40).filter(|number| ![5, 30].contains(number)).map(|number| number.to_string()));
    assert_eq!(take(&transaction, "counter", one, 40).await, rest);
    transaction.commit().await.expect("it commits");
}
