//! Expiry in the search. The journal says which messages a commit has expired, and the model whether it was allowed to.

use super::{Path, Search};
use crate::calls::Call;
use crate::model::Model;
use crate::origin::Kind;

impl Search<'_> {
    /// Goes on after the commit's next expiries: as many as are possible before another of its calls.
    pub(super) fn expire(&mut self, index: usize, path: &Path) {
        let (event, running) = (&self.events[index], &self.running[index]);
        let mut after = path.clone();
        for body in &event.expires[path.expired..] {
            if running.certain.contains(body) {
                return self.stuck_by(Kind::Expired, index, || format!("{body} has expired while it was running"));
            }
            if !after.model.expire(body, event.now) {
                break;
            }
            after.expired += 1;
        }
        if after.expired > path.expired {
            return self.go(index, after);
        }
        let body = &event.expires[path.expired];
        let expiry = path.model.expiries.get(body);
        let is_early = expiry.is_some() && !path.model.is_expired(body, event.now);
        let kind = if is_early { Kind::Expired } else { Kind::Unexplained };
        self.stuck_by(kind, index, || format!("{body} has expired in {event:?}, and its time is {expiry:?}"));
    }

    /// The model after the expiries that the journal can't see, because the same commit took the messages out of the error queue.
    pub(super) fn expired_unseen(&self, index: usize, model: &Model) -> Option<Model> {
        let (event, running) = (&self.events[index], &self.running[index]);
        let mut unseen = model.expired(event.now);
        unseen.retain(|(_, body)| event.fires && !event.expires.contains(body) && !running.certain.contains(body));
        let mut after = (!unseen.is_empty()).then(|| model.clone())?;
        unseen.iter().for_each(|(_, body)| _ = after.expire(body, event.now));
        Some(after)
    }

    /// A message that had expired before a successful `poll`, was not running, and is still in its queue.
    pub(super) fn overdue(&self, model: &Model) -> Option<String> {
        let polls = self.records.iter().filter(|record| matches!(record.call, Call::Poll));
        polls.filter(|poll| poll.has_succeeded).find_map(|poll| {
            let running = &self.running[poll.issued - self.first..=poll.over - self.first];
            // A custom store may hand over an expired message after the poll.
            let later = self.events[poll.issued - self.first..].iter().flat_map(|event| &event.dispatches);
            let later: Vec<&String> = later.filter_map(|(id, _)| self.names.ids.get(id)).collect();
            let is_free = |(queue, body): &(usize, String)| {
                !later.contains(&body) && !running.iter().any(|it| it.may_have(*queue, body))
            };
            model.expired(poll.at).into_iter().find(is_free).map(|(_, body)| body)
        })
    }
}
