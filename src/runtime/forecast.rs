//! Before a storage transaction: predicts what its readers will receive next, and requests the locks of those groups.

use std::rc::Rc;

use futures_channel::oneshot;
use futures_util::FutureExt;
use litemap::LiteMap;

use crate::context::group_locks::Caller;
use crate::context::locks::Sharing;
use crate::runtime::core::Core;
use crate::verbs::Verb;
use crate::verbs::receive_next::Forecast;

/// One forecast for each queue that `verbs` receive from. Each verb comes with its call.
pub(crate) async fn lock_ahead(core: &Core, verbs: &[(&Verb, u64)]) -> Vec<Forecast> {
    let (mut consumes, mut readers) = (Vec::new(), LiteMap::<u32, Vec<u64>>::new());
    let catalog = core.catalog();
    for (verb, call) in verbs {
        verb.consumes(&mut consumes);
        if let Verb::ReceiveNext(next) = verb
            && let Some(queue) = catalog.queues.get(&next.queue)
        {
            readers.entry(queue.number).or_default().push(*call);
        }
    }
    let mut forecasts = Vec::new();
    for (queue, calls) in readers.iter() {
        let Some(&call) = calls.first() else { continue };
        let mut asked: Vec<Rc<str>> = Vec::new();
        loop {
            let forecast = Forecast::new(core, *queue, &consumes, calls.len(), call);
            let groups = forecast.candidates.iter().map(|candidate| &candidate.group);
            let is_wanted = |group: &&Rc<str>| core.locks.is_wanted(group, Caller { call, transaction: None });
            let wanted: Vec<_> = groups.filter(is_wanted).filter(|group| !asked.contains(group)).cloned().collect();
            if wanted.is_empty() || !core.locks.are_asked_for_cheaply() {
                forecast.candidates.iter().for_each(|candidate| core.locks.share(&candidate.group, call));
                forecasts.push(forecast);
                break;
            }
            // If another context holds one of them, the next forecast skips it.
            core.locks.ask_all(wanted.iter().map(|group| (Rc::clone(group), call)).collect()).await;
            asked.extend(wanted);
        }
        core.locks.share_contention(call, calls);
    }
    forecasts
}

/// While a storage transaction runs, requests the locks for the one after it. They are released in the task after the
/// result is dropped, so only readers whose handlers finish at once get them, and no group waits for a slow handler.
pub(crate) fn lock_further(core: &Rc<Core>, groups: Vec<Rc<str>>) -> Option<oneshot::Sender<()>> {
    let is_useful = !groups.is_empty() && matches!(core.host.sharing, Sharing::Locks(_));
    let next_task = core.commits.next_task.get().filter(|_| is_useful).cloned()?;
    let ((running, ended), this) = (oneshot::channel(), Rc::clone(core));
    let hold = async move {
        let locking = this.locking();
        this.locks.ask_all(groups.into_iter().map(|group| (group, locking.call)).collect()).await;
        // The sender is only ever dropped.
        let _ = ended.await;
        next_task().await;
    };
    (core.host.spawn)(hold.boxed_local());
    Some(running)
}
