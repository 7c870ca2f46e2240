//! The events of a run, and the rows that store them. The kind is the message type, an input or a result is the body, and
//! everything else is in headers.

use std::rc::Rc;

use num_traits::ToPrimitive;
use serde::Serialize;
use uuid::Uuid;

use super::plan::{Plan, PlannedStep};
use super::rule::{DEADLINE, RunHistory};
use crate::base::{Body, Instant, Value};
use crate::model::expiry::NEVER;
use crate::model::message::{Row, header_object};
use crate::model::record::float;

/// What has happened to a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum EventKind {
    Started,
    /// A step has succeeded.
    Done,
    Refused,
    /// An attempt at a step may have taken effect, and no other one follows.
    Unanswered,
    Cancelled,
    /// The deadline has passed, or the timeout of a wait that has no other result.
    Expired,
    /// The next undo is one that the run was started without. From here on, a release that lacks it has to wait.
    UndoAdded,
    /// A step's undo has succeeded.
    Undone,
    Abandoned,
    /// Nothing is left to run or to undo.
    Ended,
    /// The run has reached a step that waits, and has no signal for it.
    Waiting,
    /// The value for a step that waits, which the run may not have reached yet.
    Signalled,
    /// A step that waits is done, and its result is the value of its signal.
    Resumed,
    TimedOut,
    /// The step that is done was the pivot.
    Pivoted,
    /// A reader is to look again: `retry` was called during an attempt, or a release lacks the step at which the run waits.
    Retried,
    /// A release has a function for the step at which the run has waited.
    WaitReplaced,
}

impl EventKind {
    pub(crate) fn message_type(self) -> &'static str {
        TYPES.iter().find(|(kind, _)| *kind == self).map_or("", |(_, name)| name)
    }
}

/// The message type of each kind.
const TYPES: [(EventKind, &str); 17] = [
    (EventKind::Started, "Started"),
    (EventKind::Done, "Done"),
    (EventKind::Refused, "Refused"),
    (EventKind::Unanswered, "Unanswered"),
    (EventKind::Cancelled, "Cancelled"),
    (EventKind::Expired, "Expired"),
    (EventKind::UndoAdded, "UndoAdded"),
    (EventKind::Undone, "Undone"),
    (EventKind::Abandoned, "Abandoned"),
    (EventKind::Ended, "Ended"),
    (EventKind::Waiting, "Waiting"),
    (EventKind::Signalled, "Signalled"),
    (EventKind::Resumed, "Resumed"),
    (EventKind::TimedOut, "TimedOut"),
    (EventKind::Pivoted, "Pivoted"),
    (EventKind::Retried, "Retried"),
    (EventKind::WaitReplaced, "WaitReplaced"),
];

#[derive(Clone, Debug)]
pub(crate) struct Event {
    pub(crate) kind: EventKind,
    pub(crate) step: Option<Rc<str>>,
    pub(crate) error: Option<Rc<str>>,
    pub(crate) body: Body,
    /// The commit sets these two.
    pub(crate) id: Uuid,
    pub(crate) at: Instant,
}

impl Event {
    pub(crate) fn new(kind: EventKind, step: Option<&Rc<str>>, error: Option<&str>) -> Self {
        Self { kind, step: step.cloned(), error: error.map(Rc::from), body: Body::none(), id: Uuid::nil(), at: 0.0 }
    }

    /// Whether it may keep its run from being done.
    pub(crate) fn turns(&self) -> bool {
        matches!(self.kind, EventKind::Refused | EventKind::Cancelled | EventKind::Expired | EventKind::Abandoned)
    }

    /// Only a start has a `plan`.
    pub(crate) fn row(&self, plan: Option<&Plan>, id: Uuid, time: Instant) -> Row {
        let mut headers = Vec::new();
        headers.extend(self.step.clone().map(|step| ("Step", step)));
        headers.extend(self.error.clone().map(|error| ("Error", error)));
        if let Some(Plan { steps, has_on_end, deadline, keep }) = plan {
            let (mut names, mut undos) = (String::new(), String::new());
            for step in steps {
                names = names + &step.name + "\n";
                undos.push(if step.has_undo { '1' } else { '0' });
                if step.is_pivot {
                    headers.push(("Pivot", Rc::clone(&step.name)));
                }
            }
            headers.extend([("Steps", names.into()), ("Undos", undos.into())]);
            if *has_on_end {
                headers.push(("OnEnd", "1".into()));
            }
            headers.extend(deadline.map(|at| ("Deadline", digits(at))));
            headers.extend(keep.map(|ms| ("Keep", digits(ms))));
        }
        let message_type = self.kind.message_type().into();
        let headers = (!headers.is_empty()).then(|| header_object(&headers).into());
        Row { message_type, id, time, expires: NEVER, headers, body: self.body.clone() }
    }
}

/// Headers are texts, and a whole number needs no parser of floats.
fn digits(ms: f64) -> Rc<str> {
    ms.max(0.0).ceil().to_u64().unwrap_or(u64::MAX).to_string().into()
}

fn header(row: &Row, name: &'static str) -> Option<String> {
    row.headers.as_ref().map(|headers| headers.value().field(name)).as_ref().and_then(Value::text)
}

impl RunHistory {
    /// `None`: damage has taken the start.
    pub(crate) fn of(rows: Vec<Row>) -> Option<Self> {
        let start = rows.first()?;
        let number = |name| header(start, name)?.parse().ok().map(float);
        let names = header(start, "Steps")?;
        let pivot = header(start, "Pivot");
        let mut steps = Vec::new();
        for (name, undo) in names.split('\n').zip(header(start, "Undos")?.bytes()) {
            let is_pivot = pivot.as_deref() == Some(name);
            steps.push(PlannedStep { name: name.into(), has_undo: undo == b'1', is_pivot, ..PlannedStep::default() });
        }
        let has_on_end = header(start, "OnEnd").is_some();
        let plan = Plan { steps, has_on_end, deadline: number("Deadline"), keep: number("Keep") };
        let mut events: Vec<Event> = Vec::new();
        for row in rows {
            let (kind, _) = TYPES.into_iter().find(|(_, name)| **name == *row.message_type)?;
            let mut step = header(&row, "Step").map(Rc::from);
            let mut error = header(&row, "Error").map(Rc::from);
            // The row of a timer has no headers.
            if kind == EventKind::TimedOut {
                step = events.iter().rfind(|event| event.kind == EventKind::Waiting).and_then(|wait| wait.step.clone());
            } else if kind == EventKind::Expired {
                error.get_or_insert_with(|| DEADLINE.into());
            }
            events.push(Event { kind, step, error, body: row.body, id: row.id, at: row.time });
        }
        Some(Self { plan, events })
    }
}
