//! Replaces values that the browser has lost.
//!
//! Chromium keeps a value above 64 KiB in a file of its own, which a disk cleaner or a power cut can take. Each read that
//! includes the value then fails without naming it, and its transaction can't commit, even after `preventDefault`. So
//! after the rollback, the keys of that read are tried one by one. A lost body is deleted, and any other value becomes
//! [`LOST`]. The repair of damaged records does the rest.
//!
//! Chromium is certain only about a missing file. It reports an emptied one as it reports a lack of memory, so such a
//! value is read again at each tick of the watchdog, and replaced only if it keeps failing while a new large value
//! can be written and read.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use futures_util::future::join3;

use super::super::{Change, Direction, Key, LOST, Mode, Range, Session, Source, StoreName, noise};
use super::connection::Connection;
use super::error::{ReadFailure, read_failure};
use super::session::IndexedDbSession;
use crate::base::body::Value;
use crate::base::browser::spawn;
use crate::base::error::{Error, Result};

/// Ticks for which a doubtful value must fail: one minute.
const PATIENCE: u32 = 12;
/// The size of the value that shows whether large values can be read at all.
const PROBE_BYTES: u32 = 1 << 20;
/// Keys that are tried beyond a read's limit, because the rollback has restored what its transaction had deleted.
const SLACK: u32 = 256;
/// How many failed reads may be repeated in a row when nothing is replaced. Another tab may have been first.
const REPEATS: u32 = 16;

/// What a request for values covers.
#[derive(Debug)]
pub(super) struct Read(pub(super) Source, pub(super) Range, pub(super) Option<u32>, pub(super) Direction);

/// What a connection knows about lost values.
#[derive(Default)]
pub(super) struct Losses {
    /// The places that were replaced, until the runtime takes them for repair.
    pub(super) replaced: RefCell<Vec<(StoreName, Key)>>,
    /// The doubtful places, each with the number of ticks for which it has failed.
    doubtful: RefCell<Vec<(StoreName, Key, u32)>>,
    pub(super) repeats: Cell<u32>,
    /// For the next connection: see [`Connection::repair_file`].
    pub(super) damaged_read: RefCell<Option<Read>>,
}

impl Connection {
    /// Marks the error of a transaction that has met a lost value, so that its work runs again.
    pub(super) fn repeatable(&self, error: Error) -> Error {
        let repeats = self.losses.repeats.get();
        self.losses.repeats.set(repeats.saturating_add(1));
        if repeats < REPEATS { error.marked_to_repeat() } else { error }
    }

    /// Finds and replaces the values that made a read fail.
    pub(super) async fn replace_lost(self: &Rc<Self>, Read(source, range, limit, direction): Read) -> Result<()> {
        let (store, limit) = (source.store(), limit.map(|limit| limit.saturating_add(SLACK)));
        let is_forward = direction == Direction::Forward;
        let session = IndexedDbSession::begin(Rc::clone(self), &[store], Mode::ReadOnly)?;
        let mut keys = session.get_keys(source, &range, limit.filter(|_| is_forward)).await?;
        drop(session);
        if !is_forward {
            keys.reverse();
        }
        for key in keys.into_iter().take(limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX)) {
            self.check(store, key, 0).await?;
        }
        Ok(())
    }

    /// On SQLite, Chromium closes the connection whose read meets a damaged file. It repairs the file only if that
    /// transaction has written nothing, so the next connection repeats the read alone.
    pub(super) async fn repair_file(self: &Rc<Self>, Read(source, range, limit, direction): Read) -> Result<()> {
        let session = IndexedDbSession::begin(Rc::clone(self), &[source.store()], Mode::ReadOnly)?;
        session.get_range(source, &range, limit, direction).await.map(drop)
    }

    /// Reads the doubtful values again. Their transactions keep the watchdog ticking.
    pub(super) fn check_doubtful(self: &Rc<Self>) {
        for (store, key, ticks) in self.losses.doubtful.take() {
            let connection = Rc::clone(self);
            // After a failure of another kind, the next read of the value starts over.
            spawn(async move {
                let is_general = ticks >= PATIENCE && connection.probe().await.is_err();
                _ = connection.check(store, key, if is_general { 0 } else { ticks + 1 }).await;
            });
        }
    }

    /// Writes, reads and deletes a value that gets a file of its own.
    async fn probe(self: &Rc<Self>) -> Result<()> {
        let begin = |mode| IndexedDbSession::begin(Rc::clone(self), &[StoreName::Meta], mode).map(Box::new);
        let key = Key::from("probe");
        // All three are requested at once, so that no other probe comes between them.
        let (writer, reader, cleaner) = (begin(Mode::Relaxed)?, begin(Mode::ReadOnly)?, begin(Mode::Relaxed)?);
        writer.write(Change::Put(StoreName::Meta, key.clone(), noise(PROBE_BYTES)))?;
        cleaner.write(Change::Delete(StoreName::Meta, key.clone()))?;
        let (written, read, deleted) =
            join3(writer.commit(), reader.get(StoreName::Meta, &key), cleaner.commit()).await;
        written.and(read).and(deleted)
    }

    /// Reads one value that has failed for `ticks`, and replaces it if it is lost.
    async fn check(self: &Rc<Self>, store: StoreName, key: Key, ticks: u32) -> Result<()> {
        // Transactions run in the order in which they began, so nobody writes the key between these two.
        let reader = IndexedDbSession::begin(Rc::clone(self), &[store], Mode::ReadOnly)?;
        let writer = Box::new(IndexedDbSession::begin(Rc::clone(self), &[store], Mode::ReadWrite)?);
        let turn = writer.count(store.into(), &Range::between(key.clone(), key.clone()));
        let Err(error) = reader.get(store, &key).await else { return Ok(()) };
        if read_failure(&error).ok_or(error)? == ReadFailure::Doubtful && ticks <= PATIENCE {
            let mut doubtful = self.losses.doubtful.borrow_mut();
            match doubtful.iter_mut().find(|(other, known, _)| *other == store && *known == key) {
                Some((.., longest)) => *longest = ticks.max(*longest),
                None => doubtful.push((store, key, ticks)),
            }
            self.losses.repeats.set(REPEATS);
            return Ok(());
        }
        if turn.await? > 0 {
            writer.write(match store {
                // Any value would pass for a body.
                StoreName::Bodies => Change::Delete(store, key.clone()),
                _ => Change::Put(store, key.clone(), Value::from(LOST)),
            })?;
            writer.commit().await?;
            // Only a key that can be read now is progress.
            IndexedDbSession::begin(Rc::clone(self), &[store], Mode::ReadOnly)?.get(store, &key).await?;
            self.losses.replaced.borrow_mut().push((store, key));
            self.losses.repeats.set(0);
        }
        Ok(())
    }
}
