//! Delayed messages in a store of the application. One context, the [`leader`], runs the tasks.
//!
//! The store is outside the broker's database, and must not be called inside a storage transaction. Each step is one commit
//! here and one call there, ordered so that either may be lost. The commit that sends a message puts it into the *handoff*;
//! the [`forwarder`] gives it to the store and then deletes it there. When it is due, [`fetch`] dispatches it in a commit
//! that also writes a tombstone, and then has the store remove it. A message that the store returns again is only removed. A
//! failing message backs off by itself; a failing store pauses the job through its circuit breaker.

mod api;
mod calls;
mod clean;
mod fetch;
mod forwarder;
mod leader;
mod pending;
mod poller;
mod round;
mod state;
mod verbs;
mod views;

use std::rc::Rc;

use futures_util::future::LocalBoxFuture;

use self::state::{Job, StorePoller};
use crate::base::{BreakerState, Error, Instant};
use crate::context::election::Election;
use crate::model::{DelayedFilter, DelayedMessage};
use crate::runtime::breakers::Operation;
use crate::runtime::call::Execute;
use crate::runtime::core::Core;
use crate::runtime::ports::{Background, DelayedBackend, Reply};
use crate::runtime::transaction::Transaction;
use crate::views::Viewpoint;

pub(crate) fn backend() -> Rc<dyn DelayedBackend> {
    Rc::<StorePoller>::default()
}

impl Background for StorePoller {
    fn start(&self, core: &Rc<Core>) {
        if core.is_open() {
            self.calls.open();
            if !self.is_running.replace(true) {
                (core.host.spawn)(Box::pin(leader::run(Rc::downgrade(core))));
            }
        }
    }

    fn wake(&self, is_eager: bool) {
        for state in Job::ALL.map(|job| self.state(job)) {
            state.want(is_eager);
            // A context that waits for the role is not woken, so it keeps its place in the lock's queue.
            if self.role.is_held() {
                state.wake.notify();
            }
        }
    }

    fn stop(&self) {
        self.role.release();
        self.calls.close();
        self.on_role_lost();
    }

    fn roles(&self) -> Vec<Rc<Election>> {
        vec![Rc::clone(&self.role)]
    }

    fn on_role_lost(&self) {
        self.wake.notify();
        for job in Job::ALL {
            self.state(job).wake.notify();
        }
    }

    fn poll<'a>(&'a self, core: &'a Rc<Core>) -> LocalBoxFuture<'a, (u64, Option<Error>)> {
        Box::pin(poller::poll_store(core))
    }
}

impl DelayedBackend for StorePoller {
    fn initialize<'a>(&self, core: &'a Rc<Core>) -> Reply<'a, ()> {
        Box::pin(api::initialize_store(core))
    }

    fn finish<'a>(&'a self, core: &'a Core) -> LocalBoxFuture<'a, ()> {
        Box::pin(self.calls.ended(&core.host))
    }

    fn breaker(&self, operation: Operation) -> BreakerState {
        self.breakers.of(operation).state()
    }

    fn cancel<'a>(&self, core: &'a Rc<Core>, id: &'a str) -> Reply<'a, bool> {
        Box::pin(api::cancel_in_store(core, id))
    }

    fn cancel_in<'a>(&self, transaction: &'a Transaction, id: &'a str) -> Reply<'a, bool> {
        Box::pin(api::withdraw(transaction, id))
    }

    fn reschedule<'a>(&self, scope: &'a dyn Execute, id: &'a str, to: Instant) -> Reply<'a, bool> {
        Box::pin(api::recall(scope, id, to))
    }

    fn list<'a>(&self, from: Viewpoint<'a>, filter: &'a DelayedFilter) -> Reply<'a, Vec<DelayedMessage>> {
        Box::pin(views::list(from, filter, calls::LIMIT))
    }

    fn list_queue<'a>(&self, from: Viewpoint<'a>, queue: &'a str, is_for_view: bool) -> Reply<'a, Vec<DelayedMessage>> {
        if is_for_view { Box::pin(pending::list_pending(from, queue)) } else { Box::pin(views::list_for(from, queue)) }
    }

    fn count<'a>(&self, from: Viewpoint<'a>) -> Reply<'a, u64> {
        Box::pin(views::count_delayed(from))
    }

    fn next_delayed<'a>(&self, from: Viewpoint<'a>) -> Reply<'a, Option<Instant>> {
        Box::pin(views::next_delayed(from))
    }

    fn next_due<'a>(&self, from: Viewpoint<'a>) -> Reply<'a, Option<Instant>> {
        Box::pin(views::next_due(from))
    }
}
