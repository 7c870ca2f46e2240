use idb::builder::{DatabaseBuilder, ObjectStoreBuilder};
use idb::{Database, TransactionMode};
use pocket_broker::client::Outbox;
use wasm_bindgen::JsValue;

use crate::support::*;

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;

fn random_name() -> String {
    format!("notes-{}", js_sys::Math::random())
}

async fn database(name: &str) -> Result<Database> {
    let database = DatabaseBuilder::new(name)
        .version(1)
        .add_object_store(ObjectStoreBuilder::new("notes"))
        .add_object_store(ObjectStoreBuilder::new("outbox").auto_increment(true))
        .build()
        .await?;
    Ok(database)
}

/// An app whose outbox relays into the shop.
async fn open(shop: &Shop) -> Result<(Database, Outbox)> {
    let database = database(&random_name()).await?;
    let outbox = shop.client.outbox(&database, "outbox")?;
    Ok((database, outbox))
}

async fn write<T>(database: &Database, work: impl FnOnce(&idb::Transaction) -> Result<T>) -> Result<T> {
    let transaction = database.transaction(&["notes", "outbox"], TransactionMode::ReadWrite)?;
    let output = work(&transaction)?;
    assert!(transaction.await?.is_committed());
    Ok(output)
}

async fn values(database: &Database, store: &str) -> Result<Vec<JsValue>> {
    Ok(database.transaction(&[store], TransactionMode::ReadOnly)?.object_store(store)?.get_all(None, None)?.await?)
}

async fn add(database: &Database, values: impl IntoIterator<Item = JsValue>) -> Result {
    write(database, |transaction| {
        for value in values {
            transaction.object_store("outbox")?.add(&value, None)?;
        }
        Ok(())
    })
    .await
}

/// A record as JavaScript's `stage` writes it, with these fields changed.
fn staged(order: u32, changes: &str) -> JsValue {
    let fields = format!(
        "format: 1, messageId: '00000000-0000-4000-8000-{order:012}', stagedAt: Date.now(), queue: 'orders', body: {order}"
    );
    js_sys::eval(&format!("({{ pocketBroker: {{ {fields}, options: undefined, {changes} }} }})")).unwrap()
}

async fn bodies(queue: &Queue<u32>) -> Result<Vec<u32>> {
    Ok(queue.pending().await?.into_iter().map(|order| order.body.unwrap()).collect())
}

#[apply(mount)]
async fn a_message_commits_with_the_apps_write_and_reaches_its_queue_by_itself(_: Shop) -> Result {
    let client = Client::builder(random_name()).open().await?;
    let database = database(&random_name()).await?;
    let note = String::from("Buy milk");

    let changes = client.queue::<String>("changes").await?;
    let outbox = client.outbox(&database, "outbox")?;

    let transaction = database.transaction(&["notes", "outbox"], TransactionMode::ReadWrite)?;
    outbox.stage(&transaction, changes.enqueue(&note).key("note-1").replace())?;
    transaction.object_store("notes")?.put(&note.into(), Some(&"note-1".into()))?;
    let is_saved = transaction.await?.is_committed();

    drop(outbox);
    assert!(is_saved);
    let mut lists = changes.watch();
    while lists.next().await.unwrap()?.is_empty() {}
    assert_eq!(changes.pending().await?.remove(0).body?, "Buy milk");
    Ok(())
}

#[apply(mount)]
async fn a_call_does_not_overtake_what_the_outbox_has_staged_or_found(shop: Shop) -> Result {
    let database = database(&random_name()).await?;
    add(&database, [staged(1, "")]).await?;
    let outbox = shop.client.outbox(&database, "outbox")?;
    shop.orders.enqueue(&2).await?;
    write(&database, |transaction| Ok(outbox.stage_cancel(transaction, &shop.orders, "a")?)).await?;
    shop.orders.enqueue(&3).key("a").await?;
    let reminder = shop.orders.enqueue(&4).delay(std::time::Duration::from_secs(60));
    let id = write(&database, |transaction| Ok(outbox.stage(transaction, reminder)?)).await?;
    assert!(shop.client.cancel_delayed(id).await?);
    outbox.idle().await?;
    assert_eq!(bodies(&shop.orders).await?, [1, 2, 3]);
    Ok(())
}

#[apply(mount)]
async fn an_abort_takes_the_message_along_and_a_failed_stage_the_write(shop: Shop) -> Result {
    let (database, outbox) = open(&shop).await?;
    let transaction = database.transaction(&["outbox"], TransactionMode::ReadWrite)?;
    outbox.stage(&transaction, shop.orders.enqueue(&1))?;
    transaction.abort()?;

    let other = Client::builder("other").in_memory().open().await?.queue::<u32>("orders").await?;
    for (stores, message) in [
        (&["notes", "outbox"][..], shop.orders.enqueue(&2).replace()),
        (&["notes", "outbox"], other.enqueue(&3)),
        (&["notes"], shop.orders.enqueue(&4)),
    ] {
        let transaction = database.transaction(stores, TransactionMode::ReadWrite)?;
        transaction.object_store("notes")?.put(&"text".into(), Some(&1.into()))?;
        assert_eq!(outbox.stage(&transaction, message).unwrap_err().code(), ErrorCode::InvalidArgument);
    }
    outbox.idle().await?;
    assert!(values(&database, "notes").await?.is_empty() && bodies(&shop.orders).await?.is_empty());
    for store in ["notes", "missing"] {
        assert_eq!(shop.client.outbox(&database, store).unwrap_err().code(), ErrorCode::InvalidArgument);
    }
    Ok(())
}

#[apply(mount)]
async fn records_have_the_format_of_the_npm_package(shop: Shop) -> Result {
    let (database, outbox) = open(&shop).await?;
    let transaction = database.transaction(&["outbox"], TransactionMode::ReadWrite)?;
    outbox.stage(&transaction, shop.orders.enqueue(&1).key(7).delay(secs(2)).header("a", "b"))?;
    outbox.stage(&transaction, shop.orders.enqueue(&2).after(7).priority(9))?;
    outbox.stage_cancel(&transaction, &shop.orders, 8)?;
    let records = js_sys::Array::from_iter(transaction.object_store("outbox")?.get_all(None, None)?.await?);
    let show = "return JSON.stringify(all.map(({ pocketBroker: { messageId, stagedAt, ...rest } }) => rest))";
    let shown = js_sys::Function::new_with_args("all", show).call1(&JsValue::NULL, &records).unwrap();
    let expected = serde_json::json!([
        { "format": 1, "queue": "orders", "body": 1, "options": { "key": "7", "delay": 2_000, "headers": { "a": "b" } } },
        { "format": 2, "queue": "orders", "body": 2, "options": { "priority": 9, "after": [{ "queue": "orders", "key": "7" }] } },
        { "format": 3, "queue": "orders", "action": "cancel", "options": { "key": "8" } },
    ]);
    assert_eq!(serde_json::from_str::<serde_json::Value>(&shown.as_string().unwrap())?, expected);
    outbox.idle().await?;
    assert_eq!(shop.client.delayed().await?.len(), 1);
    let _worker = shop.orders.activate(shop.handler(drop));
    assert_eq!(shop.handled_after(3).await, [1, 2]);
    Ok(())
}

#[apply(mount)]
async fn several_relays_move_each_record_once_and_in_order(shop: Shop) -> Result {
    let (database, outbox) = open(&shop).await?;
    let _others = [shop.client.outbox(&database, "outbox")?, shop.client.outbox(&database, "outbox")?];
    add(&database, (0..200).map(|order| staged(order, ""))).await?;
    js_sys::eval("new BroadcastChannel('pocket-broker:staged').postMessage(0)").unwrap();
    let mut lists = shop.orders.watch();
    while lists.next().await.unwrap()?.is_empty() {}
    outbox.idle().await?;
    assert_eq!(bodies(&shop.orders).await?, Vec::from_iter(0..200));
    assert!(values(&database, "outbox").await?.is_empty());
    Ok(())
}

/// A tab that dies before the broker's commit has changed nothing. After it, the batch is still in the store.
#[apply(mount)]
async fn a_batch_that_was_not_deleted_is_not_repeated_and_a_reused_key_is_not_deleted(_: Shop) -> Result {
    let (name, broker, mut relayed) = (random_name(), random_name(), Vec::new());
    // Each store repeats the last batch: under its keys, then under others. The last reuses its keys for new records.
    for (first_key, orders) in [(1, &[1, 2][..]), (1, &[1, 2, 3]), (9, &[3, 4, 5]), (10, &[6, 7])] {
        let database = database(&name).await?;
        write(&database, |transaction| {
            for (key, order) in (first_key..).zip(orders) {
                transaction.object_store("outbox")?.add(&staged(*order, ""), Some(&key.into()))?;
            }
            Ok(())
        })
        .await?;
        let next_tab = Client::builder(&*broker).on_critical_error(|error| panic!("{error}")).open().await?;
        let orders = next_tab.queue("orders").await?;
        next_tab.outbox(&database, "outbox")?.idle().await?;
        assert!(values(&database, "outbox").await?.is_empty());
        relayed = bodies(&orders).await?;
        next_tab.close().await;
        database.close();
        idb::Factory::new()?.delete(&name)?.await?;
    }
    assert_eq!(relayed, [1, 2, 3, 4, 5, 6, 7]);
    Ok(())
}

#[apply(mount)]
async fn a_running_relay_outlasts_the_deletion_of_its_database(shop: Shop) -> Result {
    let (first, outbox) = open(&shop).await?;
    write(&first, |transaction| Ok(outbox.stage(transaction, shop.orders.enqueue(&1))?)).await?;
    outbox.idle().await?;
    first.close();
    let deleted = idb::Factory::new()?.delete(&first.name())?;
    outbox.idle().await?;
    drop(deleted);
    let second = database(&first.name()).await?;
    write(&second, |transaction| Ok(outbox.stage(transaction, shop.orders.enqueue(&2))?)).await?;
    outbox.idle().await?;
    assert_eq!((bodies(&shop.orders).await?, shop.errors.take()), (vec![1, 2], vec![]));
    Ok(())
}

#[apply(mount)]
async fn a_later_client_finds_what_is_staged_and_deleting_the_broker_removes_it(_: Shop) -> Result {
    let (name, database) = (random_name(), database(&random_name()).await?);
    let open = async || Client::builder(&*name).open().await;
    let first = open().await?;
    first.queue::<u32>("orders").max_length(1).await?;
    first.outbox(&database, "outbox")?.idle().await?;
    first.close().await;
    add(&database, [staged(1, ""), staged(2, "")]).await?;
    let second = open().await?;
    assert_eq!(bodies(&second.queue("orders").await?).await?, [1, 2]);
    second.close().await;
    add(&database, [staged(3, "")]).await?;
    Client::delete(&*name).await?;
    assert!(values(&database, "outbox").await?.is_empty());
    Ok(())
}

#[apply(mount)]
async fn a_staged_send_keeps_its_place_in_its_dialog(shop: Shop) -> Result {
    let (database, outbox) = open(&shop).await?;
    let (till, kitchen) = (shop.client.service::<u32>("till").await?, shop.client.service::<u32>("kitchen").await?);
    let dialog = till.begin_dialog("kitchen").await?;
    write(&database, |transaction| Ok(outbox.stage_send(transaction, dialog.send(&1))?)).await?;
    dialog.send(&2).await?;
    assert_eq!(bodies(kitchen.queue()).await?, [1, 2]);
    Ok(())
}

#[apply(mount)]
async fn a_cancel_covers_what_was_staged_before_it(shop: Shop) -> Result {
    let (database, outbox) = open(&shop).await?;
    let early = staged(1, "options: { key: 'a' }");
    shop.orders.cancel(Filter::key("a")).await?;
    add(&database, [early]).await?;
    write(&database, |transaction| {
        outbox.stage(transaction, shop.orders.enqueue(&2).key("b"))?;
        outbox.stage_cancel(transaction, &shop.orders, "b")?;
        Ok(outbox.stage(transaction, shop.orders.enqueue(&3).key("b"))?)
    })
    .await?;
    outbox.idle().await?;
    assert_eq!(bodies(&shop.orders).await?, [3]);
    Ok(())
}

#[apply(mount)]
async fn a_refused_record_moves_to_the_error_queue_and_a_foreign_value_stays(shop: Shop) -> Result {
    let (database, outbox) = open(&shop).await?;
    let refused = ["queue: 'undefined'", "options: { priority: 11 }", "options: { key: [] }", "options: { colour: 1 }"];
    let records = (1..).zip(refused).map(|(order, changes)| staged(order, changes));
    add(&database, records.chain(["the app's own".into(), staged(5, "")])).await?;
    outbox.idle().await?;
    let mut failed: Vec<_> = shop.client.failed::<u32>().await?.into_iter().map(|order| order.body.unwrap()).collect();
    failed.sort_unstable();
    assert_eq!(failed, [1, 2, 3, 4]);
    assert!(bodies(&shop.orders).await?.contains(&5));
    assert_eq!(values(&database, "outbox").await?, ["the app's own"]);
    assert_eq!(shop.errors.take().len(), 1);
    Ok(())
}

#[apply(mount)]
async fn what_rust_cannot_relay_stays_staged_with_what_must_follow_it(shop: Shop) -> Result {
    let other = shop.client.queue::<u32>("other").await?;
    for (changes, code, left) in [
        ("format: 6", ErrorCode::VersionTooNew, 3),
        ("format: 4, packed: { packing: 2, size: 8 }", ErrorCode::NotSupported, 2),
    ] {
        let (database, outbox) = open(&shop).await?;
        add(&database, [staged(1, changes), staged(2, ""), staged(3, "queue: 'other'")]).await?;
        assert_eq!(outbox.idle().await.unwrap_err().code(), code);
        assert_eq!(values(&database, "outbox").await?.len(), left);
        assert!(shop.errors.take().iter().any(|error| error.code() == code && error.operation() == Some("relay")));
    }
    assert_eq!((bodies(&shop.orders).await?, bodies(&other).await?), (vec![], vec![3]));
    Ok(())
}

/// Makes IndexedDB refuse to put a value with the number 424242, until `restore()`.
const NO_ROOM: &str = "{
    const { put } = IDBObjectStore.prototype;
    IDBObjectStore.prototype.put = function (value, key) {
        if (JSON.stringify(value).includes('424242')) throw new DOMException('No room', 'QuotaExceededError');
        return put.call(this, value, key);
    };
    globalThis.restore = () => { IDBObjectStore.prototype.put = put; };
}";

#[apply(mount)]
async fn a_body_without_room_stays_staged_and_holds_up_no_other_queue(_: Shop) -> Result {
    let client = Client::builder(random_name()).on_critical_error(drop).open().await?;
    let (orders, other) = (client.queue("orders").await?, client.queue("other").await?);
    let database = database(&random_name()).await?;
    add(&database, [staged(1, ""), staged(2, "body: 424242"), staged(3, ""), staged(4, "queue: 'other'")]).await?;
    js_sys::eval(NO_ROOM).unwrap();
    let outbox = client.outbox(&database, "outbox")?;
    let while_full = outbox.idle().await;
    let relayed = (orders.pending().await?.len(), bodies(&other).await?);
    js_sys::eval("restore()").unwrap();
    assert_eq!((while_full.unwrap_err().code(), relayed), (ErrorCode::QuotaExceeded, (3, vec![4])));
    outbox.idle().await?;
    assert_eq!(bodies(&orders).await?, [1, 424_242, 3]);
    Ok(())
}
