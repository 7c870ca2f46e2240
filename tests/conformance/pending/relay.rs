//! `relay`: the checkpoint, and what becomes of each kind of staged record.

use pocket_broker::engine::body::Value;
use pocket_broker::engine::clock::Clock;
use pocket_broker::engine::definitions::{Definitions, QueueOptions};
use pocket_broker::engine::error::ErrorCode;
use pocket_broker::engine::store::{Fault, Key, Mode, Operation, StoreName};
use pocket_broker::engine::{FailedFilter, RelayCheckpoint, Relayed, RowFilter, StagedRecord, Thrown};

use super::super::custom_store::delivery::settings;
use super::super::support::host::tick;
use super::super::support::shop::{Shop, keyed, refused};
use super::super::support::transact;
use super::*;

const SOURCE: &str = "app";

pub(super) fn staged(shop: &Shop, body: &str, options: EnqueueOptions) -> StagedRecord {
    let message = shop.message("DEFAULT", body);
    let staged_at = shop.clock().now();
    StagedRecord { key: 0.0, staged_at, queue: QUEUE.into(), message, options, problem: None }
}

fn to(queue: &str, record: StagedRecord) -> StagedRecord {
    StagedRecord { queue: queue.into(), ..record }
}

/// Gives the records the keys 1, 2, 3 …
pub(super) fn numbered(records: impl IntoIterator<Item = StagedRecord>) -> Vec<StagedRecord> {
    (1..).zip(records).map(|(key, record)| StagedRecord { key: f64::from(key), ..record }).collect()
}

fn batch(shop: &Shop, bodies: &[&str]) -> Vec<StagedRecord> {
    numbered(bodies.iter().map(|body| staged(shop, body, EnqueueOptions::default())))
}

pub(super) async fn commit(broker: &Broker, revision: u64, records: &[StagedRecord]) -> RelayCheckpoint {
    match broker.relay(SOURCE, revision, records.to_vec()).await.expect("it can be stored") {
        Relayed::Committed(checkpoint) => checkpoint,
        Relayed::Stale(checkpoint) => panic!("the revision is {}", checkpoint.revision),
    }
}

fn keys(checkpoint: &RelayCheckpoint) -> Vec<f64> {
    checkpoint.receipts.iter().map(|receipt| receipt.key).collect()
}

async fn errors(shop: &Shop) -> Vec<String> {
    shop.messages("error", RowFilter::default()).await.iter().map(|message| show_body(&message.body)).collect()
}

#[apply(mount)]
async fn a_batch_is_one_commit_that_keeps_ids_and_order(shop: &Shop) {
    let mut records = batch(shop, &["1", "2", "3"]);
    records.push(StagedRecord { key: 7.0, ..staged(shop, "later", delayed("a", 5.0)) });
    shop.faults.reset_counts();
    let checkpoint = commit(&shop.broker, 0, &records).await;
    assert_eq!(shop.faults.calls(Operation::Commit), 1);
    assert_eq!((checkpoint.revision, keys(&checkpoint)), (1, vec![1.0, 2.0, 3.0, 7.0]));
    let ids: Vec<_> = list(&shop.broker, &all()).await.iter().map(|message| message.message_id.to_string()).collect();
    assert_eq!(ids, records.iter().map(|record| record.message.id.to_string()).collect::<Vec<_>>());
    assert!(shop.broker.cancel(&ids[3]).await.expect("it can be cancelled"), "a delayed one is found by its id");
    assert_eq!(drain(&shop.broker).await, ["1", "2", "3"]);
}

#[apply(mount)]
async fn a_batch_of_an_old_revision_is_refused_however_late_it_comes(shop: &Shop) {
    let old = batch(shop, &["1", "2"]);
    let first = commit(&shop.broker, 0, &old).await;
    assert_eq!(drain(&shop.broker).await, ["1", "2"]);
    shop.pass(400.0 * 86_400_000.0).await;
    let tab = shop.another_tab().await;
    assert_eq!(tab.relay(SOURCE, 0, old.clone()).await.ok(), Some(Relayed::Stale(first)));
    let second = commit(&tab, 1, &batch(shop, &["3"])).await;
    assert_eq!(shop.broker.relay(SOURCE, 0, old).await.ok(), Some(Relayed::Stale(second)));
    let other = tab.relay("another store", 0, batch(shop, &["4"])).await;
    assert!(matches!(other, Ok(Relayed::Committed(_))), "each source has its own checkpoint");
    assert_eq!(drain(&shop.broker).await, ["3", "4"]);
    tab.close().await;
}

#[apply(mount)]
async fn of_two_relays_in_one_group_commit_only_the_first_succeeds(shop: &Shop) {
    let records = batch(shop, &["once"]);
    let relay = || shop.broker.relay(SOURCE, 0, records.clone());
    let both = futures_util::future::join(relay(), relay()).await;
    assert!(matches!(both, (Ok(Relayed::Committed(_)), Ok(Relayed::Stale(_)))), "{both:?}");
    assert_eq!(drain(&shop.broker).await, ["once"]);
}

#[apply(mount)]
async fn the_checkpoint_commits_with_the_messages_or_not_at_all(shop: &Shop) {
    let records = batch(shop, &["once"]);
    let full = pocket_broker::engine::error::Error::new(ErrorCode::QuotaExceeded, "full");
    shop.faults.plan(Operation::Commit, 1, Fault::Abort(full));
    refused(shop.broker.relay(SOURCE, 0, records.clone()).await, ErrorCode::QuotaExceeded);
    shop.faults.plan(Operation::Commit, 1, Fault::LoseAnswer);
    refused(shop.broker.relay(SOURCE, 0, records.clone()).await, ErrorCode::StorageLost);
    let again = shop.broker.relay(SOURCE, 0, records).await;
    assert!(matches!(again, Ok(Relayed::Stale(checkpoint)) if keys(&checkpoint) == [1.0]));
    assert_eq!(drain(&shop.broker).await, ["once"]);
}

#[apply(mount)]
async fn records_keep_their_order_across_keys(shop: &Shop) {
    let bodies = ["a1", "b1", "a2", "a3", "b2"];
    commit(&shop.broker, 0, &numbered(bodies.map(|body| staged(shop, body, keyed(&body[..1]))))).await;
    let mut received = Vec::new();
    for _ in bodies {
        let (handler, next) = handle(&shop.broker, 1).await;
        handler.commit().await.expect("it commits");
        received.extend(next);
    }
    assert_eq!(received, bodies);
}

#[apply(mount)]
async fn a_full_queue_takes_staged_records_and_then_refuses_an_enqueue(shop: &Shop) {
    let limits = QueueOptions { max_length: Some(1.0), ..QueueOptions::default() };
    shop.broker.alter_queue(QUEUE, limits).await.expect("it can be set");
    commit(&shop.broker, 0, &batch(shop, &["1", "2", "3"])).await;
    let late = shop.broker.enqueue(QUEUE, vec![shop.message("DEFAULT", "4")], EnqueueOptions::default());
    refused(late.await, ErrorCode::QueueFull);
    assert_eq!(drain(&shop.broker).await, ["1", "2", "3"]);
}

#[apply(mount)]
async fn a_record_for_an_unknown_queue_fails_alone_and_can_be_redriven(shop: &Shop) {
    let records = numbered([to("new", staged(shop, "early", keyed("a"))), staged(shop, "fine", keyed("a"))]);
    shop.notices();
    assert_eq!(keys(&commit(&shop.broker, 0, &records).await), [1.0, 2.0]);
    let failed: Vec<_> = shop.notices().into_iter().flat_map(|notice| notice.failed).collect();
    assert_eq!((&*failed[0].queue, failed[0].error.code.as_deref()), ("new", Some("QueueNotFound")));
    assert_eq!(drain(&shop.broker).await, ["fine"]);
    let queues = vec![("new".into(), QueueOptions::default())];
    shop.broker.define(Definitions { queues, ..Definitions::default() }).await.expect("it can be defined");
    assert_eq!(shop.broker.return_to_source(&FailedFilter::default()).await.ok(), Some(1));
    let returned = shop.broker.pending("new", &key("a"), None, None, Extent::All).await.expect("it can be listed");
    assert_eq!(*returned.rows[0].message_id, records[0].message.id.to_string());
}

fn invalid(record: StagedRecord) -> StagedRecord {
    let problem = Thrown { name: "BrokerError".into(), message: "no".into(), code: Some("ValidationFailed".into()) };
    StagedRecord { problem: Some(problem), ..record }
}

#[apply(mount)]
async fn an_invalid_record_holds_up_its_key_until_it_gets_another_body_or_is_discarded(shop: &Shop) {
    let record = |body, key| staged(shop, body, keyed(key));
    let urgent = staged(shop, "b1", EnqueueOptions { priority: 11.0, ..keyed("b") });
    let keyless = invalid(staged(shop, "no key", EnqueueOptions::default()));
    let records = numbered([record("a1", "a"), invalid(record("a2", "a")), record("a3", "a"), urgent, keyless]);
    commit(&shop.broker, 0, &records).await;
    enqueue(shop, "b2", keyed("b")).await;
    assert_eq!(shop.broker.return_to_source(&FailedFilter::default()).await.ok(), Some(0));
    assert_eq!(retry_now(&shop.broker, &all()).await, 0);
    assert_eq!((drain(&shop.broker).await, errors(shop).await), (vec!["a1".into()], vec!["no key".into()]));
    assert_eq!(states(&shop.broker, &key("a")).await, ["a2 failed", "a3 ready"]);
    let failed = shop.broker.select_failed(&RowFilter::default(), None, Extent::All).await.expect("it can be listed");
    let failed = failed.rows.iter().flat_map(pocket_broker::engine::Rows::messages);
    assert_eq!(failed.map(|message| show_body(&message.body)).collect::<Vec<_>>(), ["no key", "a2", "b1"]);

    let (id, body) = (records[1].message.id.to_string(), shop.message("DEFAULT", "valid").body);
    assert_eq!(shop.broker.retry_with(QUEUE, &id, body).await.ok(), Some(true));
    let urgent = FailedFilter { message_id: Some(records[3].message.id.to_string().into()), ..FailedFilter::default() };
    assert_eq!(shop.broker.discard_failed(&urgent).await.ok(), Some(1));
    let mut handled = drain(&shop.broker).await;
    handled.sort_by_key(|body| body == "b2");
    assert_eq!(handled, ["valid", "a3", "b2"]);
}

#[apply(mount)]
async fn a_record_that_was_only_too_large_can_be_retried(shop: &Shop) {
    let problem = Thrown { name: "BrokerError".into(), message: "no".into(), code: Some("MessageTooLarge".into()) };
    let large = |body, options| StagedRecord { problem: Some(problem.clone()), ..staged(shop, body, options) };
    let invalid = EnqueueOptions { priority: 11.0, ..keyed("a") };
    commit(&shop.broker, 0, &numbered([large("1", keyed("a")), large("2", invalid)])).await;
    assert_eq!(retry_now(&shop.broker, &key("a")).await, 1);
    assert_eq!(states(&shop.broker, &key("a")).await, ["1 ready", "2 failed"]);
}

#[apply(mount)]
async fn replace_and_dedupe_see_the_earlier_records_of_their_batch(shop: &Shop) {
    one_in_each_state(shop, "a").await;
    let once = || EnqueueOptions { dedupe_id: Some("x".into()), ..keyed("b") };
    let records = numbered([
        staged(shop, "a5", replacing(delayed("a", 5.0))),
        invalid(staged(shop, "a6", keyed("a"))),
        staged(shop, "b1", once()),
        staged(shop, "a7", replacing(keyed("a"))),
        staged(shop, "a8", replacing(delayed("a", 5.0))),
        staged(shop, "b2", once()),
    ]);
    assert_eq!(commit(&shop.broker, 0, &records).await.receipts.len(), 6);
    assert_eq!(states(&shop.broker, &all()).await, ["b1 ready", "a8 delayed"]);
}

#[apply(mount)]
async fn a_delay_and_a_time_to_live_count_from_staging(shop: &Shop) {
    let limits = QueueOptions { time_to_live: Some(130.0), ..QueueOptions::default() };
    shop.broker.alter_queue(QUEUE, limits).await.expect("it can be set");
    let records = numbered([
        staged(shop, "expired", expiring(100.0, keyed("a"))),
        staged(shop, "default", keyed("b")),
        staged(shop, "due", expiring(70.0, delayed("c", 50.0))),
        staged(shop, "waiting", expiring(30.0, delayed("d", 110.0))),
    ]);
    shop.pass(100.0).await;
    commit(&shop.broker, 0, &records).await;
    shop.pass(9.0).await;
    assert_eq!(states(&shop.broker, &all()).await, ["expired failed", "default ready", "due ready", "waiting delayed"]);
    shop.pass(1.0).await;
    assert_eq!(states(&shop.broker, &key("d")).await, ["waiting ready"]);
    for (count, body) in [(2, "due"), (3, "default"), (4, "waiting")] {
        shop.pass(9.0).await;
        assert_eq!(errors(shop).await.len(), count - 1);
        shop.pass(1.0).await;
        assert_eq!(errors(shop).await[count - 1], body);
    }
}

#[apply(mount)]
async fn a_dedupe_window_counts_from_staging(shop: &Shop) {
    let once = || EnqueueOptions { dedupe_id: Some("x".into()), dedupe_window: Some(100.0), ..keyed("a") };
    let mut records = Vec::new();
    for (body, wait) in [("0", 99.0), ("99", 1.0), ("100", 99.0), ("199", 3_600_000.0)] {
        records.push(staged(shop, body, once()));
        shop.pass(wait).await;
    }
    commit(&shop.broker, 0, &records[..3]).await;
    shop.pass(1.0).await;
    commit(&shop.broker, 1, &records[3..]).await;
    enqueue(shop, "now", once()).await;
    assert_eq!(drain(&shop.broker).await, ["0", "100", "now"]);
}

#[apply(mount)]
async fn a_staged_dedupe_id_follows_its_message(shop: &Shop) {
    let with_id = |id: &str, key| EnqueueOptions { dedupe_id: Some(id.into()), ..keyed(key) };
    let first = staged(shop, "first", with_id("x", "b"));
    shop.pass(360_000.0).await;
    let colour = |name| staged(shop, name, replacing(with_id(name, "a")));
    let records = [first, staged(shop, "repeat", with_id("x", "b")), colour("red"), colour("blue"), colour("red")];
    commit(&shop.broker, 0, &numbered(records)).await;
    assert_eq!(drain(&shop.broker).await, ["first", "red"]);
}

#[apply(mount)]
async fn a_record_with_a_time_in_the_wrong_unit_fails_and_one_without_a_wait_keeps_its_place(shop: &Shop) {
    let seconds = EnqueueOptions { delay: Some(Delay::At(1_700_000_600.0)), ..keyed("b") };
    shop.clock().advance(0.5);
    let records = [staged(shop, "1", delayed("a", 0.0)), staged(shop, "2", keyed("a")), staged(shop, "3", seconds)];
    commit(&shop.broker, 0, &numbered(records)).await;
    assert_eq!(states(&shop.broker, &all()).await, ["1 ready", "2 ready", "3 failed"]);
}

#[apply(mount)]
async fn a_record_whose_delay_is_over_is_received_in_staging_order(shop: &Shop) {
    commit(&shop.broker, 0, &numbered([staged(shop, "1", delayed("a", 10.0))])).await;
    let second = staged(shop, "2", delayed("a", 10.0));
    // No poll runs, as when all tabs were closed.
    shop.clock().advance(60_000.0);
    commit(&shop.broker, 1, &numbered([second, staged(shop, "3", keyed("a"))])).await;
    assert_eq!(drain(&shop.broker).await, ["1", "2", "3"]);
}

#[apply(mount)]
async fn a_record_that_becomes_due_during_the_commit_overtakes_no_earlier_one(shop: &Shop) {
    commit(&shop.broker, 0, &numbered([staged(shop, "1", delayed("a", 10.0))])).await;
    let second = numbered([staged(shop, "2", expiring(100.0, delayed("a", 10.0)))]);
    shop.faults.plan(Operation::Begin, 1, Fault::Delay);
    let late = async {
        shop.clock().advance(20.0);
        while shop.faults.held() == 0 {
            tick().await;
        }
        shop.faults.release();
    };
    futures_util::future::join(commit(&shop.broker, 1, &second), late).await;
    shop.pass(89.0).await;
    assert_eq!(states(&shop.broker, &all()).await, ["1 ready", "2 ready"]);
    shop.pass(1.0).await;
    assert_eq!(errors(shop).await, ["2"], "it expires 100 ms after its delay");
}

#[apply(mount)]
async fn replace_fails_if_a_custom_store_cannot_list(shop: &Shop) {
    let tab = shop.tab_with(settings(), &shop.elsewhere().without_views()).await;
    commit(&tab, 0, &numbered([staged(shop, "1", replacing(keyed("a"))), staged(shop, "2", keyed("a"))])).await;
    assert_eq!(states(&shop.broker, &all()).await, ["1 failed", "2 ready"]);
    tab.close().await;
}

#[apply(mount)]
async fn a_damaged_checkpoint_starts_over_and_a_newer_one_is_refused(shop: &Shop) {
    let store = async |record: Value| {
        let key = Key::list(["relay".into(), SOURCE.into()]);
        let put = transact(&*shop.store, &[StoreName::Meta], Mode::ReadWrite, async |tx| {
            tx.put(StoreName::Meta, key.clone(), record.clone());
            Ok(())
        });
        put.await.expect("it can be stored");
    };
    store(Value::list(vec![Value::from(2u32)])).await;
    refused(shop.broker.relay(SOURCE, 0, batch(shop, &["1"])).await, ErrorCode::VersionTooNew);
    store(Value::from("garbage")).await;
    commit(&shop.broker, 0, &batch(shop, &["2"])).await;
    assert_eq!(drain(&shop.broker).await, ["2"]);
}

#[apply(mount)]
async fn l19_a_staged_delay_does_not_grow_when_the_clock_is_set_back(shop: &Shop) {
    let records = numbered([staged(shop, "later", delayed("a", 500.0))]);
    shop.clock().advance(-3_600_000.0);
    commit(&shop.broker, 0, &records).await;
    assert_eq!((shop.pass(-3_600_000.0).await, shop.pass(499.0).await, shop.pass(2.0).await), (0, 0, 1));
}

/// Relays records that each wait for some keys of [`QUEUE`].
async fn relay_after(shop: &Shop, records: &[(StagedRecord, &[&str])]) {
    let records = records
        .iter()
        .map(|(record, keys)| StagedRecord { options: after(keys, record.options.clone()), ..record.clone() });
    commit(&shop.broker, 0, &records.collect::<Vec<_>>()).await;
}

#[apply(mount)]
async fn a_relayed_dependent_does_not_expire_while_blocked_and_still_waits_after_a_retry(shop: &Shop) {
    let problem =
        Some(Thrown { name: "BrokerError".into(), message: "no".into(), code: Some("MessageTooLarge".into()) });
    let records = [
        (staged(shop, "a", delayed("a", 1_000.0)), &[][..]),
        (StagedRecord { problem, ..staged(shop, "b", keyed("b")) }, &["a"]),
        (staged(shop, "c", expiring(10.0, keyed("b"))), &["b"]),
    ];
    shop.pass(500.0).await;
    relay_after(shop, &records).await;
    assert_eq!(retry_now(&shop.broker, &all()).await, 1);
    assert_eq!(drain(&shop.broker).await, NONE);
    shop.pass(500.0).await;
    assert_eq!(drain(&shop.broker).await, ["a", "b", "c"]);
}

#[apply(mount)]
async fn cancels_are_remembered_in_bounded_space_and_an_older_dependent_is_held(shop: &Shop) {
    let before = staged(shop, "before", keyed("before"));
    for keys in [0..1, 1..1_100] {
        futures_util::future::join_all(keys.map(|key| enqueue(shop, "parent", keyed(&key.to_string())))).await;
        shop.pass(1.0).await;
        cancel(&shop.broker, &all()).await;
    }
    let name = Key::list(["cancelled".into(), QUEUE.into()]);
    let record =
        transact(&*shop.store, &[StoreName::Meta], Mode::ReadOnly, async |tx| tx.get(StoreName::Meta, &name).await);
    let entries = record.await.expect("it can be read").and_then(|record| record.item(2).bytes());
    assert_eq!(entries.map(|bytes| bytes.len()), Some(16 * 1_024));
    relay_after(shop, &[(before, &["0"]), (staged(shop, "after", keyed("after")), &["0"])]).await;
    assert_eq!(drain(&shop.broker).await, ["after"]);
    assert_eq!(retry_now(&shop.broker, &all()).await, 1);
    assert_eq!(drain(&shop.broker).await, ["before"]);
}

#[apply(mount)]
async fn a_cancel_from_before_the_clock_was_set_back_holds_no_later_dependent(shop: &Shop) {
    enqueue(shop, "parent", keyed("a")).await;
    let before = staged(shop, "before", keyed("before"));
    shop.pass(1.0).await;
    cancel(&shop.broker, &key("a")).await;
    shop.clock().advance(-3_600_000.0);
    relay_after(shop, &[(before, &["a"]), (staged(shop, "after", keyed("after")), &["a"])]).await;
    assert_eq!(drain(&shop.broker).await, ["after"]);
}
