//! Calls to the custom store, which may fail or never answer.

use std::any::Any;
use std::pin::Pin;
use std::rc::Rc;

use futures_util::future::{Either, LocalBoxFuture, maybe_done, select};
use num_traits::ToPrimitive;

use super::state::store_poller;
use crate::base::{Error, ErrorCode, Result};
use crate::custom_store::state::Lasting;
use crate::runtime::call::{Calling, calling};
use crate::runtime::core::Core;
use crate::work::Verb;

/// The timeout of a call, in milliseconds of real time.
pub(crate) const LIMIT: f64 = 60_000.0;

/// A call that keeps its own answer, so that the code that waits for it is compiled once.
type Call<'a> = &'a mut (dyn Future<Output = ()> + Unpin);

/// Awaits a call. Abandons it when the last broker closes or the page is suspended.
pub(crate) async fn ask<T>(core: &Rc<Core>, method: &str, call: LocalBoxFuture<'static, Result<T>>) -> Result<T> {
    ask_within(core, method, LIMIT, call).await
}

/// [`ask`] with another timeout.
pub(super) async fn ask_within<T>(
    core: &Rc<Core>,
    method: &str,
    limit: f64,
    call: LocalBoxFuture<'static, Result<T>>,
) -> Result<T> {
    let mut call = maybe_done(call);
    until_closed(core, method, limit, &mut call).await?;
    Pin::new(&mut call).take_output().unwrap_or_else(|| Err(Error::closed()))
}

async fn until_closed(core: &Rc<Core>, method: &str, limit: f64, call: Call<'_>) -> Result<()> {
    if store_poller(core).calls.is_closed.get() {
        return Err(Error::closed());
    }
    let closed = store_poller(core).calls.closing.listen();
    match select(closed, Box::pin(limited(core, method, limit, call))).await {
        Either::Left(_) => Err(Error::closed()),
        Either::Right((answered, _)) => answered,
    }
}

/// Awaits a call that must finish even if the broker closes, such as `remove` after a dispatch. `close` waits briefly for it.
pub(crate) async fn ask_to_the_end<T>(
    core: &Rc<Core>,
    method: &str,
    call: LocalBoxFuture<'static, Result<T>>,
) -> Result<T> {
    if core.gate.is_closed() {
        return Err(Error::closed());
    }
    let poller = store_poller(core);
    let _lasting = Lasting::new(&poller.calls);
    let mut call = maybe_done(call);
    limited(core, method, LIMIT, &mut call).await?;
    Pin::new(&mut call).take_output().unwrap_or_else(|| Err(Error::closed()))
}

async fn limited(core: &Rc<Core>, method: &str, limit: f64, call: Call<'_>) -> Result<()> {
    match select(call, core.host.pulse.timer.sleep(limit)).await {
        Either::Left(_) => Ok(()),
        Either::Right(_) => {
            let seconds = (limit / 1_000.0).to_u32().unwrap_or_default();
            let after = format!(" for {seconds} s. Nothing is lost by that.");
            let before = "The delayed message store has not answered ";
            Err(Error::naming(ErrorCode::DelayedStoreFailed, before, method, &after)
                .with("method", method)
                .with("timeout", limit))
        }
    }
}

/// Commits a step through group commit. If it meets a corrupt record, repairs that and tries again.
pub(crate) fn commit_step<V: Verb>(core: &Rc<Core>, step: V) -> Calling<'_, V::Output> {
    calling(Box::pin(commit_erased(core, Rc::new(step))))
}

async fn commit_erased(core: &Rc<Core>, step: Rc<dyn Verb>) -> Result<Box<dyn Any>> {
    let mut repaired = None;
    loop {
        match core.commit_erased(Rc::clone(&step)).await {
            Err(error) if core.repair(&error, &mut repaired).await.unwrap_or(false) => {}
            result => return result,
        }
    }
}
