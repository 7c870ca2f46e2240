//! Opening and deleting, with other tabs in the way (D40).

use std::cell::Cell;
use std::pin::pin;
use std::task::Poll;

use futures_util::future::join;
use pocket_broker::engine::store::{CloseReason, VERSION};

use super::super::super::support::poll_once;
use super::*;

/// Opens a database as another tab would, and keeps it in `globalThis.other` without listening to `versionchange`.
async fn open_elsewhere(name: &str, version: u32) {
    js_wait(&format!(
        "return new Promise((resolve, reject) => {{ const request = indexedDB.open('{name}', {version}); \
           request.onsuccess = () => {{ globalThis.other = request.result; resolve(); }}; \
           request.onerror = () => reject(request.error); }});"
    ))
    .await;
}

fn close_elsewhere() {
    js("globalThis.other.close();");
}

async fn fails_to_open(name: &str) -> ErrorCode {
    IndexedDbStore::open(name, IndexedDbOptions::default()).await.expect_err("it can't be opened").code()
}

/// From now on, timers fire only in [`advance`]. Those of under 1 or over 20 seconds are left alone, because the test runner and
/// WebKit's driver set their own in the page.
fn stop_timers() -> [Undo; 2] {
    js("globalThis.stopped = new Map();");
    let set = "original => (work, ms, ...more) => { if (!(ms >= 1000 && ms <= 20000)) return original(work, ms, ...more); \
        const id = original(work, 2 ** 31 - 1); stopped.set(id, { work, left: ms }); return id; }";
    let clear = "original => (id) => { stopped.delete(id); original(id); }";
    [patch("globalThis", "setTimeout", set), patch("globalThis", "clearTimeout", clear)]
}

/// Lets `ms` pass for the stopped timers, and returns how many of them fired.
fn advance(ms: u32) -> f64 {
    js(&format!(
        "const due = [...stopped].filter(([, timer]) => (timer.left -= {ms}) <= 0); \
         for (const [id, {{ work }}] of due) {{ clearTimeout(id); work(); }} \
         return due.length;"
    ))
    .as_f64()
    .expect("it is a number")
}

/// Opens a store and lets another tab do something that makes it close.
async fn close_reason(disturb: impl AsyncFnOnce(&str)) -> CloseReason {
    let name = random_name();
    let reason = Rc::new(Cell::new(None));
    let options = IndexedDbOptions {
        on_close: Some(Rc::new({
            let reason = Rc::clone(&reason);
            move |given| assert_eq!(reason.replace(Some(given)), None, "only once")
        })),
        ..IndexedDbOptions::default()
    };
    let store = IndexedDbStore::open(&name, options).await.expect("IndexedDB opens");
    let running = begin_with_a_write(&store).await.commit();
    disturb(&name).await;
    running.await.expect("running transactions finish");
    assert_eq!(put(&store, QUEUES, 1_u32, "late").await.expect_err("it is closed").code(), ErrorCode::Closed);
    remove(&name).await;
    reason.get().expect("it was told")
}

async_test! { async fn a_connection_closes_when_another_tab_deletes_or_upgrades_the_database() {
    assert_eq!(close_reason(remove).await, CloseReason::Deleted);
    let upgrade = async |name: &str| {
        open_elsewhere(name, VERSION + 1).await;
        close_elsewhere();
    };
    assert_eq!(close_reason(upgrade).await, CloseReason::UpgradedElsewhere);
}}

async_test! { async fn a_new_database_has_every_object_store_and_the_order_index() {
    let name = random_name();
    let _store = open(&name).await;
    open_elsewhere(&name, VERSION).await;
    let mut names: Vec<_> = StoreName::ALL.iter().map(|store| store.name()).collect();
    names.sort_unstable();
    assert_eq!(js("return [...globalThis.other.objectStoreNames].join();").as_string(), Some(names.join(",")));
    let schema = js("const tx = globalThis.other.transaction(['journal', 'messages']); \
        const journal = tx.objectStore('journal'), messages = tx.objectStore('messages'), order = messages.index('order'); \
        return JSON.stringify([journal.autoIncrement, messages.autoIncrement, [...messages.indexNames], order.keyPath, order.unique]);");
    assert_eq!(schema.as_string().as_deref(), Some(r#"[true,false,["order"],["s","o"],false]"#));
    close_elsewhere();
    remove(&name).await;
}}

async_test! { async fn a_newer_database_is_refused() {
    let name = random_name();
    open_elsewhere(&name, 99).await;
    close_elsewhere();
    assert_eq!(fails_to_open(&name).await, ErrorCode::VersionTooNew);
    remove(&name).await;
}}

async_test! { async fn a_delete_or_open_blocked_by_another_tab_fails_after_five_seconds() {
    let name = random_name();
    open_elsewhere(&name, 1).await;
    // The delete is blocked by the other tab, and the open by the delete, which raises no event.
    let timers = stop_timers();
    let delete = async { delete_database(&name).await.expect_err("it is blocked").code() };
    let mut both = pin!(join(delete, fails_to_open(&name)));
    assert!(poll_once(&mut both).await.is_pending());
    assert_eq!((advance(4_999), advance(1)), (0.0, 2.0), "both wait for five seconds");
    assert_eq!(both.await, (ErrorCode::UpgradeBlocked, ErrorCode::UpgradeBlocked));
    drop(timers);
    // What comes true now, too late, is closed at once: else this would be blocked again.
    close_elsewhere();
    remove(&name).await;
}}

async_test! { async fn an_indexed_db_that_never_answers_is_unavailable() {
    let _open = patch("IDBFactory.prototype", "open", "() => () => new EventTarget()");
    let _delete = patch("IDBFactory.prototype", "deleteDatabase", "() => () => new EventTarget()");
    let _timers = stop_timers();
    let mut opening = pin!(fails_to_open("never"));
    for _second in 0..=10 {
        if let Poll::Ready(code) = poll_once(&mut opening).await {
            return assert_eq!(code, ErrorCode::StorageUnavailable);
        }
        advance(1_000);
    }
    panic!("it still waits after ten seconds");
}}

async_test! { async fn a_missing_indexed_db_is_unavailable() {
    for getter in ["() => { throw new DOMException('Denied.', 'SecurityError'); }", "() => undefined", "() => null", "() => 7"] {
        let _missing = patch_getter("globalThis", "indexedDB", getter);
        assert_eq!(fails_to_open("missing").await, ErrorCode::StorageUnavailable, "{getter}");
        assert!(delete_database("missing").await.is_err(), "{getter}");
    }
    let _refuse = patch("IDBFactory.prototype", "open", "() => () => { throw new DOMException('Denied.', 'SecurityError'); }");
    assert_eq!(fails_to_open("refused").await, ErrorCode::StorageUnavailable);
}}
