//! Before a storage transaction: predicts what its readers will receive next, and requests the locks of those groups.

use std::rc::Rc;

use crate::base::Map;
use crate::context::group_locks::Caller;
use crate::runtime::core::Core;
use crate::verbs::Verb;
use crate::verbs::receive_next::Forecast;

/// One forecast for each queue that `verbs` receive from. Each verb comes with its call.
pub(crate) async fn lock_ahead(core: &Core, verbs: &[(&Verb, u64)]) -> Vec<Forecast> {
    let (mut consumes, mut readers) = (Vec::new(), Map::<u32, Vec<u64>>::new());
    let catalog = core.catalog();
    for (verb, call) in verbs {
        verb.consumes(&mut consumes);
        if let Verb::ReceiveNext(next) = verb
            && let Some(queue) = catalog.queues.get(&next.queue)
        {
            readers.update(queue.number, |calls| calls.push(*call));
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
