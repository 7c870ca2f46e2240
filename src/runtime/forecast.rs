//! Before a storage transaction: predicts what its readers will receive next, and requests the locks of those groups.

use std::rc::Rc;

use futures_channel::oneshot;
use futures_util::FutureExt;
use futures_util::future::select;
use litemap::LiteMap;

use crate::base::CollectVec;
use crate::context::group_locks::Caller;
use crate::context::locks::Sharing;
use crate::runtime::core::Core;
use crate::verbs::commit::{Commit, consumed};
use crate::verbs::receive_next::{Forecast, ReceiveNext};
use crate::work::Verb;

/// With fewer groups in a batch, requesting their locks ahead saves too little to keep them from other tabs.
const MANY: usize = 16;
/// How long those locks are kept, in milliseconds. Beside a slower handler, requesting them again costs little.
const AHEAD: f64 = 1_000.0;

/// One forecast for each queue that `verbs` receive from. Each verb comes with its call.
pub(crate) async fn lock_ahead(core: &Core, verbs: &[(&dyn Verb, u64)]) -> Vec<Forecast> {
    let (mut consumes, mut readers) = (Vec::new(), LiteMap::<u32, Vec<u64>>::new());
    let catalog = core.catalog();
    for (verb, call) in verbs {
        if let Some(commit) = verb.downcast::<Commit>() {
            consumes.extend(consumed(&commit.verbs));
        }
        if let Some(next) = verb.downcast::<ReceiveNext>()
            && !next.continues_lane
            && let Some(queue) = catalog.queues.get(&next.receive.queue)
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
            let is_wanted = |group: &&Rc<str>| core.locks.needs_request(group, Caller { call, transaction: None });
            let wanted: Vec<_> = groups.filter(is_wanted).filter(|group| !asked.contains(group)).cloned().collect_vec();
            if wanted.is_empty() || !core.locks.are_cheap() {
                for candidate in &forecast.candidates {
                    core.locks.share(&candidate.group, call);
                }
                forecasts.push(forecast);
                break;
            }
            // If another context holds one of them, the next forecast skips it.
            core.locks.request_all(wanted.iter().map(|group| (Rc::clone(group), call)).collect_vec()).await;
            asked.extend(wanted);
        }
        core.locks.share_contention(call, calls);
    }
    forecasts
}

/// While a handler has a batch across keys, requests the locks of the next batch, because a hundred Web Locks take
/// tens of milliseconds. They are released in the task after the result is dropped, or after [`AHEAD`].
pub(crate) fn lock_next_batch(core: &Rc<Core>, queue: &str) -> Option<oneshot::Sender<()>> {
    let groups = core.heads.predict_groups(core.catalog().queues.get(queue)?.number);
    if groups.len() < MANY || !matches!(core.host.sharing, Sharing::Locks(_)) || core.commits.next_task.get().is_none()
    {
        return None;
    }
    let ((running, ended), this) = (oneshot::channel(), Rc::clone(core));
    let hold = async move {
        // The handler sends its request first.
        this.next_task().await;
        let locking = this.locking();
        let kept = this.host.pulse.timer.sleep(AHEAD);
        this.locks.request_all(groups.into_iter().map(|group| (group, locking.call)).collect_vec()).await;
        select(ended, kept).await;
        this.next_task().await;
    };
    (core.host.spawn)(hold.boxed_local());
    Some(running)
}
