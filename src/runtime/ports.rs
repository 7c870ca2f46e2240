//! How the core calls the subjects above it, which it does not import. Each is absent until the application asks for it.

use std::any::Any;
use std::rc::Rc;

use futures_util::future::LocalBoxFuture;

use crate::base::{BreakerState, Error, Instant, Result};
use crate::context::election::Election;
use crate::model::{DelayedFilter, DelayedMessage, DelayedMessageStore, PendingState, Tally};
use crate::runtime::breakers::Operation;
use crate::runtime::call::Execute;
use crate::runtime::core::Core;
use crate::runtime::transaction::Transaction;
use crate::runtime::view::Viewpoint;

/// Tasks that run in the context that leads them.
pub(crate) trait Background: Any {
    /// Starts those that are not running, if a broker is open.
    fn start(&self, core: &Rc<Core>);

    /// There may be new work. With `is_eager`, failed work is tried again at once.
    fn wake(&self, is_eager: bool);

    /// Leaves the roles to other contexts, and abandons the calls in flight.
    fn stop(&self);

    fn roles(&self) -> Vec<Rc<Election>>;

    /// One of its roles has ended.
    fn on_role_lost(&self);

    /// Does what is due now. Returns how many messages that has moved, and the first failure.
    fn poll<'a>(&'a self, core: &'a Rc<Core>) -> LocalBoxFuture<'a, (u64, Option<Error>)>;
}

pub(crate) type Reply<'a, T> = LocalBoxFuture<'a, Result<T>>;

/// Keeps delayed messages outside the database. Its counts and lists include those that the database has.
pub(crate) trait DelayedBackend: Background {
    fn initialize<'a>(&self, core: &'a Rc<Core>) -> Reply<'a, ()>;

    /// Resolves when the calls that must finish have, or have taken too long.
    fn finish<'a>(&'a self, core: &'a Core) -> LocalBoxFuture<'a, ()>;

    fn breaker(&self, operation: Operation) -> BreakerState;

    /// Cancels a message that the database does not have. Returns whether it was waiting.
    fn cancel<'a>(&self, core: &'a Rc<Core>, id: &'a str) -> Reply<'a, bool>;

    /// The same at a transaction's commit.
    fn cancel_in<'a>(&self, transaction: &'a Transaction, id: &'a str) -> Reply<'a, bool>;

    fn reschedule<'a>(&self, scope: &'a dyn Execute, id: &'a str, to: Instant) -> Reply<'a, bool>;

    /// Its messages and those of the handoff, earliest first. The caller drops those with a tombstone, and applies the limit.
    fn list<'a>(&self, from: Viewpoint<'a>, filter: &'a DelayedFilter) -> Reply<'a, Vec<DelayedMessage>>;

    /// [`Self::list`] for a queue. With `is_for_view`, a failure is only reported if the queue has no message there.
    fn list_queue<'a>(&self, from: Viewpoint<'a>, queue: &'a str, is_for_view: bool) -> Reply<'a, Vec<DelayedMessage>>;

    fn count<'a>(&self, from: Viewpoint<'a>) -> Reply<'a, u64>;

    /// The time of the first delayed message.
    fn next_delayed<'a>(&self, from: Viewpoint<'a>) -> Reply<'a, Option<Instant>>;

    /// When it or the poller next has work.
    fn next_due<'a>(&self, from: Viewpoint<'a>) -> Reply<'a, Option<Instant>>;
}

/// The way to the services that are not local.
pub(crate) trait Router: Background {
    fn resume_running(&self);

    /// The broker with this tally has closed.
    fn remove_routes_of(&self, core: &Core, tally: &Rc<Tally>);
}

/// The application's store, and the function that makes its backend. Only a program that has a store links that.
pub(crate) type CustomStore = (Rc<dyn DelayedMessageStore>, fn() -> Rc<dyn DelayedBackend>);

impl Core {
    pub(crate) fn background(&self) -> Vec<Rc<dyn Background>> {
        let mut all: Vec<Rc<dyn Background>> = Vec::new();
        if let Some(backend) = self.delayed_backend.get() {
            all.push(backend.clone());
        }
        if let Some(router) = self.router.get() {
            all.push(router.clone());
        }
        all
    }
}

impl Viewpoint<'_> {
    /// What the delayed backend has for a queue, if there is one and `state` selects delayed messages.
    pub(crate) async fn delayed_outside(
        self,
        queue: &str,
        state: Option<PendingState>,
        is_for_view: bool,
    ) -> Result<Vec<DelayedMessage>> {
        match self.core.delayed_backend.get() {
            Some(backend) if PendingState::Delayed.matches(state) => backend.list_queue(self, queue, is_for_view).await,
            _ => Ok(Vec::new()),
        }
    }
}
