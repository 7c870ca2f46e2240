//! Whatever a record holds, reading it causes no panic and no endless loop. The decoders are reached through the verbs and views, so
//! what they let through is put to use as well.

use std::rc::Rc;

use pocket_broker::engine::body::{Body, Value};
use pocket_broker::engine::store::{Mode, Range, StoreName};
use pocket_broker::engine::{BeginDialog, Broker, Delay, EnqueueOptions, Extent, RowFilter};

use super::super::support::chance::{Chance, rounds};
use super::super::support::host::block_on;
use super::super::support::remote::{Far, deliver};
use super::super::support::shop::{Shop, archived, dialog_of, keyed, to_kitchen, top_of};
use super::super::support::transport::Wire;
use super::super::support::{Bench, put, transact};
use super::super::transmission::incoming_fuzz::value;

const QUEUES: [&str; 4] = ["kitchen", "counter", "house", "error"];
/// Whole numbers at the edges of the types that they are read into.
const EDGES: [f64; 5] = [0.0, 256.0, 4_294_967_295.0, 9_007_199_254_740_991.0, 18_446_744_073_709_549_568.0];

fn once() -> EnqueueOptions {
    EnqueueOptions { dedupe_id: Some("once".into()), ..keyed("key") }
}

fn reused() -> BeginDialog {
    BeginDialog { reuse: Some("again".into()), lifetime: Some(60_000.0), ..to_kitchen() }
}

/// Puts records into every object store. Gives the handles of the endpoints.
async fn fill(shop: &Shop) -> Vec<Rc<str>> {
    let broker = &shop.broker;
    shop.retain("kitchen", true).await;
    let ended = shop.order("archived").await;
    shop.receive("kitchen").await;
    broker.end_conversation(&ended.target, archived()).await.expect("it ends");
    let begun = broker.begin_dialog(reused()).await.expect("it begins");
    shop.send_many(&begun.handle, "Order", 0..3).await;
    shop.send_large(&begun.handle, "large").await;
    shop.receive_top("kitchen", 1).await;
    shop.timer_of(&begun.handle, 1_000.0, "timer").await;
    broker.set_group_state(&begun.handle, Body::small("state".into())).await.expect("it is set");
    let later = vec![shop.message("Note", "later"), shop.message("Note", "too")];
    broker.send(vec![begun.handle], later, Delay::After(1_000.0).into()).await.expect("they wait");
    shop.enqueue_as("house", "job", once()).await;
    let outgoing = broker.begin_dialog(dialog_of("Counter", "Elsewhere")).await.expect("it begins");
    shop.send_many(&outgoing.handle, "Order", 0..2).await;
    let far = Far::begins(shop, 1);
    deliver(shop, &[far.message(0, "Order", "first"), far.message(2, "Note", "early")]).await;
    shop.endpoints(Default::default()).await.into_iter().map(|end| end.conversation_handle).collect()
}

/// The record with one part changed.
fn damaged(record: Value, chance: &mut Chance) -> Value {
    if chance.one_in(8) {
        return value(chance, 0);
    }
    match record {
        Value::List(mut items) if !items.is_empty() => {
            let at = chance.below(items.len());
            match chance.below(12) {
                0 => items.truncate(at),
                1 => items.insert(at, items[at].clone()),
                _ => items[at] = damaged(items[at].clone(), chance),
            }
            Value::List(items)
        }
        Value::Bytes(bytes) => Value::from_bytes(&bytes[..chance.below(bytes.len() + 1)]),
        Value::Bool(flag) => Value::Bool(!flag),
        Value::Number(number) if chance.one_in(2) => Value::Number(number + chance.below(7) as f64 - 3.0),
        Value::Number(_) => Value::Number(EDGES[chance.below(EDGES.len())]),
        _ => value(chance, 0),
    }
}

async fn damage(shop: &Shop, chance: &mut Chance) {
    let store = StoreName::ALL[chance.below(StoreName::ALL.len())];
    transact(&*shop.store, &[store], Mode::ReadWrite, async |tx| {
        let Some(key) = chance.pick(&tx.get_keys(store, &Range::all(), None).await?) else { return Ok(()) };
        let before = tx.get(store, &key).await?.expect("it is there");
        let after = damaged(before.clone(), chance);
        if std::env::var("SEED").is_ok() {
            println!("{store:?} {key:?}\n  was {before:?}\n  is  {after:?}");
        }
        tx.put(store, key, after);
        Ok(())
    })
    .await
    .expect("the record can be replaced");
}

/// Any call may fail here and in `work`: only coming back counts.
async fn look(broker: &Broker) {
    let all = &RowFilter::default();
    for queue in QUEUES {
        let page = broker.select(queue, all, None, Extent::All).await;
        page.iter().flat_map(|page| &page.rows).for_each(|rows| drop(rows.messages()));
        _ = broker.count(queue, all).await;
    }
    let page = broker.archive(all, None, Extent::All).await;
    page.iter().flat_map(|page| &page.rows).for_each(|rows| drop(rows.messages()));
    _ = broker.conversations(&Default::default(), None, Extent::All).await;
    _ = broker.groups(None, None, Extent::All).await;
    _ = broker.transmission_queue(None, None, Extent::All).await;
    _ = broker.delayed(&Default::default(), None, Extent::All).await;
    _ = broker.queues().await;
    _ = broker.stats().await;
}

async fn work(shop: &Shop, broker: &Broker, handles: &[Rc<str>]) {
    _ = broker.begin_dialog(reused()).await;
    for options in [once(), keyed("key")] {
        _ = broker.enqueue("house", vec![shop.message("DEFAULT", "job")], options).await;
    }
    _ = broker.deliver(vec![Far::begins(shop, 1).message(1, "Note", "gap").given()], Default::default()).await;
    for handle in handles {
        _ = broker.get_group_state(handle).await;
        _ = broker.send(vec![Rc::clone(handle)], vec![shop.message("Note", "more")], Default::default()).await;
    }
    shop.clock().advance(2_000.0);
    _ = broker.poll().await;
    _ = broker.route("*", Rc::new(Wire::default()), 50);
    _ = broker.transmit().await;
    for queue in ["kitchen", "kitchen", "kitchen", "counter", "counter", "house"] {
        broker.receive(queue, top_of(4), None).await.iter().flatten().for_each(|rows| drop(rows.messages()));
    }
    for handle in handles {
        _ = broker.end_conversation(handle, archived()).await;
    }
    _ = broker.return_to_source(&Default::default()).await;
    _ = broker.purge_archive(8e15).await;
}

pub(crate) async fn run(chance: &mut Chance) {
    let shop = &Shop::open(Bench::memory()).await;
    let handles = fill(shop).await;
    shop.broker.close().await;
    for _ in 0..=chance.below(3) {
        damage(shop, chance).await;
    }
    // A new context has nothing cached.
    let Ok(broker) = shop.try_tab(Default::default(), None).await else { return };
    shop.timer().give_up_at_once();
    if chance.one_in(2) {
        look(&broker).await;
    }
    work(shop, &broker, &handles).await;
    look(&broker).await;
    broker.close().await;
}

#[test]
fn a_counter_at_the_top_of_its_range_does_not_overflow() {
    block_on(async {
        let shop = Shop::open(Bench::memory()).await;
        let numbers = Value::list(vec![1u32.into(), EDGES[4].into(), EDGES[4].into()]);
        put(&*shop.store, StoreName::Meta, "numbers", numbers).await.expect("it can be replaced");
        shop.order("soup").await;
        assert_eq!(shop.receive("kitchen").await, ["0 Order 0 soup"]);
        shop.close().await;
    });
}

#[test]
fn damaged_records_cause_no_panic() {
    let number = |name| std::env::var(name).ok().map(|number| number.parse::<u64>().expect("it is a number"));
    for seed in number("SEED").map_or(1..=number("SEEDS").unwrap_or(rounds(200)), |seed| seed..=seed) {
        let outcome = std::panic::catch_unwind(|| block_on(run(&mut Chance::new(seed))));
        assert!(outcome.is_ok(), "It was SEED={seed}");
    }
}
