//! A store that shows a database as its upgrade would leave it, so that no verb or view knows about older formats.
//!
//! A storage transaction that reads missing lookups first derives them from the records, into memory. Nothing is kept for
//! the next one, because other tabs may change the records. All writes are real, also those of lookups.

use std::cell::RefCell;
use std::rc::{Rc, Weak};

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;

use crate::base::{Notifier, Result, Value};
use crate::rules::upgrade::Lookups;
use crate::store::{Change, Direction, Key, Mode, OverlaySession, Range, Session, Source, Store, StoreName};

pub(super) struct StandIn {
    pub(super) stored: Rc<dyn Store>,
    missing: RefCell<Vec<Lookups>>,
}

impl StandIn {
    pub(super) fn new(stored: Rc<dyn Store>, missing: Vec<Lookups>) -> Self {
        Self { stored, missing: RefCell::new(missing) }
    }

    pub(super) fn is_needed(&self) -> bool {
        !self.missing.borrow().is_empty()
    }

    /// The upgrade is committed, so storage transactions go straight to the store from now on.
    pub(super) fn retire(&self) {
        self.missing.take();
    }
}

impl Store for StandIn {
    fn begin<'a>(&'a self, scope: &'a [StoreName], mode: Mode) -> LocalBoxFuture<'a, Result<Box<dyn Session>>> {
        let mut missing = self.missing.borrow().clone();
        missing.retain(|lookups| scope.contains(&lookups.store()));
        if missing.is_empty() {
            return self.stored.begin(scope, mode);
        }
        Box::pin(async move {
            // The records that the lookups are derived from may be outside the scope.
            let overlay = OverlaySession::new(self.stored.begin(&StoreName::ALL, mode).await?);
            let session: Box<dyn Session> = Box::new(StandInSession {
                overlay,
                missing,
                derived: RefCell::default(),
                deriving: RefCell::default(),
            });
            Ok(session)
        })
    }

    fn close(&self) {
        self.stored.close();
    }

    fn let_go(&self) {
        self.stored.let_go();
    }

    fn connections(&self) -> u64 {
        self.stored.connections()
    }

    fn take_lost(&self) -> Vec<(StoreName, Key)> {
        self.stored.take_lost()
    }

    fn has_quota(&self) -> bool {
        self.stored.has_quota()
    }

    fn compact(&self) -> LocalBoxFuture<'_, bool> {
        self.stored.compact()
    }
}

struct StandInSession {
    /// Has the derived lookups, and the writes since.
    overlay: OverlaySession,
    missing: Vec<Lookups>,
    derived: RefCell<Vec<Lookups>>,
    /// The running derivation. Concurrent reads wait for it, instead of each scanning the records.
    deriving: RefCell<Weak<Notifier>>,
}

impl StandInSession {
    /// Runs a read on the store, or on the overlay if its range may have missing lookups.
    fn read<'a, T: 'a>(
        &'a self,
        source: Source,
        range: &Range,
        read: impl FnOnce(&'a dyn Session) -> LocalBoxFuture<'a, Result<T>> + 'a,
    ) -> LocalBoxFuture<'a, Result<T>> {
        let mut needed = self.missing.clone();
        needed.retain(|lookups| {
            source == lookups.store().into() && lookups.ranges().iter().any(|theirs| overlap(range, theirs))
        });
        if needed.is_empty() {
            return read(self.overlay.stored());
        }
        async move {
            for lookups in needed {
                self.derive(lookups).await?;
            }
            read(&self.overlay).await
        }
        .boxed_local()
    }

    async fn derive(&self, lookups: Lookups) -> Result<()> {
        while !self.derived.borrow().contains(&lookups) {
            let running = self.deriving.borrow().upgrade().map(|running| running.listen());
            if let Some(running) = running {
                // The notifier is only ever dropped.
                let _ = running.await;
                continue;
            }
            let running = Rc::<Notifier>::default();
            self.deriving.replace(Rc::downgrade(&running));
            let changes = lookups.derive(self.overlay.stored()).await?;
            // Otherwise a read would ask the store for each gap between two lookups.
            if lookups.fill_their_ranges() {
                for range in lookups.ranges() {
                    self.overlay.write(Change::DeleteRange(lookups.store(), range))?;
                }
            }
            for change in changes {
                self.overlay.write(change)?;
            }
            self.derived.borrow_mut().push(lookups);
        }
        Ok(())
    }
}

fn overlap(one: &Range, other: &Range) -> bool {
    let reaches = |from: &Range, to: &Range| !Range { lower: from.lower.clone(), upper: to.upper.clone() }.is_empty();
    reaches(one, other) && reaches(other, one)
}

impl Session for StandInSession {
    fn get<'a>(&'a self, store: StoreName, key: &Key) -> LocalBoxFuture<'a, Result<Option<Value>>> {
        let own = key.clone();
        self.read(store.into(), &Range::only(key), move |session| session.get(store, &own))
    }

    fn get_range<'a>(
        &'a self,
        source: Source,
        range: &Range,
        limit: Option<u32>,
        direction: Direction,
    ) -> LocalBoxFuture<'a, Result<Vec<Value>>> {
        let own = range.clone();
        self.read(source, range, move |session| session.get_range(source, &own, limit, direction))
    }

    fn get_keys<'a>(
        &'a self,
        source: Source,
        range: &Range,
        limit: Option<u32>,
    ) -> LocalBoxFuture<'a, Result<Vec<Key>>> {
        let own = range.clone();
        self.read(source, range, move |session| session.get_keys(source, &own, limit))
    }

    fn count<'a>(&'a self, source: Source, range: &Range) -> LocalBoxFuture<'a, Result<u64>> {
        let own = range.clone();
        self.read(source, range, move |session| session.count(source, &own))
    }

    fn write(&self, change: Change) -> Result<()> {
        if self.derived.borrow().iter().any(|lookups| lookups.store() == change.store()) {
            self.overlay.write(change.clone())?;
        }
        self.overlay.stored().write(change)
    }

    fn expect_commit(&self) {
        self.overlay.expect_commit();
    }

    fn commit(self: Box<Self>) -> LocalBoxFuture<'static, Result<()>> {
        Box::new(self.overlay).commit()
    }

    fn abort(self: Box<Self>) -> LocalBoxFuture<'static, ()> {
        Box::new(self.overlay).abort()
    }
}
