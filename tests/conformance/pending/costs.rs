//! What the calls cost, in storage transactions, requests and records read.

use futures_util::future::try_join_all;
use pocket_broker::store::Operation;

use super::super::support::custom_store::settle;
use super::super::support::shop::{Shop, keyed};
use super::*;

mount_with_locks! {
    a_plain_enqueue_and_a_plain_handler_cost_no_more_than_in_format_1,
    a_call_with_a_key_costs_the_same_among_many_keys,
}

/// Storage transactions, reads and writes.
async fn cost<T>(shop: &Shop, call: impl Future<Output = T>) -> (u32, u32, u32) {
    shop.faults.reset_counts();
    call.await;
    (shop.faults.calls(Operation::Begin), shop.faults.reads(), shop.faults.writes())
}

async fn a_plain_enqueue_and_a_plain_handler_cost_no_more_than_in_format_1(shop: &Shop) {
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
        let options = [keyed(&name).into(), delayed(&name, 1e6).into(), expiring(0.0, keyed(&name))];
        try_enqueue(shop, "m", options[number % 3].clone())
    });
    try_join_all(others).await.expect("they can be enqueued");
    shop.pass(0.0).await;
    settle().await;
    assert_eq!(costs("b").await, among_few);
}
