//! A call of a verb on a broker or transaction. It runs again while its groups are locked.

use std::any::Any;
use std::rc::Rc;

use futures_util::FutureExt;
use futures_util::future::{Either, LocalBoxFuture, Map, select};

use crate::base::ids::conversation_id;
use crate::base::{CollectVec, Result};
use crate::model::time_units::check_duration;
use crate::rules::expiry::Expire;
use crate::rules::repair::RecordAddress;
use crate::runtime::batch::Cancelled;
use crate::runtime::core::Core;
use crate::verbs::begin_dialog::Dialog;
use crate::verbs::{BeginDialog, Begun, ConversationInfo};
use crate::work::{Interrupt, Purpose, Verb, VerbResult, typed};

/// A call that has yet to give its output.
pub(crate) type Calling<'a, T> = Map<LocalBoxFuture<'a, Result<Box<dyn Any>>>, fn(Result<Box<dyn Any>>) -> Result<T>>;

pub(crate) fn calling<T: Any>(erased: LocalBoxFuture<'_, Result<Box<dyn Any>>>) -> Calling<'_, T> {
    erased.map(|output| typed(output?))
}

/// Where a verb runs. A broker commits it at once. A transaction checks it, and keeps it for the commit.
pub(crate) trait Execute {
    fn core(&self) -> &Rc<Core>;

    fn execute(&self, verb: Rc<dyn Verb>, cancelled: Option<Cancelled>) -> LocalBoxFuture<'_, Result<Box<dyn Any>>>;

    fn call<V: Verb>(&self, verb: V) -> Calling<'_, V::Output>
    where
        Self: Sized,
    {
        calling(self.execute(Rc::new(verb), None))
    }

    fn check_open(&self) -> Result<()>;
}

/// BEGIN DIALOG, which first gets its numbers.
pub(crate) async fn begin_dialog(scope: &dyn Execute, options: BeginDialog) -> Result<ConversationInfo> {
    let core = scope.core();
    scope.check_open()?;
    options.check()?;
    check_duration("lifetime", options.lifetime, core.host.clock.now())?;
    let number = core.conversation_number().await?;
    let begun = Begun { options, number, bits: core.host.ids.bits(), id: conversation_id(&*core.host.ids, number) };
    Ok(calling::<Dialog>(scope.execute(Rc::new(begun), None)).await?.info)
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
    core.locks.request_all(predicted.into_iter().map(|group| (group, call)).collect_vec()).await;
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
            Interrupt::NeedsLock(group) => core.locks.request(group, call).await,
            Interrupt::NeedsLocks(groups) => {
                core.locks.request_all(groups.iter().map(|group| (Rc::clone(group), call)).collect_vec()).await;
            }
            Interrupt::Expired(row) => {
                let expire = Rc::new(Expire(**row));
                match core.commit(expire, Purpose::Commit, call, None, None).await {
                    Err(Interrupt::NeedsLock(group)) => core.locks.request(&group, call).await,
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
