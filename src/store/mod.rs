//! The storage port and its adapters: transactions over object stores.
//!
//! A [`Store`] is IndexedDB (`IndexedDbStore`, in browsers), memory that follows IndexedDB's rules ([`MemoryStore`]),
//! or a wrapper that injects faults (`FaultStore`). All pass one conformance suite. Higher layers reach storage only
//! through this port. It must not interpret records, or use any layer but `base`.

mod failure;
#[cfg(feature = "engine")]
mod fault;
#[cfg(target_arch = "wasm32")]
mod indexed_db;
mod memory;
mod schema;
mod transact;

pub use crate::base::key::{Bound, Key, Range};
#[cfg(feature = "engine")]
pub use fault::{Fault, FaultStore, Faults, Operation};
#[cfg(all(target_arch = "wasm32", feature = "engine"))]
pub use indexed_db::delete_database;
#[cfg(target_arch = "wasm32")]
pub use indexed_db::{CloseReason, IndexedDbOptions, IndexedDbStore};
#[cfg(target_arch = "wasm32")]
pub(crate) use indexed_db::{Database, ReadFailure, delete_when_free, open_existing, read_failure};
pub use memory::MemoryStore;
pub(crate) use memory::overlay::{Overlay, OverlaySession, Written};
pub use schema::{ORDER_INDEX, ORDER_INDEX_PATH, StoreName, VERSION};
pub use transact::{Tx, transact};

use futures_util::future::LocalBoxFuture;
use serde::Deserialize;

use crate::base::body::Value;
use crate::base::error::Result;

/// What a store puts in place of a record that the browser has lost. It decodes as no kind of record.
pub(crate) const LOST: &str = "the browser has lost the file that held it";

/// Bytes that take their full size in a store, although browsers compress values.
pub(crate) fn noise(length: u32) -> Value {
    let (mut bytes, mut word) = (Vec::new(), 1_u32);
    for _ in 0..length / 4 {
        word = word.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        bytes.extend_from_slice(&word.to_le_bytes());
    }
    Value::from_bytes(&bytes)
}

/// Whether a storage transaction may write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Shares its stores with other readers.
    ReadOnly,
    /// Has its stores for itself, over all tabs.
    ReadWrite,
    /// The same, and its commit need not wait for the disk: what it writes may go with a crash of the whole machine.
    Relaxed,
}

/// What a commit waits for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Durability {
    /// The disk: a crash of the whole machine loses nothing.
    #[default]
    Strict,
    /// The operating system: a crash of the browser loses nothing.
    Relaxed,
}

/// Which way a range is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Direction {
    /// Lowest key first.
    Forward,
    /// Highest key first.
    Backward,
}

/// What a range is read from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    /// A store, by its primary keys.
    Store(StoreName),
    /// The index `order` of `messages`, by [service, first order].
    Order,
}

impl Source {
    /// The object store that the values come from.
    pub fn store(self) -> StoreName {
        match self {
            Self::Store(store) => store,
            Self::Order => StoreName::Messages,
        }
    }
}

impl From<StoreName> for Source {
    fn from(name: StoreName) -> Self {
        Self::Store(name)
    }
}

/// A write. Writes take effect in the order in which they were given.
#[derive(Clone, Debug)]
pub enum Change {
    /// Stores a value, in place of one with the same key.
    Put(StoreName, Key, Value),
    /// Removes a value; nothing happens where there is none.
    Delete(StoreName, Key),
    /// Removes every value in a range.
    DeleteRange(StoreName, Range),
}

impl Change {
    fn key_put_into(&self, store: StoreName) -> Option<&Key> {
        match self {
            Self::Put(own, key, _) if *own == store => Some(key),
            _ => None,
        }
    }

    /// The object store that is written.
    pub fn store(&self) -> StoreName {
        match self {
            Self::Put(store, ..) | Self::Delete(store, _) | Self::DeleteRange(store, _) => *store,
        }
    }

    /// The keys that it deletes from `store`.
    pub(crate) fn deleted(&self, store: StoreName) -> Option<Range> {
        match self {
            Self::Delete(own, key) if *own == store => Some(Range::only(key)),
            Self::DeleteRange(own, range) if *own == store => Some(range.clone()),
            _ => None,
        }
    }
}

/// Something that keeps object stores.
pub trait Store {
    /// Begins a storage transaction over `scope`.
    ///
    /// # Errors
    /// `StorageUnavailable`, `StorageLost`, `VersionTooNew`, `Closed`: nothing has happened then.
    fn begin<'a>(&'a self, scope: &'a [StoreName], mode: Mode) -> LocalBoxFuture<'a, Result<Box<dyn Session>>>;

    /// Closes the connection. Running transactions finish; later ones are refused with `Closed`.
    fn close(&self);

    /// Releases the connection until the next transaction opens another. Running transactions are rolled back with
    /// `StorageLost`, unless they are committing.
    fn let_go(&self) {}

    /// How many connections there have been. One that was opened because the last was lost may lead to another database.
    fn connections(&self) -> u64 {
        1
    }

    /// The places of the values that it has found lost and replaced since the last call. They need repair.
    fn take_lost(&self) -> Vec<(StoreName, Key)> {
        Vec::new()
    }

    /// Whether other data can use up its space. The broker then keeps a reserve in it.
    fn has_quota(&self) -> bool {
        false
    }

    /// After `QuotaExceeded`, tries to reclaim the space of deleted records. Resolves to whether that may have helped.
    fn compact(&self) -> LocalBoxFuture<'_, bool> {
        Box::pin(std::future::ready(false))
    }
}

/// One storage transaction.
///
/// Requests are answered in the order in which they were made, so a read sees the writes before it. A session that is dropped without
/// [`Session::commit`] rolls back. It also ends by itself (auto-close) once no request is outstanding and control has returned to the
/// event loop: nothing but its own futures may be awaited while it is open. An empty range holds nothing; it is no error.
pub trait Session {
    /// One value.
    fn get<'a>(&'a self, store: StoreName, key: &Key) -> LocalBoxFuture<'a, Result<Option<Value>>>;
    /// Up to `limit` values, in the order of their keys (`None`: all of them).
    fn get_range<'a>(
        &'a self,
        source: Source,
        range: &Range,
        limit: Option<u32>,
        direction: Direction,
    ) -> LocalBoxFuture<'a, Result<Vec<Value>>>;
    /// Up to `limit` primary keys, in the order of their keys in `source`.
    fn get_keys<'a>(
        &'a self,
        source: Source,
        range: &Range,
        limit: Option<u32>,
    ) -> LocalBoxFuture<'a, Result<Vec<Key>>>;
    /// How many keys a range holds.
    fn count<'a>(&'a self, source: Source, range: &Range) -> LocalBoxFuture<'a, Result<u64>>;
    /// Issues a write. Its failure shows here (a value that can't be stored), at a later read, or at [`Session::commit`].
    ///
    /// # Errors
    /// `NotCloneable`, `MessageTooLarge`, `StorageUnavailable`: the transaction can't commit any more.
    fn write(&self, change: Change) -> Result<()>;

    /// Declares, before the first write, that the caller awaits only this session's reads until it commits or aborts.
    /// If the session falls idle anyway, its caller was cut off, and a store where that can happen rolls back.
    fn expect_commit(&self) {}
    /// Asks for the commit and resolves after it is complete. An abort gives its cause: `QuotaExceeded`, `StorageUnavailable`…
    fn commit(self: Box<Self>) -> LocalBoxFuture<'static, Result<()>>;
    /// Undoes everything and resolves once that has been done.
    fn abort(self: Box<Self>) -> LocalBoxFuture<'static, ()>;
}
