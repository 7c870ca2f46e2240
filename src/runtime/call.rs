//! What is asked of a broker or of a transaction, on its way to the verb.

use std::rc::Rc;

use futures_util::FutureExt;

use crate::base::ids::text;
use crate::base::{Error, ErrorCode, Result, first_of};
use crate::runtime::core::Core;
use crate::verbs::{BeginDialog, Begun, Verb};
use crate::work::{Interrupt, Outcome};

/// What is asked of a broker or a transaction.
#[derive(Debug)]
pub(crate) enum Call {
    Verb(Verb),
    /// BEGIN DIALOG gets its numbers first.
    Begin(BeginDialog),
}

impl Call {
    /// The verb, after all that can be checked without looking anything up.
    pub(crate) async fn verb(self, core: &Rc<Core>) -> Result<Verb> {
        match self {
            Self::Begin(options) => {
                options.check()?;
                let number = core.conversation_number().await?;
                Ok(Verb::BeginDialog(Begun {
                    options,
                    number,
                    bits: core.host.ids.bits(),
                    id: text(core.host.ids.uuid()),
                }))
            }
            Self::Verb(verb) => verb.check().map(|()| verb),
        }
    }
}

/// Runs a verb, which stops when it needs a lock of the origin first, and asks for it. When the verb finds its group held, waits for a release
/// and runs it again, at most until the time is over. `guesses`: the groups that it will probably need.
pub(crate) async fn with_groups<T>(
    core: &Rc<Core>,
    timeout: f64,
    call: u64,
    predicted: Vec<Rc<str>>,
    mut attempt: impl AsyncFnMut() -> Outcome<T>,
) -> Result<T> {
    core.locks.ask_all(predicted.into_iter().map(|group| (group, call)).collect()).await;
    let (mut deadline, mut repaired) = (None, None);
    loop {
        let releases = core.locks.releases();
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
            Interrupt::Failed(error) if core.repair(error, &mut repaired).await? => continue,
            Interrupt::GroupHeld(_) => {}
            _ => return Err(interrupt.into()),
        }
        let elsewhere = core.locks.passed(call).filter(|(_, elsewhere)| *elsewhere);
        core.watch_holders(call);
        // Who waits for one group keeps no other, but what its transaction holds.
        core.locks.finish(call);
        let deadline = deadline.get_or_insert_with(|| core.host.timer.sleep(timeout));
        // Has somebody let go since it was seen held? Then there is nothing to wait for, but the time may be over all the same.
        let is_over = if core.locks.releases() == releases {
            let released = core.locks.released().map(|_| false).boxed_local();
            let mut wakers = vec![deadline.map(|()| true).boxed_local(), released];
            if let Some((group, _)) = &elsewhere {
                wakers.push(core.locks.wait(group, call).map(|()| false).boxed_local());
            }
            first_of(wakers).await
        } else {
            deadline.now_or_never().is_some()
        };
        if is_over {
            return Err(interrupt.into());
        }
    }
}

/// A verb answered with something that is not its answer: can't be, and says so instead of panicking.
pub(crate) fn unexpected() -> Error {
    Error::new(
        ErrorCode::Terminated,
        "The broker gave an answer that does not belong to the call. Reload the page, and please report it.",
    )
}
