//! Suspension. Whatever a frozen or cached page holds blocks other tabs, so `Broker::suspend` releases everything: it
//! rolls back open transactions, releases groups, roles and the connection, and stops the poller.
//!
//! The store and the locks are wrapped in a [`Gate`], which is closed meanwhile. Requests for a storage transaction or
//! a lock wait there, and a queued lock request is withdrawn, so most code need not know about suspension.
//!
//! A storage transaction that is still reading would block every tab, so it is rolled back and begun again behind the
//! gate. One whose commit was requested goes on. The commit of an application's transaction is not begun again but
//! refused (`verbs::commit`), because its groups were released. Notifications are missed while the gate is closed, so
//! `Broker::restore` makes every waiter, poller and listener check again.

use std::cell::Cell;
use std::fmt;
use std::rc::Rc;

use futures_util::FutureExt;
use futures_util::future::{Either, LocalBoxFuture, select};

use crate::base::{Notifier, Result};
use crate::context::host::Host;
use crate::context::locks::{Guard, Locks, Sharing};
use crate::store::{Key, Mode, Session, Store, StoreName};

/// Closed while the page is suspended.
#[derive(Debug, Default)]
pub(crate) struct Gate {
    is_closed: Cell<bool>,
    closings: Cell<u64>,
    /// Notified when the gate opens or closes.
    changed: Notifier,
}

impl Gate {
    pub(crate) fn is_closed(&self) -> bool {
        self.is_closed.get()
    }

    /// How often the gate has closed. If this changed during an operation, a suspension may be why it failed.
    pub(crate) fn closings(&self) -> u64 {
        self.closings.get()
    }

    /// Returns whether the state changed.
    pub(crate) fn set(&self, closed: bool) -> bool {
        if self.is_closed.replace(closed) == closed {
            return false;
        }
        self.closings.set(self.closings.get() + u64::from(closed));
        self.changed.notify();
        true
    }

    /// Opens the gate for good, so that waiters reach the ports and get their errors.
    pub(crate) fn unlock(&self) {
        self.set(false);
    }

    async fn opened(&self) {
        while self.is_closed() {
            // The loop checks the state again, so the result does not matter.
            let _ = self.changed.listen().await;
        }
    }
}

struct Gated<T: ?Sized> {
    port: Rc<T>,
    gate: Rc<Gate>,
}

/// Puts the store and the locks of `host` behind `gate`.
pub(crate) fn gated(host: Host, gate: &Rc<Gate>) -> Host {
    let sharing = match host.sharing {
        Sharing::Locks(port) => Sharing::Locks(Rc::new(Gated { port, gate: Rc::clone(gate) })),
        other => other,
    };
    Host { store: Rc::new(Gated { port: host.store, gate: Rc::clone(gate) }), sharing, ..host }
}

impl<T: ?Sized> fmt::Debug for Gated<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Gated").field("gate", &self.gate).finish_non_exhaustive()
    }
}

impl Store for Gated<dyn Store> {
    fn begin<'a>(&'a self, scope: &'a [StoreName], mode: Mode) -> LocalBoxFuture<'a, Result<Box<dyn Session>>> {
        async move {
            loop {
                self.gate.opened().await;
                let session = self.port.begin(scope, mode).await;
                if !self.gate.is_closed() {
                    return session;
                }
                // The gate closed during `begin`, which may have opened a connection after `suspend` released it.
                drop(session);
                self.port.let_go();
            }
        }
        .boxed_local()
    }

    fn let_go(&self) {
        self.port.let_go();
    }

    fn connections(&self) -> u64 {
        self.port.connections()
    }

    fn has_quota(&self) -> bool {
        self.port.has_quota()
    }

    fn compact(&self) -> LocalBoxFuture<'_, bool> {
        self.gate.opened().then(|()| self.port.compact()).boxed_local()
    }

    fn take_lost(&self) -> Vec<(StoreName, Key)> {
        self.port.take_lost()
    }

    fn close(&self) {
        self.port.close();
    }
}

impl Locks for Gated<dyn Locks> {
    fn try_lock(&self, name: &str) -> LocalBoxFuture<'static, Option<Guard>> {
        let (port, gate, name) = (Rc::clone(&self.port), Rc::clone(&self.gate), name.to_owned());
        async move {
            loop {
                gate.opened().await;
                let guard = port.try_lock(&name).await;
                if !gate.is_closed() {
                    return guard;
                }
            }
        }
        .boxed_local()
    }

    fn lock(&self, name: &str) -> LocalBoxFuture<'static, Guard> {
        let (port, gate, name) = (Rc::clone(&self.port), Rc::clone(&self.gate), name.to_owned());
        async move {
            loop {
                gate.opened().await;
                // Withdraws the request when the gate closes, or the lock could be granted to a suspended page.
                match select(port.lock(&name), gate.changed.listen()).await {
                    Either::Left((guard, _)) if !gate.is_closed() => return guard,
                    _ => {}
                }
            }
        }
        .boxed_local()
    }

    fn steal(&self, name: &str) -> LocalBoxFuture<'static, Option<Guard>> {
        // A suspended page must not steal.
        if self.gate.is_closed() { std::future::ready(None).boxed_local() } else { self.port.steal(name) }
    }

    fn held(&self) -> LocalBoxFuture<'static, Vec<(String, String)>> {
        self.port.held()
    }

    fn on_lost(&self, lost: Rc<dyn Fn(&str)>) {
        self.port.on_lost(lost);
    }
}
