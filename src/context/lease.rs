//! Leases: records in `meta` that say which context holds a group or a leader role, and until when.
//!
//! With Web Locks, only a long holding has a lease, as its heartbeat. Without them (plain http), the lease is the lock.
//! It is taken in a storage transaction of its own with relaxed durability, and deleted by the commit or by another
//! such transaction. A dead tab's lease expires. Leases are advisory: the checks in `rules::consume` protect messages.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use num_traits::ToPrimitive;

use crate::base::{BLUR, Instant, Notifier, Result, Value};
use crate::context::host::Host;
use crate::context::locks::Sharing;
use crate::model::{Fields, Notification, Read, record};
use crate::store::{Bound, Key, Mode, Range, StoreName, Tx, transact};

/// How long a lease lasts after a heartbeat, in milliseconds.
pub(crate) const LIFE: f64 = 150_000.0;
/// The holding number of every leader role.
pub(crate) const LEADER: u64 = 0;
/// The life of a role's lease where it is the lock, in milliseconds. It is short because a page that is reloaded leaves
/// its lease behind, and two holders of a role only repeat each other's work.
pub(crate) const LEADER_LIFE: f64 = 15_000.0;
/// The most leases that one heartbeat checks for those of dead contexts.
const MANY: usize = 64;
/// How often a waiter polls a lease, in milliseconds. No notification comes for a short holding or a dead holder.
const POLL: f64 = 500.0;

/// A group that this context holds, and the number of that holding.
pub(crate) type Holding = (Rc<str>, u64);

/// The leases of one context.
pub(crate) struct Leases {
    host: Host,
    /// This context's id.
    context: Rc<str>,
    /// Where the scan for dead contexts' leases continues. `None`: at the start.
    looked: RefCell<Option<Key>>,
    /// How many storage transactions of `give_back` have begun and ended. `waiting` is notified at each end.
    leaving: Cell<u64>,
    left: Cell<u64>,
    waiting: Notifier,
}

#[derive(Debug, PartialEq)]
struct Lease {
    context: Rc<str>,
    number: u64,
    until: Instant,
}

impl Lease {
    fn read(record: &Value) -> Read<Self> {
        let mut fields = Fields::open(record)?;
        Ok(Self { context: fields.text()?, number: fields.number()?, until: fields.float()? })
    }

    fn record(&self) -> Value {
        Value::list(vec![
            Value::from(1u32),
            Value::from(&*self.context),
            record::value(self.number),
            Value::from(self.until),
        ])
    }

    fn is(&self, context: &str, number: u64) -> bool {
        *self.context == *context && self.number == number
    }

    /// Whether the holder may merely be late, like a suspended page that resumes and sends a heartbeat.
    fn may_come_back(&self, now: Instant) -> bool {
        self.until + LIFE > now && self.until <= now + LIFE + BLUR
    }

    /// A lease that ends more than `LIFE` from now predates a clock that was set back, and counts as expired.
    fn is_alive(&self, now: Instant) -> bool {
        self.until > now && self.until <= now + LIFE + BLUR
    }
}

pub(crate) fn key(group: &str) -> Key {
    Key::list(["lease".into(), group.into()])
}

/// The lease of a group. An unreadable one counts as absent.
async fn find(tx: &Tx, group: &str) -> Result<Option<Lease>> {
    Ok(tx.get(StoreName::Meta, &key(group)).await?.and_then(|record| Lease::read(&record).ok()))
}

impl Leases {
    pub(crate) fn new(host: &Host, context: Rc<str>) -> Self {
        let (looked, leaving, left, waiting) = Default::default();
        Self { host: host.clone(), context, looked, leaving, left, waiting }
    }

    pub(crate) fn now(&self) -> Instant {
        self.host.pulse.clock.now()
    }

    /// Resolves after so many milliseconds of real time.
    pub(crate) fn sleep(&self, ms: f64) -> LocalBoxFuture<'static, ()> {
        self.host.pulse.timer.sleep(ms)
    }

    fn lease(&self, number: u64) -> Lease {
        let life = if number == LEADER && self.is_lock() { LEADER_LIFE } else { LIFE };
        Lease { context: Rc::clone(&self.context), number, until: self.now() + life }
    }

    /// Whether leases are the locks, because there are no Web Locks.
    pub(crate) fn is_lock(&self) -> bool {
        matches!(self.host.sharing, Sharing::Leases)
    }

    fn is_others(&self, lease: &Lease) -> bool {
        // A role's lease may have a shorter life than `is_alive` allows for.
        lease.context != self.context
            && lease.is_alive(self.now())
            && lease.until <= self.lease(lease.number).until + BLUR
    }

    async fn change<T>(&self, work: impl AsyncFnOnce(&Tx) -> Result<T>) -> Result<T> {
        transact(&*self.host.store, &[StoreName::Meta], Mode::Relaxed, work).await
    }

    /// Takes the lease unless another context has a live one. In that case, returns when that one expires.
    pub(crate) async fn take(&self, group: &str, number: u64) -> Result<Option<Instant>> {
        self.acquire(group, number, false).await
    }

    async fn acquire(&self, group: &str, number: u64, by_force: bool) -> Result<Option<Instant>> {
        self.change(async |tx| {
            let until = find(tx, group).await?.filter(|lease| self.is_others(lease)).map(|lease| lease.until);
            if by_force || until.is_none() {
                tx.put(StoreName::Meta, key(group), self.lease(number).record());
            }
            Ok(until)
        })
        .await
    }

    /// Whether no other context holds any of the groups. They stay free to the end of `tx`, since taking a lease has to wait for it.
    pub(crate) async fn are_free(&self, tx: &Tx, groups: &[Rc<str>]) -> Result<bool> {
        for group in groups {
            match tx.get(StoreName::Meta, &key(group)).await?.map(|record| Lease::read(&record)) {
                Some(Ok(lease)) if self.is_others(&lease) => return Ok(false),
                Some(Ok(lease)) if lease.context == self.context => {}
                // If its holder comes back, the commit must find it gone.
                Some(_) => tx.delete(StoreName::Meta, key(group)),
                None => {}
            }
        }
        Ok(true)
    }

    /// Takes a role's lease even if it is live. If that fails, the old lease soon expires.
    pub(crate) async fn seize(&self, role: &str) {
        _ = self.acquire(role, LEADER, true).await;
    }

    /// Resolves when no other context holds the group any more, as far as its lease says.
    pub(crate) async fn wait(&self, group: &str) {
        loop {
            self.sleep(POLL).await;
            let store = &*self.host.store;
            let lease = transact(store, &[StoreName::Meta], Mode::ReadOnly, async |tx| find(tx, group).await).await;
            // A storage error ends the wait too. The caller meets it again in its own storage transaction.
            if !lease.is_ok_and(|lease| lease.is_some_and(|lease| self.is_others(&lease))) {
                return;
            }
        }
    }

    /// Writes a heartbeat for each holding (`true`: it should have a lease already) and returns those that another
    /// context has taken over. Also deletes some of the leases that dead contexts left.
    pub(crate) async fn renew(&self, holdings: &[(Holding, bool)]) -> Result<Vec<Holding>> {
        self.change(async |tx| {
            let (mut lost, now) = (Vec::new(), self.now());
            let mut range = Range::prefix(vec!["lease".into()]);
            let last = self.looked.borrow().clone();
            range.lower = last.map_or(range.lower, Bound::Excluding);
            let keys = tx.get_keys(StoreName::Meta, &range, MANY.to_u32()).await?;
            self.looked.replace(keys.get(MANY - 1).cloned());
            for key in keys {
                let record = tx.get(StoreName::Meta, &key).await?;
                let lease = record.and_then(|record| Lease::read(&record).ok());
                // This context's own lease may be overdue, and is about to be renewed.
                if lease.is_none_or(|lease| lease.context != self.context && !lease.may_come_back(now)) {
                    tx.delete(StoreName::Meta, key);
                }
            }
            for ((group, number), has_lease) in holdings {
                let found = find(tx, group).await?;
                let is_ours = found.as_ref().is_some_and(|lease| lease.is(&self.context, *number));
                // With Web Locks, another context's lease is a leftover: this context has the lock.
                let is_taken = self.is_lock() && found.is_some_and(|lease| self.is_others(&lease));
                if is_taken || (*has_lease && !is_ours) {
                    lost.push((Rc::clone(group), *number));
                } else {
                    tx.put(StoreName::Meta, key(group), self.lease(*number).record());
                }
            }
            Ok(lost)
        })
        .await
    }

    /// Deletes leases in a background task, and notifies other contexts if `is_waited_for`. A call outside a transaction does
    /// not notify: its commit does, and contexts that published every attempt would wake each other for ever.
    pub(crate) fn give_back(self: &Rc<Self>, holdings: Vec<Holding>, is_waited_for: bool) {
        let this = Rc::clone(self);
        self.leaving.set(self.leaving.get() + 1);
        let give_back = async move {
            // A lease that cannot be deleted expires.
            let _ = this
                .change(async |tx| {
                    for (group, number) in &holdings {
                        let found = find(tx, group).await?;
                        if found.is_some_and(|lease| lease.is(&this.context, *number)) {
                            tx.delete(StoreName::Meta, key(group));
                        }
                    }
                    Ok(())
                })
                .await;
            if is_waited_for {
                this.publish_release();
            }
            this.left.set(this.left.get() + 1);
            this.waiting.notify();
        };
        (self.host.spawn)(give_back.boxed_local());
    }

    /// Resolves once the leases that are being given back now are gone.
    pub(crate) async fn given_back(&self) {
        let leaving = self.leaving.get();
        while self.left.get() < leaving {
            // The loop checks the count again, so the result does not matter.
            let _ = self.waiting.listen().await;
        }
    }

    /// Whether a stored lease is this context's, for the holding with this number.
    pub(crate) fn is_ours(&self, record: &Value, number: u64) -> bool {
        Lease::read(record).is_ok_and(|lease| lease.is(&self.context, number))
    }

    /// Notifies other contexts that a group was released.
    pub(crate) fn publish_release(&self) {
        (self.host.wake)(&Notification { released: true, ..Notification::default() });
    }

    /// The names of all live leases.
    pub(crate) async fn held(&self) -> Result<Vec<String>> {
        let now = self.now();
        transact(&*self.host.store, &[StoreName::Meta], Mode::ReadOnly, async |tx| {
            let mut held = Vec::new();
            for key in tx.get_keys(StoreName::Meta, &Range::prefix(vec!["lease".into()]), None).await? {
                let record = tx.get(StoreName::Meta, &key).await?;
                let is_alive =
                    record.and_then(|record| Lease::read(&record).ok()).is_some_and(|lease| lease.is_alive(now));
                held.extend(key.to_value().item(1).text().filter(|_| is_alive));
            }
            Ok(held)
        })
        .await
    }
}
