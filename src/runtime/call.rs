//! Turns a call on a broker or transaction into a verb, and retries the verb while its groups are locked.

use std::rc::Rc;

use futures_util::future::{Either, select};

use crate::base::ids::conversation_id;
use crate::base::{Error, ErrorCode, Result};
use crate::model::time_units::check_duration;
use crate::rules::expiry::Expire;
use crate::runtime::core::Core;
use crate::verbs::{BeginDialog, Begun, Verb};
use crate::work::{Interrupt, Purpose, VerbResult};

#[derive(Debug)]
pub(crate) enum Call {
    Verb(Verb),
    /// BEGIN DIALOG gets its numbers first.
    Begin(BeginDialog),
}

impl Call {
    /// Builds the verb, after the checks that need no stored data.
    pub(crate) async fn verb(self, core: &Rc<Core>) -> Result<Verb> {
        match self {
            Self::Begin(options) => {
                options.check()?;
                check_duration("lifetime", options.lifetime, core.host.clock.now())?;
                let number = core.conversation_number().await?;
                Ok(Verb::BeginDialog(Begun {
                    options,
                    number,
                    bits: core.host.ids.bits(),
                    id: conversation_id(&*core.host.ids, number),
                }))
            }
            Self::Verb(verb) => {
                verb.check()?;
                verb.check_units(core.host.clock.now()).map(|()| verb)
            }
        }
    }
}

/// Requests the locks of the `predicted` groups, then runs `attempt`. Runs it again after requesting a lock that it
/// needs, after a repair or an expiry, or after a held group is released. Waits for releases for at most `timeout`.
pub(crate) async fn with_groups<T>(
    core: &Rc<Core>,
    timeout: f64,
    call: u64,
    predicted: Vec<Rc<str>>,
    mut attempt: impl AsyncFnMut() -> VerbResult<T>,
) -> Result<T> {
    core.locks.ask_all(predicted.into_iter().map(|group| (group, call)).collect()).await;
    let (mut deadline, mut repaired) = (None, None);
    loop {
        let wakes = core.locks.wakes();
        let interrupt = match attempt().await {
            Ok(answer) => {
                core.repair_skipped();
                return Ok(answer);
            }
            Err(interrupt) => interrupt,
        };
        match &interrupt {
            Interrupt::NeedsLock(group) => {
                core.locks.ask(group, call).await;
                continue;
            }
            Interrupt::NeedsLocks(groups) => {
                core.locks.ask_all(groups.iter().map(|group| (Rc::clone(group), call)).collect()).await;
                continue;
            }
            Interrupt::Expired(row) => {
                let expire = Rc::new(Verb::Expire(Expire(**row)));
                match core.commit(expire, Purpose::Commit, call, None, None).await {
                    Err(Interrupt::NeedsLock(group)) => core.locks.ask(&group, call).await,
                    Err(Interrupt::Failed(error)) if core.repair(&error, &mut repaired).await? => {}
                    result => drop(result?),
                }
                continue;
            }
            Interrupt::Failed(error) if core.repair(error, &mut repaired).await? => continue,
            Interrupt::GroupHeld(_) => {}
            _ => return Err(interrupt.into()),
        }
        core.watch_holders(call);
        let released = core.locks.released(call, wakes);
        let deadline = deadline.get_or_insert_with(|| core.host.timer.sleep(timeout));
        if let Either::Left(_) = select(deadline, released).await {
            return Err(interrupt.into());
        }
    }
}

/// The error for a verb that returned the wrong kind of answer. That is a bug, reported without a panic.
pub(crate) fn unexpected() -> Error {
    Error::new(
        ErrorCode::Terminated,
        "The broker gave an answer that does not belong to the call. Reload the page, and please report it.",
    )
}
