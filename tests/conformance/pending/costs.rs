//! What the calls cost, in storage transactions, requests and records read.

use futures_util::future::try_join_all;
use pocket_broker::engine::store::Operation;

use super::super::support::custom_store::settle;
use super::super::support::shop::{Shop, keyed};
use super::*;

/// Storage transactions, reads and writes.
pub(super) async fn cost<T>(shop: &Shop, call: impl Future<Output = T>) -> (u32, u32, u32) {
    shop.faults.reset_counts();
    call.await;
    (shop.faults.calls(Operation::Begin), shop.faults.reads(), shop.faults.writes())
}

#[apply(mount_with_locks)]
async fn a_plain_enqueue_and_a_plain_handler_cost_no_more_than_in_format_1(shop: &Shop) {
    // Dependencies between other messages of the queue must not matter.
    enqueue(shop, "parent", delayed("parent", 1e6)).await;
    enqueue(shop, "child", after(&["parent"], keyed("child"))).await;
    let handled = async || handle(&shop.broker, 1).await.0.commit().await.expect("it commits");
    shop.enqueue_key(QUEUE, "warm", "m").await;
    handled().await;
    let costs = [
        cost(shop, shop.enqueue_key(QUEUE, "a", "begins its key")).await,
        cost(shop, shop.enqueue_key(QUEUE, "a", "follows")).await,
        cost(shop, handled()).await,
        cost(shop, handled()).await,
    ];
    assert_eq!(costs, [(1, 2, 5), (1, 2, 3), (3, 7, 4), (2, 5, 6)]);
}

#[apply(mount_with_locks)]
async fn a_call_with_a_key_costs_the_same_among_many_keys(shop: &Shop) {
    let costs = async |name: &str| {
        let replace = replacing(keyed(name));
        [
            cost(shop, list(&shop.broker, &key(name))).await,
            cost(shop, retry_now(&shop.broker, &key(name))).await,
            cost(shop, enqueue(shop, "new", replace)).await,
            cost(shop, cancel(&shop.broker, &key(name))).await,
        ]
    };
    one_in_each_state(shop, "a").await;
    one_in_each_state(shop, "b").await;
    let among_few = costs("a").await;
    let others = (0..900).map(|number| {
        let name = number.to_string();
        let options = [keyed(&name), delayed(&name, 1e6), expiring(0.0, keyed(&name))];
        try_enqueue(shop, "m", options[number % 3].clone())
    });
    try_join_all(others).await.expect("they can be enqueued");
    shop.pass(0.0).await;
    settle().await;
    assert_eq!(costs("b").await, among_few);
}

#[apply(mount_with_locks)]
async fn blocked_messages_cost_the_poller_and_a_receive_nothing(shop: &Shop) {
    shop.enqueue_key(QUEUE, "a", "a").await;
    make_failed(&shop.broker, Then::Hold).await;
    drain(&shop.broker).await;
    let without = cost(shop, drain(&shop.broker)).await;

    for name in 0..10 {
        enqueue_many(shop, 0..10, after(&["a"], expiring(5.0, keyed(&name.to_string())))).await;
    }
    assert_eq!(shop.broker.next_due().await.expect("it can be read"), None);
    assert_eq!(cost(shop, drain(&shop.broker)).await, without);
}

#[apply(mount_with_locks)]
async fn a_dependent_and_an_outcome_cost_the_same_however_large_the_backlog(shop: &Shop) {
    outcomes::keep(shop, 1e6).await;
    let mut costs = Vec::new();
    for (name, others) in [("warm", 3), ("few", 3), ("many", 200)] {
        enqueue_many(shop, 0..others, keyed(name)).await;
        enqueue_many(shop, 0..others, after(&[name], keyed("others"))).await;
        let one = format!("one of {name}");
        let enqueued = cost(shop, enqueue(shop, "m", after(&[name], keyed(&one)))).await;
        let received = cost(shop, shop.receive_top(QUEUE, 1)).await;
        drain(&shop.broker).await;
        costs.push([enqueued, received, cost(shop, outcomes::outcomes(shop, &key(&one))).await]);
    }
    assert_eq!(costs[1], costs[2]);
}
