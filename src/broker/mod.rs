//! [`Broker`]: opening and closing, verbs, views, and the events that its host reports.
//!
//! A verb goes through [`Execute`] and a view through [`Query`]. The other calls take several of those.

mod backoffs;
mod codec;
pub(crate) mod delayed;
mod lifecycle;
mod outcomes;
mod pending;
mod signals;

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::fmt;
use std::rc::Rc;

use futures_util::future::LocalBoxFuture;

use crate::base::{Error, Result};
use crate::model::{Tally, Validation};
use crate::rules::definitions::define::Define;
use crate::runtime::batch::Cancelled;
use crate::runtime::call::{Execute, with_groups};
use crate::runtime::core::{Core, Listener};
use crate::runtime::staged::Staged;
use crate::runtime::transaction::Transaction;
use crate::runtime::view::{Extent, Query, Seen, View, Viewpoint};
use crate::runtime::wait_for::wait_for;
use crate::verbs::redrive::SizeLimit;
use crate::verbs::{FailedFilter, Redrive};
use crate::work::{Purpose, Verb};

/// How long a verb waits by default for a locked conversation group, in milliseconds.
pub const LOCK_TIMEOUT: f64 = 5_000.0;

/// A handle to a broker's database. Any number of them can be open on the same database.
///
/// Each verb is a transaction of its own. Its future does nothing until it is polled, and resolves after the commit is
/// complete. Once the broker is closed, verbs and views fail with `Closed`.
pub struct Broker {
    pub(crate) core: Rc<Core>,
    lock_timeout: f64,
    /// In place of the default limit on conversations that remote brokers begin.
    pub(crate) max_inbound: Option<u64>,
    pub(crate) size_limit: SizeLimit,
    pub(crate) staged: Rc<Staged>,
    pub(crate) tally: Rc<Tally>,
    closed: Cell<bool>,
    listeners: RefCell<Vec<u64>>,
}

impl fmt::Debug for Broker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Broker").field("instance_id", &self.core.instance_id).finish_non_exhaustive()
    }
}

impl Broker {
    /// Another broker that shares this one's connection, cached definitions and group commits.
    #[must_use]
    pub fn another(&self) -> Self {
        Self::on(Rc::clone(&self.core))
    }

    fn on(core: Rc<Core>) -> Self {
        core.brokers.set(core.brokers.get() + 1);
        core.keep_polling();
        for tasks in core.background() {
            tasks.start(&core);
        }
        Self {
            tally: core.new_tally(),
            core,
            lock_timeout: LOCK_TIMEOUT,
            max_inbound: None,
            size_limit: SizeLimit::default(),
            staged: Rc::default(),
            closed: Cell::new(false),
            listeners: RefCell::default(),
        }
    }

    /// Sets how long verbs wait for a locked conversation group, in milliseconds.
    #[must_use]
    pub fn with_lock_timeout(mut self, timeout: f64) -> Self {
        self.lock_timeout = timeout;
        self
    }

    /// The UUID that the database got when it was created.
    pub fn instance_id(&self) -> Rc<str> {
        Rc::clone(&self.core.instance_id)
    }

    /// The validation of a message type. `None`: this context does not know the type.
    pub fn validation_of(&self, message_type: &str) -> Option<Validation> {
        self.core.catalog().message_types.get(message_type).map(|known| known.validation)
    }

    /// The validation of bodies that are enqueued to a queue. `None`: this context does not know the queue.
    pub fn body_of(&self, queue: &str) -> Option<Validation> {
        self.core.catalog().queues.get(queue).map(|known| known.body)
    }

    /// Calls `listener` with the notifications of this context's commits, until the broker is closed.
    pub fn listen(&self, listener: Listener) {
        self.listeners.borrow_mut().push(self.core.listen(listener));
    }

    /// Deletes messages from the error queue, and those that handlers have left on hold. Returns how many.
    ///
    /// # Errors
    /// `InvalidArgument`; storage errors.
    pub async fn discard_failed(&self, filter: &FailedFilter) -> Result<u64> {
        self.redrive(filter, None, None, true).await
    }

    pub(crate) async fn redrive(
        &self,
        filter: &FailedFilter,
        key: Option<Rc<str>>,
        ids: Option<Rc<Vec<Rc<str>>>>,
        discard: bool,
    ) -> Result<u64> {
        let limit = filter.limit();
        let (mut count, mut from) = (0, None);
        loop {
            let (filter, key, size_limit) = (filter.clone(), key.clone(), self.size_limit.clone());
            let page = Redrive { filter, key, ids: ids.clone(), discard, from, limit: limit - count, size_limit };
            let page = self.call(page).await?;
            count += page.count;
            if page.next.is_none() {
                return Ok(count);
            }
            from = page.next;
        }
    }

    /// Processes everything that is due now, and returns how many messages that produced or transmitted. An open broker
    /// also does this automatically.
    ///
    /// # Errors
    /// Storage errors. `StorageCorrupt` and `QuotaExceeded` are reported after the other due work is done.
    pub async fn poll(&self) -> Result<u64> {
        self.staged.catch_up().await;
        let (mut moved, problem) = self.poll_due().await?;
        if let Some(problem) = problem {
            return Err(problem);
        }
        let mut problem = None;
        for tasks in self.core.background() {
            let (more, failure) = tasks.poll(&self.core).await;
            moved += more;
            problem = problem.or(failure);
        }
        problem.map_or(Ok(moved), Err)
    }

    /// Processes what is due in this database. Returns how many messages that produced, and what stopped it early.
    pub(crate) async fn poll_due(&self) -> Result<(u64, Option<Error>)> {
        let now = self.core.host.clock.now();
        let mut moved = 0;
        loop {
            self.check_open()?;
            let polled = self.core.poll().await?;
            moved += polled.moved;
            if polled.problem.is_some() || !self.core.is_still_due(polled.next, now) {
                return Ok((moved, polled.problem));
            }
        }
    }

    /// Begins a transaction: its verbs are committed together or not at all.
    pub fn begin(&self) -> Result<Rc<Transaction>> {
        self.check_open()?;
        let (tally, staged) = (Rc::clone(&self.tally), Rc::clone(&self.staged));
        let transaction = Rc::new(Transaction::new(Rc::clone(&self.core), self.lock_timeout, tally, staged));
        self.core.add(&transaction);
        Ok(transaction)
    }

    /// Rolls back open transactions, waits for running commits, and removes listeners and routes. Idempotent.
    ///
    /// Like verbs and commits, it resolves only after the leases are released, so an immediate reload leaves none behind.
    pub async fn close(&self) {
        self.core.end_lookaheads();
        self.staged.finish().await;
        if !self.closed.replace(true) {
            self.staged.close();
            self.core.brokers.set(self.core.brokers.get().saturating_sub(1));
            self.core.poller.wake.notify();
        }
        if let Some(router) = self.core.router.get() {
            router.remove_routes_of(&self.core, &self.tally);
        }
        if !self.core.is_open() {
            for tasks in self.core.background() {
                tasks.stop();
            }
            self.core.unrouted.closing.notify();
            self.core.locks.takeovers.clear();
        }
        for number in self.listeners.take() {
            self.core.forget(number);
        }
        let transactions = self.core.transactions();
        for transaction in transactions.iter().filter(|transaction| transaction.is_of(&self.tally)) {
            transaction.close();
        }
        // Wakes waiting verbs, which then find the broker closed.
        self.core.locks.wake();
        self.core.wake.notify_all();
        self.core.idle().await;
        if !self.core.is_open()
            && let Some(backend) = self.core.delayed_backend.get()
        {
            backend.finish(&self.core).await;
        }
        self.core.leases_given_back().await;
    }

    /// Whether [`Broker::close`] was called or the connection is gone.
    pub fn is_closed(&self) -> bool {
        self.closed.get() || self.core.closed.get()
    }

    /// Runs a verb as a transaction of its own. It holds the groups that it needs only until it has committed.
    /// It does not wait for staged messages.
    pub(crate) async fn commit(&self, verb: Rc<dyn Verb>, cancelled: Option<Cancelled>) -> Result<Box<dyn Any>> {
        let locking = self.core.locking();
        let call = locking.call;
        let attempt = async || {
            with_groups(&self.core, self.lock_timeout, call, Vec::new(), async || {
                self.check_open()?;
                let tally = Some(Rc::clone(&self.tally));
                self.core.commit(Rc::clone(&verb), Purpose::Commit, call, cancelled.clone(), tally).await
            })
            .await
        };
        let ran = match verb.wait() {
            Some(wait) => wait_for(&self.core, call, &wait, cancelled.as_ref(), None, attempt).await,
            None => attempt().await,
        };
        drop(locking);
        self.core.leases_given_back().await;
        Ok(ran?.output)
    }
}

impl Execute for Broker {
    fn core(&self) -> &Rc<Core> {
        &self.core
    }

    fn execute(&self, verb: Rc<dyn Verb>, cancelled: Option<Cancelled>) -> LocalBoxFuture<'_, Result<Box<dyn Any>>> {
        Box::pin(async move {
            self.check_open()?;
            verb.check(self.core.host.clock.now())?;
            self.core.end_lookaheads();
            // Staged messages may need the definitions.
            if verb.downcast::<Define>().is_none() {
                self.staged.before(&*verb).await?;
            }
            self.commit(verb, cancelled).await
        })
    }

    fn check_open(&self) -> Result<()> {
        if self.is_closed() { Err(Error::closed()) } else { Ok(()) }
    }
}

impl Query for Broker {
    /// Repeats the view if a suspension has interrupted it.
    fn query<'a>(
        &'a self,
        view: Box<dyn View>,
        position: Option<&'a [f64]>,
        extent: Extent,
    ) -> LocalBoxFuture<'a, Result<Seen>> {
        Box::pin(async move {
            self.check_open()?;
            view.check(self.core.host.clock.now())?;
            self.core.settle_lookaheads().await;
            self.staged.catch_up().await;
            let from = Viewpoint { tally: Some(&self.tally), position, extent, ..Viewpoint::committed(&self.core) };
            loop {
                let closings = self.core.gate.closings();
                match view.query_erased(from).await {
                    Err(error) if self.core.was_cut_off(&error, closings) => {}
                    output => return Ok(Seen { output: output?, verbs: None }),
                }
            }
        })
    }
}
