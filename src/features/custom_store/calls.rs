//! Calls of a store, which may fail, hang or never answer.

use std::rc::Rc;

use futures_util::future::{Either, LocalBoxFuture, select};

use crate::base::{Error, ErrorCode, Result};
use crate::runtime::core::Core;
use crate::runtime::store_calls::Lasting;
use crate::verbs::custom_store::{Step, StepResult};
use crate::verbs::{Answer, Verb};
use crate::work::Purpose;

/// For so many milliseconds an answer is waited for.
const LIMIT: f64 = 60_000.0;

/// Waits for an answer, not longer than the broker is open.
pub(crate) async fn ask<T>(core: &Rc<Core>, method: &str, call: LocalBoxFuture<'static, Result<T>>) -> Result<T> {
    if core.stored.calls.is_closed.get() {
        return Err(Error::closed());
    }
    let closed = core.stored.calls.closing.listen();
    match select(closed, Box::pin(limited(core, method, call))).await {
        Either::Left(_) => Err(Error::closed()),
        Either::Right((answer, _)) => answer,
    }
}

/// Waits for an answer, whatever becomes of the broker.
pub(crate) async fn ask_to_the_end<T>(
    core: &Rc<Core>,
    method: &str,
    call: LocalBoxFuture<'static, Result<T>>,
) -> Result<T> {
    if core.gate.is_closed() {
        return Err(Error::closed());
    }
    let lasting = Lasting::new(&core.stored.calls);
    let answer = limited(core, method, call).await;
    drop(lasting);
    answer
}

/// By real time, whatever the application's clock says: so long a call may take.
async fn limited<T>(core: &Rc<Core>, method: &str, call: LocalBoxFuture<'static, Result<T>>) -> Result<T> {
    match select(call, core.host.pulse.timer.sleep(LIMIT)).await {
        Either::Left((answer, _)) => answer,
        Either::Right(_) => {
            let text =
                format!("The delayed message store has not answered `{method}` for 60 s. Nothing is lost by that.");
            Err(Error::new(ErrorCode::DelayedStoreFailed, text).with("method", method).with("timeout", LIMIT))
        }
    }
}

/// One step, in a storage transaction that it may share.
pub(crate) async fn commit_step(core: &Rc<Core>, step: Step) -> Result<StepResult> {
    let verb = Rc::new(Verb::Custom(step));
    let mut repaired = None;
    loop {
        match core.commit(Rc::clone(&verb), Purpose::Commit, 0, None, None).await.map_err(Error::from) {
            Err(error) if core.repair(&error, &mut repaired).await.unwrap_or(false) => {}
            Ok(Answer::Custom(result)) => return Ok(result),
            Ok(_) => return Err(crate::runtime::call::unexpected()),
            Err(error) => return Err(error),
        }
    }
}
