//! What the runtime knows of the outbox: the names of the sources, and how a call waits for their relay.

use std::cell::{Cell, Ref, RefCell};
use std::rc::Rc;

use futures_channel::oneshot;

use crate::base::{Error, ErrorCode, Notifier, Result};
use crate::model::relay::RelayCheckpoint;
use crate::runtime::core::Core;
use crate::store::{Mode, StoreName, Tx, transact};
use crate::work::Verb;

/// The queues and conversations whose messages have to stay staged, each with the cause. An empty name stands for
/// a source that could not be read.
pub(crate) type Blocked = Vec<(Rc<str>, Error)>;

/// A broker's relay.
pub(crate) trait CatchUp {
    /// Resolves once what is staged now has been relayed, and after the earlier turns. `None`: there is nothing to
    /// wait for. The sender is dropped if a source gives no answer.
    fn turn(&self, is_behind_others: bool) -> Option<oneshot::Receiver<Blocked>>;

    fn close(&self);
}

/// Makes the calls of a broker and its transactions wait for what was staged before them.
#[derive(Default)]
pub(crate) struct Staged {
    relay: RefCell<Option<Rc<dyn CatchUp>>>,
    /// Each waiting call holds a clone.
    waiting: Rc<()>,
}

impl Staged {
    #[cfg(target_arch = "wasm32")]
    pub(crate) fn set_relay(&self, relay: Rc<dyn CatchUp>) {
        self.relay.replace(Some(relay));
    }

    pub(crate) async fn catch_up(&self) -> Blocked {
        let turn = self.relay.borrow().as_ref().and_then(|relay| relay.turn(self.has_waiting_calls()));
        let Some(turn) = turn else { return Blocked::new() };
        let _waiting = Rc::clone(&self.waiting);
        turn.await
            .unwrap_or_else(|_| vec![("".into(), Error::new(ErrorCode::Timeout, "A staging store gives no answer."))])
    }

    /// Catches up, and refuses a verb that would overtake a message that has to stay staged.
    pub(crate) async fn before(&self, verb: &dyn Verb) -> Result<()> {
        let blocked = self.catch_up().await;
        let sends_to = |name: &Rc<str>| verb.addressees().iter().any(|to| to.name == name);
        let Some((name, cause)) = blocked.iter().find(|(name, _)| !name.is_empty() && sends_to(name)) else {
            return Ok(());
        };
        let text = format!("An earlier message for \"{name}\" is still staged, and this one must not pass it. {cause}");
        Err(Error::new(cause.code(), text))
    }

    fn has_waiting_calls(&self) -> bool {
        Rc::strong_count(&self.waiting) > 1
    }

    /// Lets the calls that wait for the relay go first.
    pub(crate) async fn finish(&self) {
        if self.has_waiting_calls() {
            self.catch_up().await;
        }
    }

    pub(crate) fn close(&self) {
        if let Some(relay) = self.relay.take() {
            relay.close();
        }
    }
}

/// The sources of a database, by the names of their checkpoints.
#[derive(Default)]
#[cfg_attr(not(target_arch = "wasm32"), expect(dead_code, reason = "only a browser has a relay"))]
pub(crate) struct Sources {
    names: RefCell<Vec<Rc<str>>>,
    /// The gate's closings when they were read. A suspended page misses the announcement of a new one.
    read_at: Cell<u64>,
    /// This context has created the database, and has not yet looked for the store of `openOutbox`.
    pub(crate) is_new: Cell<bool>,
    /// Wakes the relays.
    pub(crate) changed: Notifier,
}

#[cfg_attr(not(target_arch = "wasm32"), expect(dead_code, reason = "only a browser has a relay"))]
impl Sources {
    /// False for the databases of the fetch entry and of leaving pages, whose owners say when to relay them.
    pub(crate) fn remembers(name: &str) -> bool {
        name.starts_with('[') && !name.starts_with("[\"pocket-broker:leaving:")
    }

    pub(crate) fn names(&self) -> Ref<'_, Vec<Rc<str>>> {
        self.names.borrow()
    }

    /// Returns whether it is new.
    pub(crate) fn add(&self, name: &Rc<str>) -> bool {
        let is_new = Self::remembers(name) && !self.names().contains(name);
        if is_new {
            self.names.borrow_mut().push(Rc::clone(name));
            self.changed.notify();
        }
        is_new
    }

    pub(crate) async fn read(&self, tx: &Tx) -> Result<()> {
        for key in tx.get_keys(StoreName::Meta, &RelayCheckpoint::all(), None).await? {
            RelayCheckpoint::source(&key).map(|name| self.add(&name));
        }
        Ok(())
    }

    pub(crate) fn is_outdated(&self, core: &Core) -> bool {
        self.is_new.get() || self.read_at.get() != core.gate.closings()
    }

    pub(crate) async fn refresh(&self, core: &Core) {
        let closings = core.gate.closings();
        if self.read_at.get() != closings {
            // If the database can't be read, the waiting calls fail by themselves.
            let _ =
                transact(&*core.host.store, &[StoreName::Meta], Mode::ReadOnly, async |tx| self.read(tx).await).await;
            self.read_at.set(closings);
        }
    }
}
