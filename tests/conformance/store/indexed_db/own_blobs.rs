//! A transaction that reads Blobs which it has written. WebKit stores no Blob under automation.

use pocket_broker::engine::store::{Source, Tx};

use super::*;

const MESSAGES: StoreName = StoreName::Messages;

fn stores_blobs() -> bool {
    js("return /Chrome|Firefox/.test(navigator.userAgent);").is_truthy()
}

/// A record of the index `order`, with a File of this text inside a Map and a cycle.
fn record(order: u32, text: &str) -> Value {
    let fields = format!("s: 1, o: {order}, files: new Map([[1, new File(['{text}'], 'name')]])");
    Value(js(&format!("const record = {{ {fields} }}; record.own = record; return record;")))
}

async fn texts(records: Vec<Value>) -> Vec<String> {
    let mut texts = Vec::new();
    for Value(record) in records {
        let read = js_sys::Function::new_with_args("record", "return record.files.get(1).text();");
        let text = read.call1(&JsValue::UNDEFINED, &record).expect("it has a File");
        let text = JsFuture::from(text.unchecked_into::<js_sys::Promise>()).await.expect("it can be read");
        texts.push(text.as_string().expect("it is text"));
    }
    texts
}

async fn all(tx: &Tx, source: Source) -> Result<Vec<Value>> {
    tx.get_range(source, &Range::all(), None, Direction::Forward).await
}

async fn stored(store: &dyn Store) -> Vec<String> {
    let records = transact(store, &[MESSAGES], Mode::ReadOnly, async |tx| all(tx, Source::Order).await);
    texts(records.await.expect("they can be read")).await
}

async_test! { async fn the_blob_after_one_that_was_read_and_rolled_back_is_whole() {
    if !stores_blobs() {
        return;
    }
    for source in [None, Some(MESSAGES.into()), Some(Source::Order)] {
        let name = random_name();
        let store = open(&name).await;
        // The fault lasts for as long as the Blob that was read is alive.
        let mut read = Vec::new();
        let aborted: Result<()> = transact(&*store, &[MESSAGES], Mode::ReadWrite, async |tx| {
            tx.put(MESSAGES, 1_u32.into(), record(1, ""));
            read = match source {
                Some(source) => all(tx, source).await?,
                None => Vec::from_iter(tx.get(MESSAGES, &1_u32.into()).await?),
            };
            Err(Error::new(ErrorCode::Conflict, "On purpose."))
        })
        .await;
        assert_eq!(aborted.expect_err("it is rolled back").code(), ErrorCode::Conflict);
        put(&*store, MESSAGES, 2_u32, record(2, "next")).await.expect("it can be stored");
        assert_eq!(stored(&*store).await, ["next"], "{source:?}");
        assert_eq!(texts(read).await, [""]);
        remove(&name).await;
    }
}}

async_test! { async fn reads_and_the_commit_have_the_last_blob_that_was_written_under_each_key() {
    if !stores_blobs() {
        return;
    }
    let name = random_name();
    let store = open(&name).await;
    put(&*store, MESSAGES, 0_u32, record(9, "old")).await.expect("it can be stored");
    let reads: Result<_> = transact(&*store, &[MESSAGES], Mode::ReadWrite, async |tx| {
        for (key, text) in (1..).zip(["kept", "replaced", "deleted", "in a range", "deleted last"]) {
            tx.put(MESSAGES, key.into(), record(key, text));
        }
        let mut reads = vec![all(tx, Source::Order).await?];
        tx.put(MESSAGES, 2_u32.into(), record(2, "new"));
        tx.delete(MESSAGES, 3_u32.into());
        tx.delete_range(MESSAGES, Range::up_to(4_u32.into(), 5_u32.into()));
        reads.push(Vec::from_iter(tx.get(MESSAGES, &3_u32.into()).await?));
        reads.push(Vec::from_iter(tx.get(MESSAGES, &2_u32.into()).await?));
        reads.push(tx.get_range(MESSAGES, &Range::all(), Some(3), Direction::Backward).await?);
        tx.delete(MESSAGES, 5_u32.into());
        Ok(reads)
    })
    .await;
    let expected: [&[&str]; 4] = [
        &["kept", "replaced", "deleted", "in a range", "deleted last", "old"],
        &[],
        &["new"],
        &["deleted last", "new", "kept"],
    ];
    for (read, expected) in reads.expect("it commits").into_iter().zip(expected) {
        assert_eq!(texts(read).await, expected);
    }
    assert_eq!(stored(&*store).await, ["kept", "new", "old"]);
    remove(&name).await;
}}
