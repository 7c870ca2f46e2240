//! A store on IndexedDB, by way of the crate `idb`.
//!
//! `idb` opens databases and makes ranges and requests. Transactions are driven here, because three details decide
//! whether a queue loses messages: a commit counts only after the `complete` event, the cause of an abort is only in
//! `transaction.error`, and durability is an option of `transaction()`. The event handlers are created once per
//! connection, so a write costs no closure. A handler wakes its task in a microtask, before the transaction can
//! auto-commit.
//!
//! A connection closes on `versionchange`. A lost one is reopened, and a transaction that could not begin on it is
//! tried once more. A loss during a commit is reported as an unknown outcome.
//!
//! This module must not interpret records, or expose IndexedDB types through the port.
//!
//! Several modules work around the behaviour of a browser:
//!
//! | Module | Ensures |
//! |---|---|
//! | `stall` | A transaction rolls back if microtasks stall after a write, so that IndexedDB cannot commit a part of it |
//! | `request` | Its sentinel request rolls back if Firefox ends a closing tab's script between two writes |
//! | `own_blobs` | No transaction reads a Blob that it has written |
//! | `compact`, `recount` | Freed space can be used again, on Chromium's LevelDB and on its SQLite |
//! | `version_change` | A database of an older format opens although the quota is full |
//! | `lost` | A value whose file is lost can be repaired |
//! | `cached_pages` | A page in the back/forward cache does not block the database |

mod cached_pages;
mod compact;
mod connection;
mod error;
mod keys;
mod lost;
mod open;
mod own_blobs;
mod recount;
mod request;
mod session;
mod stall;
mod sys;
mod transaction;
mod version_change;
mod watchdog;

use std::cell::{Cell, RefCell};
use std::fmt;
use std::rc::Rc;

use futures_channel::oneshot;
use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;

use self::connection::{Connection, Fate};
pub(crate) use self::error::{ReadFailure, read_failure};
#[cfg(feature = "engine")]
pub use self::open::delete_database;
pub(crate) use self::open::{Database, delete_when_free, open_existing};
use self::session::IndexedDbSession;
use super::{Durability, Key, Mode, Session, Store, StoreName};
use crate::base::error::{Error, ErrorCode, Result};

/// Why a connection was closed from outside.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CloseReason {
    /// The database is being deleted.
    Deleted,
    /// Another tab upgrades the database.
    UpgradedElsewhere,
}

/// How to open an [`IndexedDbStore`].
#[derive(Clone, Default)]
pub struct IndexedDbOptions {
    /// What a commit waits for.
    pub durability: Durability,
    /// Called after another tab made this connection close. Running transactions still finish; later ones are refused with `Closed`.
    /// The store keeps it, so it must not own the store.
    pub on_close: Option<Rc<dyn Fn(CloseReason)>>,
    /// Called after the browser has taken the connection away, as when it clears the site's data. The next transaction
    /// opens another, which may lead to a new database. It must not own the store either.
    pub on_lost: Option<Rc<dyn Fn()>>,
}

impl fmt::Debug for IndexedDbOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("IndexedDbOptions").field("durability", &self.durability).finish_non_exhaustive()
    }
}

/// A store on IndexedDB.
#[derive(Debug)]
pub struct IndexedDbStore {
    name: String,
    options: IndexedDbOptions,
    connection: RefCell<Rc<Connection>>,
    closed: Cell<bool>,
    connections: Cell<u64>,
    opening: RefCell<Waiting>,
}

/// While a connection is being reopened: the other tasks that wait for it.
type Waiting = Option<Vec<oneshot::Sender<Result<()>>>>;

/// Wakes the waiting tasks, also if the reopening is dropped.
struct Opening<'a>(&'a RefCell<Waiting>);

impl Opening<'_> {
    fn finish(self, opened: &Result<()>) {
        // The receiver is gone if its future was dropped.
        for waiting in self.0.take().into_iter().flatten() {
            _ = waiting.send(opened.clone());
        }
    }
}

impl Drop for Opening<'_> {
    fn drop(&mut self) {
        self.0.take();
    }
}

impl IndexedDbStore {
    /// Opens a database, and creates it where there is none.
    ///
    /// # Errors
    /// Within 10 seconds: `UpgradeBlocked`, `VersionTooNew`, `QuotaExceeded`, or `StorageUnavailable` for everything else.
    pub async fn open(name: &str, options: IndexedDbOptions) -> Result<Self> {
        let connection = version_change::connect(name, &options).await?;
        Ok(Self {
            name: name.to_owned(),
            options,
            connection: RefCell::new(connection),
            closed: Cell::new(false),
            connections: Cell::new(1),
            opening: RefCell::default(),
        })
    }

    /// The connection, opened again if the last one was lost.
    async fn connection(&self) -> Result<Rc<Connection>> {
        loop {
            let current = self.connection.borrow().clone();
            match self.fate(&current) {
                Fate::Open => return Ok(current),
                Fate::Closed => return Err(Error::closed()),
                Fate::Lost | Fate::Released => {}
            }
            let waiting = self.opening.borrow_mut().as_mut().map(|others| {
                let (sender, opened) = oneshot::channel();
                others.push(sender);
                opened
            });
            match waiting {
                // Shares the result of the task that reopens. If that task is dropped, the loop tries again.
                Some(opened) => opened.await.unwrap_or(Ok(()))?,
                None => {
                    self.opening.replace(Some(Vec::new()));
                    let opening = Opening(&self.opening);
                    let opened = self.open_again().await;
                    opening.finish(&opened);
                    opened?;
                }
            }
        }
    }

    async fn open_again(&self) -> Result<()> {
        // After a loss, a database that the browser has deleted is recreated. The caller detects that it is a new one.
        let is_known = self.connection.borrow().fate() == Fate::Released;
        let opened = Connection::open(&self.name, &self.options, is_known).await;
        // Without a connection there was no `versionchange` event, so an upgrade or deletion shows only now.
        let reason = match opened.as_ref().map_err(Error::code) {
            Err(ErrorCode::VersionTooNew) => Some(CloseReason::UpgradedElsewhere),
            Err(ErrorCode::Closed) => Some(CloseReason::Deleted),
            _ => None,
        };
        if let Some(reason) = reason {
            if let Some(notify) = &self.options.on_close {
                notify(reason);
            }
            return Err(Error::closed());
        }
        // The caller requested no upgrade, so this is reported as unavailable storage.
        let opened = opened.map_err(|error| match error.code() {
            ErrorCode::UpgradeBlocked => open::held(ErrorCode::StorageUnavailable, &self.name),
            _ => error,
        })?;
        let damaged_read = self.connection.borrow().losses.damaged_read.take();
        if let Some(read) = damaged_read {
            // It is meant to fail.
            _ = opened.repair_file(read).await;
        }
        // If the store was closed meanwhile, dropping it closes it.
        if !self.closed.get() {
            self.connections.set(self.connections.get().saturating_add(1));
            self.connection.replace(opened);
        }
        Ok(())
    }

    fn fate(&self, connection: &Connection) -> Fate {
        if self.closed.get() { Fate::Closed } else { connection.fate() }
    }
}

impl Store for IndexedDbStore {
    fn begin<'a>(&'a self, scope: &'a [StoreName], mode: Mode) -> LocalBoxFuture<'a, Result<Box<dyn Session>>> {
        async move {
            let session = match IndexedDbSession::begin(self.connection().await?, scope, mode) {
                // Nothing has happened yet: once more, on a new connection.
                Err(_) if self.connection.borrow().fate() == Fate::Lost => {
                    IndexedDbSession::begin(self.connection().await?, scope, mode)?
                }
                session => session?,
            };
            let session: Box<dyn Session> = Box::new(session);
            Ok(session)
        }
        .boxed_local()
    }

    fn let_go(&self) {
        self.connection.borrow().release();
    }

    fn connections(&self) -> u64 {
        self.connections.get()
    }

    fn has_quota(&self) -> bool {
        true
    }

    fn compact(&self) -> LocalBoxFuture<'_, bool> {
        let was_full = self.connection.borrow().was_full.take();
        async move { was_full && compact::compact().await.is_ok() }.boxed_local()
    }

    fn take_lost(&self) -> Vec<(StoreName, Key)> {
        self.connection.borrow().losses.replaced.take()
    }

    fn close(&self) {
        self.closed.set(true);
        self.connection.borrow().close();
    }
}
