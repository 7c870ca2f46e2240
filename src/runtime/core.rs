//! [`Core`]: opens a database, and holds what its brokers share in one context.

use std::cell::{Cell, OnceCell, RefCell};
use std::ops::Deref;
use std::rc::{Rc, Weak};

use futures_util::future::join;

use crate::base::{CollectVec, Error, ErrorCode, Instant, Notifier, Result, Value};
use crate::context::Context;
use crate::context::gate::{Gate, gated};
use crate::context::host::Host;
use crate::context::locks::Sharing;
use crate::model::{CONVERSATIONS, Counts, Critical, Loss, Notification, Number, Numbers, Resumed, Tally, Thrown};
use crate::rules::definitions::load;
use crate::runtime::commit::GroupCommit;
use crate::runtime::leaving::Leaving;
use crate::runtime::lookahead::Lookaheads;
use crate::runtime::poller::{Poller, first_due};
use crate::runtime::ports::{DelayedBackend, Router};
use crate::runtime::reserve::Reserve;
use crate::runtime::right_of_way::Ways;
use crate::runtime::staged::Sources;
use crate::runtime::transaction::Transaction;
use crate::runtime::unrouted::Unrouted;
use crate::runtime::upgrade::Upgrade;
use crate::runtime::wait_for::QueueNotifier;
use crate::store::{Key, Mode, StoreName, Tx, transact};

/// Receives every notification.
pub type Listener = Rc<dyn Fn(&Notification)>;

/// Follows the notifications of all contexts. Those of others have only the fields that wake something.
pub(crate) trait Observer {
    fn notified(&self, notification: &Notification);
}

/// Called once when the database is gone. `true`: it may have been deleted during a suspension. `false`: the browser
/// evicted it.
pub(crate) type OnLost = Rc<dyn Fn(bool)>;

/// A [`Context`] with the state of its running tasks. All brokers of one database in one tab or worker share it.
pub(crate) struct Core {
    context: Context,
    /// The id of the database's codec and a sample of its output; undefined without one.
    pub(crate) codec: Value,
    /// Whether the heartbeat task runs.
    pub(crate) has_heartbeat: Cell<bool>,
    /// Cancels the timer of the next heartbeat when the core is dropped.
    pub(crate) next_heartbeat: Cell<Option<futures_channel::oneshot::Sender<()>>>,
    pub(crate) wake: QueueNotifier,
    /// For how many milliseconds live values have been read since one of them found the broker idle.
    pub(super) watched_for: Cell<f64>,
    pub(crate) commits: GroupCommit,
    /// The running claim of conversation numbers. Other calls wait for it, because a claim is a commit.
    claim: RefCell<Weak<Notifier>>,
    pub(super) leaving: Leaving,
    pub(super) ways: Ways,
    pub(super) lookaheads: Lookaheads,
    /// Counts the views and the calls on transactions.
    pub(crate) reads: Cell<u64>,
    pub(super) reserve: Reserve,
    pub(super) upgrade: Upgrade,
    pub(crate) poller: Poller,
    pub(crate) unrouted: Unrouted,
    pub(crate) sources: Sources,
    pub(crate) delayed_backend: OnceCell<Rc<dyn DelayedBackend>>,
    pub(crate) router: OnceCell<Rc<dyn Router>>,
    /// The roles whose leaders have not answered a ping, with the time of the first unanswered one.
    pub(crate) silent: RefCell<Vec<(Rc<str>, Instant)>>,
    /// How many brokers are open.
    pub(crate) brokers: Cell<u32>,
    pub(crate) closed: Cell<bool>,
    transactions: RefCell<Vec<Weak<Transaction>>>,
    /// One for each open broker.
    pub(crate) tallies: RefCell<Vec<Weak<Tally>>>,
    /// The last connection known to lead to this database, and the gate's closings at that time.
    connection: Cell<(u64, u64)>,
    on_lost: RefCell<Option<OnLost>>,
    listeners: RefCell<Vec<(u64, Listener)>>,
    observers: RefCell<Vec<Weak<dyn Observer>>>,
}

impl Deref for Core {
    type Target = Context;

    fn deref(&self) -> &Context {
        &self.context
    }
}

impl Core {
    /// Opens the database, writes its birth record if it has none, and reads the definitions. The cost does not depend
    /// on the number of rows, except once for an upgrade. Also returns the earliest due time.
    pub(crate) async fn open(host: Host, codec: Value) -> Result<(Rc<Self>, Option<Instant>)> {
        let gate = Rc::<Gate>::default();
        let host = gated(host, &gate);
        let scope = [StoreName::Meta, StoreName::Definitions, StoreName::Queues, StoreName::Due, StoreName::Delayed];
        let ids = Rc::clone(&host.ids);
        let sources = Sources::default();
        let ((instance_id, birth, catalog, is_new), (due, stamp)) =
            transact(&*host.store, &scope, Mode::ReadWrite, async |tx| {
                let (birth, read) = join(load::birth(tx, &*ids, &codec), sources.read(tx)).await;
                Ok::<_, Error>((read.and(birth)?, first_due(tx, &*host.clock).await?))
            })
            .await?;
        sources.is_new.set(is_new && !matches!(host.sharing, Sharing::Alone));
        let (host, upgrade) = Upgrade::around(host, &birth);
        let core = Self {
            context: Context::new(host, gate, instance_id, catalog),
            codec: birth.item(2),
            has_heartbeat: Cell::new(false),
            next_heartbeat: Cell::new(None),
            wake: QueueNotifier::default(),
            watched_for: Cell::new(0.0),
            commits: GroupCommit::default(),
            claim: RefCell::default(),
            leaving: Leaving::default(),
            ways: Ways::default(),
            lookaheads: Lookaheads::default(),
            reads: Cell::new(0),
            reserve: Reserve::default(),
            upgrade,
            poller: Poller::default(),
            unrouted: Unrouted::default(),
            sources,
            delayed_backend: OnceCell::new(),
            router: OnceCell::new(),
            silent: RefCell::default(),
            brokers: Cell::new(0),
            closed: Cell::new(false),
            transactions: RefCell::default(),
            tallies: RefCell::default(),
            connection: Cell::new((1, 0)),
            on_lost: RefCell::default(),
            listeners: RefCell::default(),
            observers: RefCell::default(),
        };
        core.upgrade_records().await?;
        core.stamp_ages.note(stamp, &*core.host.clock);
        core.poller.observe(core.host.clock.now());
        Ok((Rc::new(core), due))
    }

    /// Starts the background work of an opened database. `due` is the time that [`Core::open`] returned.
    pub(crate) fn start(self: &Rc<Self>, due: Option<Instant>) {
        if let Sharing::Locks(locks) = &self.host.sharing {
            let core = Rc::downgrade(self);
            locks.on_lost(Rc::new(move |group| _ = core.upgrade().map(|core| core.lost(group, None))));
        }
        crate::runtime::sweeper::resume(self);
        self.start_reserve();
        if let Some(at) = due {
            self.poll_by(at);
        }
    }

    /// After a reconnection, checks that the database is still the one that was opened. The browser may have evicted it.
    pub(crate) async fn check_database(&self, tx: &Tx) -> Result<()> {
        let (connection, closings) = (self.host.store.connections(), self.gate.closings());
        let (known, known_closings) = self.connection.get();
        if connection == known {
            return Ok(());
        }
        let birth = tx.get(StoreName::Meta, &Key::from("birth")).await?;
        if birth.and_then(|birth| birth.item(1).text()).as_deref() == Some(&*self.instance_id) {
            self.connection.set((connection, closings));
            return Ok(());
        }
        self.closed.set(true);
        let on_lost = self.on_lost.take();
        // A suspended page has no connection, so it gets no event when another context deletes the database.
        let was_deleted = known_closings != closings;
        if let Some(lost) = on_lost {
            lost(was_deleted);
        }
        if was_deleted {
            return Err(Error::closed());
        }
        let text = "The browser has thrown the database away: what was stored in it is gone. Open the broker again to begin with an empty one.";
        Err(Error::new(ErrorCode::StorageLost, text).with("outcome", "nothing was done"))
    }

    pub(crate) fn on_lost(&self, lost: OnLost) {
        self.on_lost.replace(Some(lost));
    }

    /// Whether a broker is open and the page is not suspended.
    pub(crate) fn is_open(&self) -> bool {
        self.brokers.get() > 0 && !self.closed.get() && !self.gate.is_closed()
    }

    /// An unused conversation number. Claims a new block in a storage transaction of its own when needed.
    pub(crate) async fn conversation_number(self: &Rc<Self>) -> Result<u64> {
        let mut repaired = None;
        loop {
            if let Some(number) = self.next_number() {
                return Ok(number);
            }
            let running = self.claim.borrow().upgrade().map(|claim| claim.listen());
            if let Some(running) = running {
                // The notifier is only ever dropped.
                let _ = running.await;
                continue;
            }
            let running = Rc::<Notifier>::default();
            self.claim.replace(Rc::downgrade(&running));
            let claim = self.transact(&[StoreName::Meta], Mode::ReadWrite, async |tx| {
                claim(tx, Number::Conversation, CONVERSATIONS).await
            });
            let claimed = match claim.await {
                Err(error) if self.repair(&error, &mut repaired).await? => continue,
                claimed => claimed?,
            };
            // A commit may have claimed a block meanwhile: one of the two goes unused.
            self.conversations.set((claimed, claimed + CONVERSATIONS));
        }
    }

    pub(crate) fn add(&self, transaction: &Rc<Transaction>) {
        let mut transactions = self.transactions.borrow_mut();
        transactions.retain(|transaction| transaction.strong_count() > 0);
        transactions.push(Rc::downgrade(transaction));
    }

    /// The transactions of all brokers that have not been dropped.
    pub(crate) fn transactions(&self) -> Vec<Rc<Transaction>> {
        self.transactions.borrow().iter().filter_map(Weak::upgrade).collect_vec()
    }

    /// Rolls back the matching transactions, which can no longer commit.
    pub(crate) fn lose(&self, loss: Loss, is_meant: impl Fn(&Transaction) -> bool) {
        let lost = self.transactions();
        for transaction in lost.iter().filter(|transaction| is_meant(transaction)) {
            transaction.lose(loss);
        }
    }

    pub(crate) fn listen(&self, listener: Listener) -> u64 {
        let number = self.unique();
        self.listeners.borrow_mut().push((number, listener));
        number
    }

    pub(crate) fn forget(&self, number: u64) {
        self.listeners.borrow_mut().retain(|(other, _)| *other != number);
    }

    pub(crate) fn observe(&self, observer: Weak<dyn Observer>) {
        self.observers.borrow_mut().push(observer);
    }

    pub(crate) fn tell_observers(&self, notification: &Notification) {
        // The commit can't know that this context lists a message as failed.
        if self.skips.note(notification) && !notification.failures {
            let (queues, subjects) = (notification.queues.clone(), notification.subjects.clone());
            self.publish_locally(&Notification { queues, subjects, failures: true, ..Notification::default() });
        }
        if notification.cancelled {
            for transaction in self.transactions() {
                transaction.on_cancel();
            }
        }
        self.observers.borrow_mut().retain(|observer| observer.strong_count() > 0);
        let observers = self.observers.borrow().clone();
        for observer in observers.iter().filter_map(Weak::upgrade) {
            observer.notified(notification);
        }
    }

    /// Ends back-offs in all contexts. A worker may get no `online` event of its own.
    pub(crate) fn announce_resumed(&self, resumed: Resumed) {
        let notification = Notification { resumed: Some(resumed), ..Notification::default() };
        (self.host.wake)(&notification);
        self.tell_observers(&notification);
    }

    /// Delivers a notification to this context's waiting readers and listeners.
    pub(crate) fn publish_locally(&self, notification: &Notification) {
        self.wake.notify(&notification.queues, notification.subjects.names());
        self.tell_observers(notification);
        // A copy: a listener may open or close brokers.
        let listeners = self.listeners.borrow().clone();
        for (_, listener) in &listeners {
            listener(notification);
        }
    }

    /// Reports a critical error, one that no message caused, to the brokers of all contexts.
    pub(crate) fn warn(self: &Rc<Self>, source: &str, error: Thrown) {
        let critical = vec![Critical { source: source.into(), error }];
        self.announce(&Notification { critical, ..Notification::default() });
    }

    /// Publishes a notification to all contexts, and wakes the local tasks that it concerns.
    pub(crate) fn announce(self: &Rc<Self>, notification: &Notification) {
        if !notification.is_empty() {
            (self.host.wake)(notification);
            self.publish_locally(notification);
            self.wake_tasks(notification);
        }
    }

    pub(crate) fn wake_tasks(self: &Rc<Self>, notification: &Notification) {
        if let Some(at) = notification.due {
            self.poll_by(at);
        }
        if notification.hop
            && let Some(backend) = self.delayed_backend.get()
        {
            backend.wake(false);
        }
        if notification.outgoing {
            self.transmit_by();
        }
    }

    /// Registers the tally of a new broker.
    pub(crate) fn new_tally(&self) -> Rc<Tally> {
        let tally = Rc::new(Tally::default());
        let mut tallies = self.tallies.borrow_mut();
        tallies.retain(|tally| tally.strong_count() > 0);
        tallies.push(Rc::downgrade(&tally));
        tally
    }

    /// Adds to the calling broker's tally. Background work (`None`) counts for every broker of this context.
    pub(crate) fn count(&self, whose: Option<&Rc<Tally>>, counts: &Counts) {
        match whose {
            Some(tally) => tally.add(counts),
            None => {
                for tally in self.tallies.borrow().iter().filter_map(Weak::upgrade) {
                    tally.add(counts);
                }
            }
        }
    }
}

async fn claim(tx: &Tx, number: Number, count: u64) -> Result<u64> {
    let mut numbers = Numbers::read(tx.get(StoreName::Meta, &Numbers::key()).await?.as_ref())?;
    let first = numbers.claim(number, count);
    tx.put(StoreName::Meta, Numbers::key(), numbers.record());
    Ok(first)
}
