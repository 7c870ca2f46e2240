//! A handler that fails single messages of its batch, and what its commit then does to the model.

use std::collections::BTreeSet;

use pocket_broker::engine::error::ErrorCode;
use pocket_broker::engine::{FailureKind, Message, Next, Recovered, Report, Transaction};

use crate::actor::Actor;
use crate::calls::Later;
use crate::calls::{Answer, Call, Differs, Done};
use crate::failing::Recovering;
use crate::model::{Model, Names};

/// A failed message, and the failed ones that it holds up.
#[derive(Clone, Debug)]
pub(crate) struct Verdicts {
    pub(crate) failures: Vec<Recovering>,
    /// What `held_up_by` said, and how many messages of its conversation follow it in the batch.
    held_up: usize,
    behind: usize,
}

impl Actor {
    /// Fails some messages of the first receive. Returns what the commit is to do.
    pub(crate) fn judge(&self, transaction: &Transaction, done: &[Done]) -> Vec<Done> {
        let Some(index) = done.iter().position(|done| matches!(done.call, Call::Receive(..))) else {
            return done.to_vec();
        };
        let Done { call: receive @ Call::Receive(queue, ..), answer: Answer::Received(batch), at } = &done[index]
        else {
            panic!("a receive answers with messages")
        };
        // A verdict names its message by id. The model reports an id that was received twice.
        if batch.iter().map(|message| &message.message_id).collect::<BTreeSet<_>>().len() < batch.len() {
            return done.to_vec();
        }
        let further = Call::Commit(done[index + 1..].to_vec());
        let (mut steps, mut rest) = (Vec::new(), &batch[..]);
        while let [message, later @ ..] = rest {
            let is_behind = |other: &&Message| other.conversation_handle == message.conversation_handle;
            if self.origin.one_in(2) || further.received().any(|other| is_behind(&other)) {
                steps.push(Done { call: receive.clone(), answer: Answer::Received(vec![message.clone()]), at: *at });
                rest = later;
                continue;
            }
            let held_up = transaction.held_up_by(&message.message_id).expect("it is in the batch");
            // Beside other calls, all that stay must fail. The simulation of dependencies has the refusal.
            let more = if done.len() > 1 { held_up } else { self.origin.below(held_up + 1) };
            let fail = |message| {
                let failed = Recovering { is_verdict: true, ..self.any_failure(*queue, message, Vec::new()) };
                let policy = failed.policy.clone();
                transaction
                    .fail_message(failed.failure(), policy, Report::default(), failed.holds)
                    .expect("it is open");
                failed
            };
            let failures = rest[..=more].iter().map(fail).collect();
            let verdicts = Verdicts { failures, held_up, behind: later.iter().filter(is_behind).count() };
            steps.push(Done { call: Call::Verdicts(verdicts), answer: Answer::Done, at: *at });
            rest = &later[held_up..];
        }
        [&done[..index], &steps, &done[index + 1..]].concat()
    }
}

/// All calls of a transaction, or none.
pub(crate) fn commit_all(
    model: &mut Model,
    names: &Names,
    done: &[Done],
    answer: Option<&Answer>,
    now: f64,
) -> Result<Result<(), ErrorCode>, Differs> {
    if ends_a_retry(done) {
        return Ok(Err(ErrorCode::InvalidArgument));
    }
    let mut after = model.clone();
    let mut counted = if let Some(Answer::Counted(counted)) = answer { Some(counted.iter()) } else { None };
    for Done { call, answer, at } in done {
        if let Call::Enqueue(enqueue) | Call::Later(Later::Enqueue(enqueue, _)) = call {
            after.free_id_in_hand(enqueue, model);
        }
        let outcome = match call {
            Call::Verdicts(verdicts) => verdicts.commit(&mut after, names, &mut counted, now)?,
            _ => call.commit(&mut after, names, answer, (*at, now)),
        };
        if outcome.is_err() {
            return Ok(outcome);
        }
    }
    if counted.is_some_and(|rest| rest.len() > 0) {
        return Err(Differs("fewer failures count".into()));
    }
    *model = after;
    Ok(Ok(()))
}

/// Whether the transaction ends the conversation of a message that is to be retried.
fn ends_a_retry(done: &[Done]) -> bool {
    let is_ended = |failed: &Recovering| {
        done.iter()
            .any(|done| matches!(&done.call, Call::End((end, _), ..) if *end == failed.message.conversation_handle))
    };
    let is_lost = |failed: &Recovering| failed.kind != FailureKind::Unrecoverable && is_ended(failed);
    done.iter().any(|done| matches!(&done.call, Call::Verdicts(verdicts) if verdicts.failures.iter().any(is_lost)))
}

impl Verdicts {
    /// `counted`: the rest of `counted_failures`, if the commit was answered.
    fn commit(
        &self,
        model: &mut Model,
        names: &Names,
        counted: &mut Option<std::slice::Iter<'_, Recovered>>,
        now: f64,
    ) -> Result<Result<(), ErrorCode>, Differs> {
        for (index, failed) in self.failures.iter().enumerate() {
            let rows = model.rows_of(names, std::slice::from_ref(&failed.message));
            if let Err(code) = model.clone().take(names, &failed.message.conversation_group_id, &rows) {
                return Ok(Err(code));
            }
            let held_up = if model.is_unordered(&rows[0].0, &rows[0].1[0]) { 0 } else { self.behind };
            if index == 0 && self.held_up != held_up {
                return Err(Differs(format!("it holds up {held_up}")));
            }
            let answer = counted.as_mut().map(|rest| rest.next().ok_or(Differs("a failure is not counted".into())));
            if model.recover(names, failed, answer.transpose()?, now)? != Some(Next::ErrorQueue) {
                break;
            }
        }
        Ok(Ok(()))
    }
}
