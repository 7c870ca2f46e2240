//! A message leaves only by being received, or by a call that names its removal. So each accepted message must be in a
//! queue, delayed, awaiting transmission or in the archive, until one of the two has happened. This needs no model.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use crate::calls::{Answer, Call, Later};
use crate::conformance::random::model::Ending;
use crate::failing::Unbury;
use crate::history::{Outcome, Record};
use crate::model::Names;
use crate::origin::{Kind, Violation};

/// Where a message was put.
#[derive(Debug, PartialEq)]
enum Place {
    Dialog(Rc<str>),
    Queue(usize),
}

/// The bodies of the messages that a look has found.
#[derive(Debug, Default)]
pub(crate) struct Found {
    pub(crate) waiting: BTreeSet<String>,
    /// In the archive, with a cause.
    pub(crate) dropped: BTreeSet<String>,
}

#[derive(Default)]
pub(crate) struct Accounts {
    /// The accepted messages that are not accounted for yet, by their bodies.
    open: BTreeMap<String, Place>,
    /// Received, or removed by name. A call may be recorded before the one that has sent its message.
    closed: BTreeSet<String>,
}

impl Accounts {
    /// Enters the calls since the last look, and requires that every open message is found.
    pub(crate) fn check(&mut self, records: &[Record], names: &Names, found: &Found) -> Result<(), Violation> {
        let mut is_receive_unanswered = false;
        for record in records {
            match &record.outcome {
                Some(Outcome::Answer(answer)) => self.accept(&record.call, answer),
                Some(Outcome::Unknown) => is_receive_unanswered |= matches!(record.call, Call::Receive(..)),
                _ => {}
            }
        }
        for record in records {
            match &record.outcome {
                Some(Outcome::Answer(answer)) => self.close(&record.call, answer, names),
                Some(Outcome::Unknown) => self.close(&record.call, &Answer::Done, names),
                _ => {}
            }
        }
        self.open.retain(|body, _| !self.closed.contains(body) && !found.dropped.contains(body));
        if is_receive_unanswered {
            // Only the model knows what that call has taken.
            self.open.retain(|body, _| found.waiting.contains(body));
        }
        match self.open.iter().find(|(body, _)| !found.waiting.contains(*body)) {
            Some((body, place)) => Err(Violation { kind: Kind::Lost, text: format!("{body} of {place:?} has left") }),
            None => Ok(()),
        }
    }

    fn accept(&mut self, call: &Call, answer: &Answer) {
        match call {
            Call::Commit(done) => {
                for done in done {
                    self.accept(&done.call, &done.answer);
                }
            }
            Call::Send(ends, _, bodies) | Call::Later(Later::Send(ends, _, bodies, _)) => {
                for (end, body) in ends.iter().cycle().zip(bodies) {
                    self.open.insert(body.clone(), Place::Dialog(Rc::clone(&end.0)));
                }
            }
            Call::Enqueue(enqueue) | Call::Later(Later::Enqueue(enqueue, _))
                if enqueue.dedupe.is_none() || matches!(answer, Answer::Seen(false)) =>
            {
                self.open.extend(enqueue.messages.iter().map(|(_, body)| (body.clone(), Place::Queue(enqueue.queue))));
            }
            _ => {}
        }
    }

    fn close(&mut self, call: &Call, answer: &Answer, names: &Names) {
        match (call, answer) {
            (Call::Commit(done), _) => {
                for done in done {
                    self.close(&done.call, &done.answer, names);
                }
            }
            (_, Answer::Received(messages)) => self.closed.extend(messages.iter().filter_map(|it| it.body.text())),
            (Call::Later(Later::Cancel(_, body)), _)
            | (Call::Unbury(Unbury { discard: true, one: Some((_, body)), .. }), _) => {
                self.closed.insert(body.clone());
            }
            (Call::End((id, _), Ending::Cleanup, _), _) if names.services.contains_key(id) => {
                self.open.retain(|_, place| *place != Place::Dialog(Rc::clone(id)));
            }
            // A lane of the error queue may have a message of any place.
            (Call::End(_, Ending::Cleanup, _) | Call::Unbury(Unbury { discard: true, .. }), _) => self.open.clear(),
            _ => {
                for which in call.removes() {
                    self.open.retain(|_, place| *place != Place::Queue(which.queue));
                }
            }
        }
    }
}
