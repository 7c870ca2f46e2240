//! Turns a call on a broker or transaction into a verb, and retries the verb while its groups are locked.

use std::rc::Rc;

use futures_util::future::{Either, LocalBoxFuture, select};

use crate::base::ids::conversation_id;
use crate::base::{Error, ErrorCode, Result};
use crate::model::time_units::check_duration;
use crate::rules::expiry::Expire;
use crate::rules::repair::RecordAddress;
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
    let mut interrupts = Interrupts { core, timeout, call, deadline: None, repaired: None };
    loop {
        let wakes = core.locks.wakes();
        match attempt().await {
            Ok(answer) => {
                core.repair_skipped();
                return Ok(answer);
            }
            Err(interrupt) => interrupts.clear(interrupt, wakes).await?,
        }
    }
}

/// What one call has met on its way.
struct Interrupts<'a> {
    core: &'a Rc<Core>,
    timeout: f64,
    call: u64,
    deadline: Option<LocalBoxFuture<'static, ()>>,
    repaired: Option<RecordAddress>,
}

impl Interrupts<'_> {
    /// Deals with an interrupt, so that the call may run again. `wakes` is from before its attempt.
    async fn clear(&mut self, interrupt: Interrupt, wakes: u64) -> Result<()> {
        let Self { core, call, .. } = *self;
        match &interrupt {
            Interrupt::NeedsLock(group) => core.locks.ask(group, call).await,
            Interrupt::NeedsLocks(groups) => {
                core.locks.ask_all(groups.iter().map(|group| (Rc::clone(group), call)).collect()).await;
            }
            Interrupt::Expired(row) => {
                let expire = Rc::new(Verb::Expire(Expire(**row)));
                match core.commit(expire, Purpose::Commit, call, None, None).await {
                    Err(Interrupt::NeedsLock(group)) => core.locks.ask(&group, call).await,
                    Err(Interrupt::Failed(error)) if core.repair(&error, &mut self.repaired).await? => {}
                    result => drop(result?),
                }
            }
            Interrupt::Failed(error) if core.repair(error, &mut self.repaired).await? => {}
            Interrupt::GroupHeld(_) => {
                core.watch_holders(call);
                let released = core.locks.released(call, wakes);
                let deadline = self.deadline.get_or_insert_with(|| core.host.timer.sleep(self.timeout));
                if let Either::Left(_) = select(deadline, released).await {
                    return Err(interrupt.into());
                }
            }
            _ => return Err(interrupt.into()),
        }
        Ok(())
    }
}

/// The error for a verb that returned the wrong kind of answer. That is a bug, reported without a panic.
pub(crate) fn unexpected() -> Error {
    Error::new(
        ErrorCode::Terminated,
        "The broker gave an answer that does not belong to the call. Reload the page, and please report it.",
    )
}
