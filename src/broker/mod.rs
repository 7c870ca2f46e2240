//! The broker: the verbs, each a transaction of its own, and the views.

/// Unpacks the variant of an `Answer` or a `QueryResult` that a call must return. Any other variant becomes an error.
macro_rules! extract {
    ($result:expr, $variant:pat => $value:expr) => {
        match $result {
            $variant => Ok($value),
            _ => Err(crate::runtime::call::unexpected()),
        }
    };
}

mod codec;
pub(crate) mod deliver;
pub(crate) mod deprecated;
mod lifecycle;
mod signals;
pub(crate) mod transmit;
mod verbs;
mod views;

use std::cell::{Cell, RefCell};
use std::fmt;
use std::rc::Rc;

use crate::base::{Error, Result, Value};
use crate::broker::deliver::MAX_INBOUND_CONVERSATIONS;
use crate::context::host::Host;
use crate::features::custom_store::poller::{keep_polling_store, poll_store};
use crate::features::transmitter::keep_transmitting;
use crate::model::{Definitions, QueueOptions, ServiceChange, Tally, Validation};
use crate::runtime::call::{Call, unexpected, with_groups};
use crate::runtime::commit::Cancelled;
use crate::runtime::core::{Core, Listener};
use crate::runtime::transaction::Transaction;
use crate::runtime::wait_for::wait_for;
use crate::verbs::{Answer, FailedFilter, Redrive, Verb};
use crate::work::Purpose;

/// How long a verb waits for a group that another holds, in milliseconds.
pub const LOCK_TIMEOUT: f64 = 5_000.0;

/// A broker: one of any number that share what a database holds.
///
/// A verb's future does nothing before it is polled, and resolves after the commit is complete.
pub struct Broker {
    pub(crate) core: Rc<Core>,
    lock_timeout: f64,
    max_inbound: u64,
    tally: Rc<Tally>,
    closed: Cell<bool>,
    listeners: RefCell<Vec<u64>>,
    /// The routes that it was given.
    routes: RefCell<Vec<u64>>,
}

impl fmt::Debug for Broker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Broker").field("instance_id", &self.core.instance_id).finish_non_exhaustive()
    }
}

impl Broker {
    /// Opens the broker of a database, and gives an empty database what every broker has.
    ///
    /// # Errors
    /// Those of the store; `StorageCorrupt`.
    pub async fn open(host: Host) -> Result<Self> {
        Self::open_with_codec(host, Value::undefined()).await
    }

    /// Another broker over the same connection, definitions and commits.
    #[must_use]
    pub fn another(&self) -> Self {
        Self::on(Rc::clone(&self.core))
    }

    fn on(core: Rc<Core>) -> Self {
        core.brokers.set(core.brokers.get() + 1);
        core.keep_polling();
        keep_polling_store(&core);
        keep_transmitting(&core);
        Self {
            tally: core.new_tally(),
            core,
            lock_timeout: LOCK_TIMEOUT,
            max_inbound: MAX_INBOUND_CONVERSATIONS,
            closed: Cell::new(false),
            listeners: RefCell::default(),
            routes: RefCell::default(),
        }
    }

    /// The same with another time to wait for a group that another holds, in milliseconds.
    #[must_use]
    pub fn with_lock_timeout(mut self, timeout: f64) -> Self {
        self.lock_timeout = timeout;
        self
    }

    /// A UUID that was made with the database.
    pub fn instance_id(&self) -> Rc<str> {
        Rc::clone(&self.core.instance_id)
    }

    /// What bodies of a message type must be; `None`: there is no such type here.
    pub fn validation_of(&self, message_type: &str) -> Option<Validation> {
        self.core.catalog().message_types.get(message_type).map(|known| known.validation)
    }

    /// What bodies `enqueue` takes must be; `None`: there is no such queue here.
    pub fn body_of(&self, queue: &str) -> Option<Validation> {
        self.core.catalog().queues.get(queue).map(|known| known.body)
    }

    /// Hears what the commits of this context touch, until the broker is closed. `BrowserBroker::on_change` covers other tabs too.
    pub fn listen(&self, listener: Listener) {
        self.listeners.borrow_mut().push(self.core.listen(listener));
    }

    /// Adds definitions. What is there already must say the same.
    ///
    /// # Errors
    /// `InvalidArgument`, `DefinitionConflict`, `QueueNotFound`, `ContractNotFound`, `MessageTypeNotFound`.
    pub async fn define(&self, definitions: Definitions) -> Result<()> {
        self.call(Call::Verb(Verb::Define(definitions)), None).await.map(drop)
    }

    /// `ALTER QUEUE`: sets the options that are given.
    ///
    /// # Errors
    /// `QueueNotFound`.
    pub async fn alter_queue(&self, name: &str, options: QueueOptions) -> Result<()> {
        self.call(Call::Verb(Verb::AlterQueue(name.into(), options)), None).await.map(drop)
    }

    /// `DROP QUEUE`, and its own service with it.
    ///
    /// # Errors
    /// `QueueNotFound`; `InUse` while another service is on it or an endpoint is left; `InvalidArgument` for "error".
    pub async fn drop_queue(&self, name: &str) -> Result<()> {
        self.call(Call::Verb(Verb::DropQueue(name.into())), None).await.map(drop)
    }

    /// `ALTER SERVICE`: other contracts, another queue. All that the service has goes with it.
    ///
    /// # Errors
    /// `ServiceNotFound`, `QueueNotFound`, `ContractNotFound`, `InvalidArgument` for a queue's own service.
    pub async fn alter_service(&self, name: &str, change: ServiceChange) -> Result<()> {
        self.call(Call::Verb(Verb::AlterService(name.into(), change)), None).await.map(drop)
    }

    /// `DROP SERVICE`: its endpoints and their rows go, and their far sides get an Error.
    ///
    /// # Errors
    /// `ServiceNotFound`, `GroupLocked`; `InUse` while a priority rule names it; `InvalidArgument` for a queue's own service.
    pub async fn drop_service(&self, name: &str) -> Result<()> {
        self.call(Call::Verb(Verb::DropService(name.into())), None).await.map(drop)
    }

    /// Deletes what was archived before a time. Gives how many rows.
    ///
    /// # Errors
    /// Those of the store.
    pub async fn purge_archive(&self, before: f64) -> Result<u64> {
        extract!(self.call(Call::Verb(Verb::PurgeArchive(before)), None).await?, Answer::Count(rows) => rows)
    }

    /// Moves messages of the error queue back to where they failed, ahead of the others there. What was dropped or ENDed since keeps its messages in
    /// the error queue. Gives how many were moved.
    ///
    /// # Errors
    /// `InvalidArgument`; those of the store.
    pub async fn return_to_source(&self, filter: &FailedFilter) -> Result<u64> {
        self.redrive(filter, false).await
    }

    /// Deletes messages of the error queue. Gives how many.
    ///
    /// # Errors
    /// `InvalidArgument`; those of the store.
    pub async fn discard_failed(&self, filter: &FailedFilter) -> Result<u64> {
        self.redrive(filter, true).await
    }

    pub(crate) async fn redrive(&self, filter: &FailedFilter, discard: bool) -> Result<u64> {
        let limit = filter.limit();
        let (mut count, mut from) = (0, None);
        loop {
            let page = Redrive { filter: filter.clone(), discard, from, limit: limit - count };
            let Answer::Redriven(page) = self.call(Call::Verb(Verb::Redrive(page)), None).await? else {
                return Err(unexpected());
            };
            count += page.count;
            if page.next.is_none() {
                return Ok(count);
            }
            from = page.next;
        }
    }

    /// Does what is due by now, and gives how many messages came of it. The same happens by itself while a broker is open.
    ///
    /// # Errors
    /// Those of the store; `StorageCorrupt` and `QuotaExceeded` after everything else that is due has been done.
    pub async fn poll(&self) -> Result<u64> {
        let now = self.core.host.clock.now();
        let mut moved = 0;
        loop {
            self.check_open()?;
            let polled = self.core.poll().await?;
            moved += polled.moved;
            if let Some(problem) = polled.problem {
                return Err(problem);
            }
            if !self.core.is_still_due(polled.next, now) {
                break;
            }
        }
        let round = poll_store(&self.core, true).await;
        moved += round.moved + self.transmit_due().await;
        round.problem.map_or(Ok(moved), Err)
    }

    /// Begins a transaction: what is done in it is committed together, or not at all.
    ///
    /// # Errors
    /// `Closed`.
    pub fn begin(&self) -> Result<Rc<Transaction>> {
        self.check_open()?;
        let transaction = Rc::new(Transaction::new(Rc::clone(&self.core), self.lock_timeout, Rc::clone(&self.tally)));
        self.core.add(&transaction);
        Ok(transaction)
    }

    /// Rolls open transactions back, lets running commits finish and stops listening. Idempotent.
    pub async fn close(&self) {
        if !self.closed.replace(true) {
            self.core.brokers.set(self.core.brokers.get().saturating_sub(1));
            self.core.poller.wake.notify();
        }
        self.remove_routes();
        if !self.core.is_open() {
            self.core.stored.close();
            self.core.locks.takeovers.clear();
        }
        for number in self.listeners.take() {
            self.core.forget(number);
        }
        let transactions = self.core.transactions();
        transactions
            .iter()
            .filter(|transaction| transaction.is_of(&self.tally))
            .for_each(|transaction| transaction.close());
        // Verbs that wait for a group find the broker closed.
        self.core.locks.wake();
        self.core.wake.notify_all();
        self.core.idle().await;
        if !self.core.is_open() {
            self.core.stored.calls.ended(&self.core.host).await;
        }
        self.core.leases_given_back().await;
    }

    /// Whether [`Broker::close`] was called.
    pub fn is_closed(&self) -> bool {
        self.closed.get() || self.core.closed.get()
    }

    fn check_open(&self) -> Result<()> {
        if self.is_closed() { Err(Error::closed()) } else { Ok(()) }
    }

    /// A verb, as a transaction of its own.
    pub(crate) async fn call(&self, call: Call, cancelled: Option<Cancelled>) -> Result<Answer> {
        self.check_open()?;
        let verb = Rc::new(call.verb(&self.core).await?);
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
        let answer = match verb.wait() {
            Some(wait) => wait_for(&self.core, call, &wait, cancelled.as_ref(), attempt).await,
            None => attempt().await,
        };
        drop(locking);
        self.core.leases_given_back().await;
        answer
    }
}
