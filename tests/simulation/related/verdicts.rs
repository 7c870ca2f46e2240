//! What a commit does if its handler has failed single messages.

use pocket_broker::engine::error::ErrorCode;

use super::calls::{Answer, Call, Id, Lane, Verdict};
use super::model::{Case, Model};

impl Model {
    /// The lane of a message that a transaction has received.
    pub(super) fn lane_of(&self, id: Id) -> Option<Lane> {
        self.revoked.get(&id).copied().or_else(|| Some(self.find(id)?.lane))
    }

    /// Whether a message stays although it has not failed. Other calls of its transaction might be repeated with it.
    pub(super) fn leaves_unfailed(&self, call: &Call) -> bool {
        let Call::Judged { items, .. } = call else { return false };
        items.iter().enumerate().any(|(index, (id, verdict))| {
            let lane = self.lane_of(*id).filter(|lane| lane.is_ordered && verdict.is_some());
            lane.is_some() && items[index..].iter().any(|(id, verdict)| verdict.is_none() && self.lane_of(*id) == lane)
        })
    }

    /// Whether the calls end the lane of a message that they fail with a retry.
    pub(super) fn ends_retried_lane(&self, calls: &[Call]) -> bool {
        let is_ended = |own: Lane| calls.iter().any(|call| matches!(call, Call::End { lane, .. } if *lane == own));
        let loses_retry = |(id, verdict): &(Id, Option<Verdict>)| {
            matches!(verdict, Some(Verdict::RetryAtOnce | Verdict::RetryIn(_)))
                && self.lane_of(*id).is_some_and(is_ended)
        };
        calls.iter().any(|call| matches!(call, Call::Judged { items, .. } if items.iter().any(loses_retry)))
    }

    /// No message behind a failed one is done. It can fail too, if all before it have left for the error queue.
    pub(super) fn judge(&mut self, items: &[(Id, Option<Verdict>)]) -> Option<Answer> {
        let (mut failed, mut closed, mut ended) = (Vec::new(), Vec::new(), Vec::new());
        for (id, verdict) in items.iter().copied() {
            let lane = self.lane_of(id)?;
            if lane.is_ordered && (closed.contains(&lane) || (failed.contains(&lane) && verdict.is_none())) {
                closed.push(lane);
                self.cases.insert(Case::HeldUpByVerdict);
            } else if self.is_any_revoked(&[id]) {
                return Some(Answer::Refused(ErrorCode::TransactionClosed));
            } else {
                let is_replaced = self.find(id)?.replaced.is_some();
                failed.extend(verdict.map(|_| lane));
                let stays = verdict.is_some_and(|it| it != Verdict::ErrorQueue || (is_replaced && self.choose()));
                closed.extend(stays.then_some(lane));
                ended.push((id, verdict));
            }
        }
        for (id, verdict) in ended {
            let Some(verdict) = verdict else {
                self.finish(id, Some(id));
                self.reach(Case::DoneBesideVerdict, !failed.is_empty());
                continue;
            };
            if self.stop(&[id]).is_some() {
                // It steps aside into a new lane, unless it has one to itself already.
                if self.find(id).is_some_and(|it| it.is_returned && !it.lane.is_ordered) && self.choose() {
                    self.get_mut(id).is_returned = false;
                }
                self.fail(id, verdict);
            }
        }
        items.iter().for_each(|(id, _)| _ = self.stop(&[*id]));
        Some(Answer::Done)
    }
}
