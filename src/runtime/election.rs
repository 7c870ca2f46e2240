//! Leader election: the context that holds a role's lock does that job for the whole origin. This only saves work.
//! Storage decides what happens, so two leaders deliver nothing twice.
//!
//! Candidates queue for the Web Lock, and the browser grants it to the next when the leader is gone. A hidden leader,
//! whose timers are throttled, hands over to a visible context that asks. A leader writes heartbeats and is taken over
//! without them, like the holder of a group (D26).
//!
//! Without Web Locks, a route is held by a lease, and every context polls the custom store. That role is never idle, so
//! its lease would have to be written all the time, and the store has locks of its own.

use std::rc::{Rc, Weak};

use futures_channel::oneshot;
use futures_util::FutureExt;
use futures_util::future::{Either, select};

use crate::base::CollectVec;
use crate::context::election::{Election, Term};
use crate::context::lease::{LEADER, LEADER_LIFE, Leases};
use crate::context::locks::{Guard, Sharing};
use crate::model::{ElectionMessage, Notification, RoleKind};
use crate::runtime::core::Core;
use crate::runtime::heartbeat::HEARTBEAT_INTERVAL;

/// How long a leader may leave pings unanswered, in milliseconds.
const PING_TIMEOUT: f64 = 5_000.0;

/// Waits until this context has the role or should check again. The caller finds out which.
pub(crate) async fn lead(core: Rc<Core>, role: Rc<Election>, woken: oneshot::Receiver<()>) {
    let weak = Rc::downgrade(&core);
    let granted_lock = if let Sharing::Locks(locks) = &core.host.sharing {
        let mut lock = locks.lock(&role.lock);
        let (weak, name) = (Weak::clone(&weak), Rc::clone(&role.lock));
        let wait = async move {
            loop {
                // A watch ends with the leader that it watched, and the next leader may hang too.
                let again = weak.upgrade().map(|core| {
                    core.watch_holder(Rc::clone(&name));
                    core.host.pulse.timer.sleep(HEARTBEAT_INTERVAL)
                })?;
                if let Either::Left((guard, _)) = select(&mut lock, again).await {
                    return Some(guard);
                }
            }
        };
        wait.boxed_local()
    } else if core.try_lead(&role).await {
        return;
    } else {
        let (leases, name) = (core.leases.clone(), Rc::clone(&role.lock));
        async move { leases?.wait(&name).map(|()| None).await }.boxed_local()
    };
    role.is_waiting.set(true);
    core.ask_for(&role);
    drop(core);
    let granted = select(granted_lock, woken).await;
    role.is_waiting.set(false);
    if let (Either::Left((Some(guard), _)), Some(core)) = (granted, weak.upgrade()) {
        core.assume(&role, Some(guard), None);
    }
}

/// Renews a role's lease until the term ends. It does not keep the database open.
async fn heartbeat(core: Weak<Core>, role: Weak<Election>, leases: Rc<Leases>, mut over: oneshot::Receiver<()>) {
    let pause = if leases.is_lock() { LEADER_LIFE / 3.0 } else { HEARTBEAT_INTERVAL };
    while let Either::Right(_) = select(&mut over, leases.sleep(pause)).await {
        let (Some(core), Some(role)) = (core.upgrade(), role.upgrade()) else { return };
        if let Some(term) = role.term.borrow_mut().as_mut() {
            term.leases = Some(Rc::clone(&leases));
        }
        // A failed write is a missed heartbeat. At worst, two contexts then do the same work.
        if leases.renew(&[((Rc::clone(&role.lock), LEADER), false)]).await.is_ok_and(|lost| !lost.is_empty()) {
            core.lose_role(&role.lock);
        }
    }
}

impl Core {
    /// Takes a role if it is free. Returns whether it was.
    pub(crate) async fn try_lead(self: &Rc<Self>, role: &Rc<Election>) -> bool {
        match (&self.host.sharing, &self.leases) {
            (Sharing::Locks(locks), _) => match locks.try_lock(&role.lock).await {
                None => return false,
                guard => self.assume(role, guard, None),
            },
            (_, Some(leases)) if !role.is_never_idle => {
                // Otherwise the previous term's cleanup could delete the new lease.
                leases.given_back().await;
                // Go on if the lease cannot be written: on a full disk, transmitting is what frees space.
                let is_others = matches!(leases.take(&role.lock, LEADER).await, Ok(Some(_)));
                if is_others || self.holds_role(&role.lock) {
                    return false;
                }
                self.assume(role, None, Some(Rc::clone(leases)));
            }
            _ => self.assume(role, None, None),
        }
        true
    }

    fn assume(self: &Rc<Self>, role: &Rc<Election>, guard: Option<Guard>, leases: Option<Rc<Leases>>) {
        self.locks.takeovers.cancel(&role.lock);
        self.end_silence(&role.name);
        let (heartbeat_guard, over) = oneshot::channel();
        if let Some(leases) = self.leases.clone().filter(|_| guard.is_some() || leases.is_some()) {
            (self.host.spawn)(heartbeat(Rc::downgrade(self), Rc::downgrade(role), leases, over).boxed_local());
        }
        role.term.replace(Some(Term { _guard: guard, _heartbeat: heartbeat_guard, leases }));
        if self.is_open() { self.offer(role) } else { role.release() }
    }

    /// Whether the lock is that of a role held in this context, by whichever broker.
    pub(crate) fn holds_role(&self, lock: &str) -> bool {
        self.roles().iter().any(|role| *role.lock == *lock && role.is_held())
    }

    /// Pings a role's leader, and steals the role after [`PING_TIMEOUT`] without an answer. This is for callers that
    /// cannot wait for a takeover, such as a service worker's event.
    pub(crate) async fn ping(&self, role: &Election) {
        if self.holds_role(&role.lock) {
            return;
        }
        self.publish_election(role, RoleKind::Ping);
        let silent = &self.silent;
        let now = self.host.pulse.clock.now();
        let since = silent.borrow().iter().find(|(name, _)| *name == role.name).map(|(_, since)| *since);
        let Some(since) = since else { return silent.borrow_mut().push((Rc::clone(&role.name), now)) };
        if (now - since).abs() < PING_TIMEOUT {
            return;
        }
        self.end_silence(&role.name);
        if let Sharing::Locks(locks) = &self.host.sharing {
            // The next context in the lock's queue gets it.
            drop(locks.steal(&role.lock).await);
        } else if let Some(leases) = &self.leases {
            leases.seize(&role.lock).await;
        }
    }

    fn end_silence(&self, role: &str) {
        self.silent.borrow_mut().retain(|(name, _)| **name != *role);
    }

    /// Ends the term of the role, if any, whose lock another context has stolen.
    pub(crate) fn lose_role(&self, lock: &str) {
        for role in self.roles().iter().filter(|role| *role.lock == *lock) {
            role.release();
            for tasks in self.background() {
                tasks.on_role_lost();
            }
        }
    }

    /// The roles that this context can have.
    fn roles(&self) -> Vec<Rc<Election>> {
        self.background().iter().flat_map(|tasks| tasks.roles()).collect_vec()
    }

    /// Asks hidden leaders to hand over the roles that this context waits for, if it is visible.
    pub(crate) fn ask_for_roles(&self) {
        for role in &self.roles() {
            self.ask_for(role);
        }
    }

    fn ask_for(&self, role: &Election) {
        // Leases have no queue: a leader that released its lease would take it again at once.
        if matches!(self.host.sharing, Sharing::Locks(_)) && role.is_waiting.get() && !(self.host.is_hidden)() {
            self.publish_election(role, RoleKind::Wanted);
        }
    }

    /// Offers this context's roles to visible candidates, if it is hidden.
    pub(crate) fn offer_roles(&self) {
        for role in &self.roles() {
            self.offer(role);
        }
    }

    fn offer(&self, role: &Election) {
        if role.is_held() && (self.host.is_hidden)() {
            self.publish_election(role, RoleKind::Hidden);
        }
    }

    /// Handles an election message from another context.
    pub(crate) fn on_election_message(self: &Rc<Self>, notification: &ElectionMessage) {
        self.on_routed_message(notification);
        if notification.kind == RoleKind::Pong {
            self.end_silence(&notification.role);
        }
        for role in self.roles().iter().filter(|role| role.name == notification.role) {
            match notification.kind {
                RoleKind::Hidden => self.ask_for(role),
                RoleKind::Wanted if role.is_held() && (self.host.is_hidden)() => {
                    // A transmitter first awaits its calls, so that a conversation never has two in flight.
                    if role.is_never_idle {
                        role.release()
                    } else {
                        role.leave()
                    }
                    for tasks in self.background() {
                        tasks.on_role_lost();
                    }
                }
                RoleKind::Ping if role.is_held() => self.publish_election(role, RoleKind::Pong),
                RoleKind::Wanted | RoleKind::Ping | RoleKind::Pong => {}
            }
        }
    }

    fn publish_election(&self, role: &Election, kind: RoleKind) {
        let role = Some(ElectionMessage { role: Rc::clone(&role.name), kind });
        (self.host.wake)(&Notification { role, ..Notification::default() });
    }
}
