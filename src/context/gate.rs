//! TODO

use std::cell::Cell;
use std::fmt;
use std::rc::Rc;

use futures_util::FutureExt;
use futures_util::future::{Either, LocalBoxFuture, select};

use crate::base::{Notifier, Result};
use crate::context::host::Host;
use crate::context::locks::{Guard, Locks, Sharing};
use crate::store::{Mode, Session, Store, StoreName};

/// Closed while the context sleeps: nobody gets to the ports.
#[derive(Debug, Default)]
pub(crate) struct Gate {
    is_closed: Cell<bool>,
    closings: Cell<u64>,
    /// Told when it is opened or closed.
    changed: Notifier,
}

impl Gate {
    pub(crate) fn is_closed(&self) -> bool {
        self.is_closed.get()
    }

    /// How often it was closed: what has failed meanwhile may have failed by that.
    pub(crate) fn closings(&self) -> u64 {
        self.closings.get()
    }

    /// Gives whether that changed anything.
    pub(crate) fn set(&self, closed: bool) -> bool {
        if self.is_closed.replace(closed) == closed {
            return false;
        }
        self.closings.set(self.closings.get() + u64::from(closed));
        self.changed.notify();
        true
    }

    /// Opens it for good: who waits finds out what has become of the ports.
    pub(crate) fn unlock(&self) {
        self.set(false);
    }

    async fn opened(&self) {
        while self.is_closed() {
            // Whatever has become of it: it is looked at again.
            let _ = self.changed.listen().await;
        }
    }
}

/// A port behind the gate.
struct Gated<T: ?Sized> {
    port: Rc<T>,
    gate: Rc<Gate>,
}

/// The same host behind a gate.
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
                // Closed while it was begun, perhaps on a connection that was opened too late to be let go of.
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
                // Who waits for a lock would get it while he sleeps.
                match select(port.lock(&name), gate.changed.listen()).await {
                    Either::Left((guard, _)) if !gate.is_closed() => return guard,
                    _ => {}
                }
            }
        }
        .boxed_local()
    }

    fn steal(&self, name: &str) -> LocalBoxFuture<'static, Option<Guard>> {
        // Who sleeps takes nothing away.
        if self.gate.is_closed() { std::future::ready(None).boxed_local() } else { self.port.steal(name) }
    }

    fn held(&self) -> LocalBoxFuture<'static, Vec<(String, String)>> {
        self.port.held()
    }

    fn on_lost(&self, lost: Rc<dyn Fn(&str)>) {
        self.port.on_lost(lost);
    }
}
