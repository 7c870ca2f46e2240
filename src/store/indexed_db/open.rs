//! Opening and deleting databases, with time limits so that neither hangs.

use std::cell::RefCell;
use std::ops::Deref;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures_channel::oneshot;
use futures_util::future::{Either, select};
use idb::request::{OpenDatabaseRequest, RequestReadyState};
use idb::{DatabaseEvent, Factory, KeyPath, ObjectStoreParams, Request, Transaction};
use wasm_bindgen::JsValue;
use web_sys::IdbDatabase;

use super::super::{ORDER_INDEX, ORDER_INDEX_PATH, StoreName, VERSION};
use super::cached_pages::{evict_until, is_interrupted};
use super::error::{exception_of, from_idb, from_opening, is_loss};
use crate::base::Means;
use crate::base::body::Value;
use crate::base::browser::sleep;
use crate::base::browser::{close, spawn};
use crate::base::error::{Error, ErrorCode, Result};

/// How long an open may take.
const PATIENCE: Duration = Duration::from_secs(5);
/// How long IndexedDB may take to answer the probe in `is_alive`.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// An open database. Dropping it closes it, also if the caller of `open` has given up.
#[derive(Debug)]
pub(crate) struct Database(IdbDatabase);

impl Database {
    /// The same database, for an event handler.
    pub(crate) fn handle(&self) -> IdbDatabase {
        self.0.clone()
    }
}

impl Deref for Database {
    type Target = IdbDatabase;

    fn deref(&self) -> &IdbDatabase {
        &self.0
    }
}

impl Drop for Database {
    fn drop(&mut self) {
        self.0.set_onversionchange(None);
        self.0.set_onclose(None);
        close(&self.0);
    }
}

/// Opens a database and creates missing object stores. With `is_known`, a missing database gives `Closed` instead.
pub(super) async fn open(name: &str, is_known: bool) -> Result<Database> {
    open_at(name, Some(VERSION), is_known, ours).await
}

/// Opens a database at the version that it has. A missing one gives `Closed`.
pub(super) async fn open_as_it_is(name: &str) -> Result<Database> {
    open_at(name, None, true, ours).await
}

/// Opens any database at the version that it has. `None`: it is missing, and is not created.
pub(crate) async fn open_existing(name: &str) -> Result<Option<Database>> {
    match open_at(name, None, true, |database| Ok(Database(database.into()))).await {
        Err(error) if error.code() == ErrorCode::Closed => Ok(None),
        opened => opened.map(Some),
    }
}

/// Checks a database that was opened.
type Accept = fn(idb::Database) -> Result<Database>;

async fn open_at(name: &str, version: Option<u32>, is_known: bool, accept: Accept) -> Result<Database> {
    loop {
        if let Some(database) = try_open(name, version, is_known, accept).await? {
            return Ok(database);
        }
    }
}

/// `None` if the back/forward cache has interrupted it.
async fn try_open(name: &str, version: Option<u32>, is_known: bool, accept: Accept) -> Result<Option<Database>> {
    let mut request = factory()?.open(name, version).map_err(|error| unopened(name, error))?;
    let upgrade = Rc::new(RefCell::new(Upgrade { is_known, ..Upgrade::default() }));
    request.on_upgrade_needed({
        let upgrade = Rc::clone(&upgrade);
        move |event| upgrade.borrow_mut().run(&event)
    });
    let database = name.to_owned();
    let conclude = move |request: &OpenDatabaseRequest| match request.error() {
        Ok(None) => request.database().map_err(from_idb).and_then(accept),
        Ok(Some(exception)) if is_loss(&exception) => Err(upgrade.take().cause(&database, exception.into())),
        Ok(Some(exception)) => Err(from_opening(&database, exception.into())),
        Err(error) => Err(unopened(&database, error)),
    };
    opened(name, request, conclude).await
}

/// Creates a database without object stores, and closes it.
pub(super) async fn create_empty(name: &str) -> Result<()> {
    let request = factory()?.open(name, None).map_err(from_idb)?;
    opened(name, request, |request| Ok(Database(request.database().map_err(from_idb)?.into()))).await.map(drop)
}

/// What `conclude` makes of the request once it has settled. `None` if the back/forward cache has interrupted it.
async fn opened(
    name: &str,
    mut request: OpenDatabaseRequest,
    conclude: impl FnOnce(&OpenDatabaseRequest) -> Result<Database> + 'static,
) -> Result<Option<Database>> {
    let mut settled = settled(&mut request);
    let request = Rc::new(request);
    let (sender, mut answer) = oneshot::channel();
    // A separate task: the request's handlers must live until it settles, even if the caller has given up.
    spawn(async move {
        let opened = if is_interrupted(&request, &mut settled).await { Ok(None) } else { conclude(&request).map(Some) };
        // A database that comes too late is dropped here, and so closed.
        let _ = sender.send(opened);
        let _ = settled.await;
    });
    in_time(name, &mut answer).await
}

/// A database that was opened, if it has the broker's object stores.
fn ours(database: idb::Database) -> Result<Database> {
    let checked = check_stores(&database);
    let database = Database(database.into());
    checked.map(|()| database)
}

fn check_stores(database: &idb::Database) -> Result<()> {
    let (name, names) = (database.name(), database.store_names());
    if StoreName::ALL.iter().all(|store| names.iter().any(|name| name == store.name())) {
        return Ok(());
    }
    let text =
        format!("The database \"{name}\" exists and is not a broker's. It was left as it is: choose another name.");
    Err(Error::new(ErrorCode::StorageCorrupt, text).with("name", name.as_str()))
}

/// Deletes a database, if there is one. Its connections in other tabs close themselves first.
///
/// # Errors
/// Within 10 seconds: `UpgradeBlocked` if a tab keeps it open, or `StorageUnavailable`. It may still be deleted later.
pub async fn delete_database(name: &str) -> Result<()> {
    delete(name, false).await
}

/// [`delete_database`], which waits for a tab that keeps it open. A request can't be withdrawn, so an error would be untrue.
pub(crate) async fn delete_when_free(name: &str) -> Result<()> {
    delete(name, true).await
}

async fn delete(name: &str, waits: bool) -> Result<()> {
    let mut request = factory()?.delete(name).map_err(|error| unopened(name, error))?;
    let settled = settled(&mut request);
    let request = Rc::new(request);
    let (sender, mut answer) = oneshot::channel();
    let watched = Rc::clone(&request);
    let database = name.to_owned();
    spawn(async move {
        evict_until(settled).await;
        let deleted = match request.error() {
            Ok(None) => Ok(()),
            Ok(Some(exception)) => Err(from_opening(&database, exception.into())),
            Err(error) => Err(unopened(&database, error)),
        };
        // The receiver is gone after a timeout.
        let _ = sender.send(deleted);
    });
    let deleted = in_time(name, &mut answer).await;
    let is_blocked = deleted.as_ref().is_err_and(|error| error.code() == ErrorCode::UpgradeBlocked);
    // A request that has ended without an event will never answer.
    if waits && is_blocked && matches!(watched.ready_state(), Ok(RequestReadyState::Pending)) {
        return answer.await.unwrap_or(deleted);
    }
    deleted
}

/// The upgrade transaction, which alone knows why an open was aborted.
#[derive(Default)]
struct Upgrade {
    is_known: bool,
    transaction: Option<Transaction>,
    failure: Option<Error>,
}

impl Upgrade {
    fn run(&mut self, event: &idb::event::VersionChangeEvent) {
        let Ok(request) = idb::Event::target(event) else { return };
        self.transaction = request.transaction();
        let made = if event.old_version().is_ok_and(|version| version >= 1) {
            // Another application's database must keep its version.
            event.database().map_err(from_idb).and_then(|database| check_stores(&database))
        } else if self.is_known {
            Err(Error::closed())
        } else {
            event.database().and_then(|database| make_stores(&database)).map_err(from_idb)
        };
        if let Err(error) = made {
            self.failure = Some(error);
            // It throws only if it has ended already.
            let _ = request.transaction().map(Transaction::abort);
        }
    }

    /// `exception`: what the open request says, which is only that the upgrade was aborted.
    fn cause(self, database: &str, exception: JsValue) -> Error {
        let cause = self.transaction.and_then(|transaction| transaction.error()).map_or(exception, Into::into);
        self.failure.unwrap_or_else(|| from_opening(database, cause))
    }
}

/// The same for what `idb` says.
fn unopened(database: &str, error: idb::Error) -> Error {
    exception_of(error).map_or_else(|| dead(database), |exception| from_opening(database, exception))
}

/// Step 1 of the schema.
fn make_stores(database: &idb::Database) -> std::result::Result<(), idb::Error> {
    for name in StoreName::ALL {
        let mut params = ObjectStoreParams::new();
        params.auto_increment(name.gives_keys());
        let store = database.create_object_store(name.name(), params)?;
        if name == StoreName::Messages {
            store.create_index(ORDER_INDEX, KeyPath::new_array(ORDER_INDEX_PATH), None)?;
        }
    }
    Ok(())
}

fn factory() -> Result<Factory> {
    Factory::new().map_err(|error| {
        let unavailable = Error::new(
            ErrorCode::StorageUnavailable,
            "There is no IndexedDB here. Allow this site to store data, or leave private browsing, and try again. Or keep the broker in memory.",
        ).by(Means::Substitute);
        match error {
            idb::Error::IndexedDbNotFound(cause) if cause.is_object() => unavailable.caused_by(Value(cause)),
            _ => unavailable,
        }
    })
}

/// Resolves once the request has succeeded or failed.
fn settled(request: &mut impl Request) -> oneshot::Receiver<()> {
    let (sender, settled) = oneshot::channel();
    // Either handler signals by dropping the sender.
    let sender = Rc::new(RefCell::new(Some(sender)));
    request.on_success({
        let sender = Rc::clone(&sender);
        move |_| drop(sender.take())
    });
    request.on_error(move |_| drop(sender.take()));
    settled
}

/// The answer, or what its absence means.
async fn in_time<T>(name: &str, answer: &mut oneshot::Receiver<Result<T>>) -> Result<T> {
    let answer = match select(answer, pin!(sleep(PATIENCE))).await {
        Either::Left((answer, _)) => answer,
        Either::Right(((), answer)) => match select(answer, pin!(is_alive())).await {
            Either::Left((answer, _)) => answer,
            Either::Right((true, _)) => return Err(held(ErrorCode::UpgradeBlocked, name)),
            Either::Right((false, _)) => return Err(dead(name)),
        },
    };
    answer.unwrap_or_else(|_| Err(dead(name)))
}

/// Whether IndexedDB answers at all, tested by deleting a database that does not exist. `databases()` would not do:
/// Firefox up to 140 answers it, and every later request, only once nothing is blocked.
async fn is_alive() -> bool {
    let Ok(mut request) = factory().and_then(|factory| factory.delete("pocket-broker:").map_err(from_idb)) else {
        return false;
    };
    let settled = settled(&mut request);
    let (sender, answered) = oneshot::channel();
    // As above, the handlers must live until it settles.
    spawn(async move {
        let _ = settled.await;
        drop(request);
        let _ = sender.send(());
    });
    matches!(select(answered, pin!(sleep(PROBE_TIMEOUT))).await, Either::Left(_))
}

/// IndexedDB is alive, and still does not answer for this database.
pub(super) fn held(code: ErrorCode, name: &str) -> Error {
    Error::new(
        code,
        format!(
            "Another tab holds the database \"{name}\" open, perhaps frozen or with an older build. Close or reload the other tabs of this site, then try again."
        ),
    )
    .with("name", name)
}

fn dead(name: &str) -> Error {
    Error::new(
        ErrorCode::StorageUnavailable,
        format!(
            "IndexedDB does not answer when asked for the database \"{name}\". Restart the browser, then try again."
        ),
    )
    .with("name", name)
}
