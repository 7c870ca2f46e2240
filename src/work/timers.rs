//! The due rows of timers. A large body is stored apart, so that the timer can fire or move without a copy of it.

use super::{VerbResult, Work};
use crate::base::{Body, EndpointId, Value};
use crate::model::conversation::Timer;
use crate::model::countdown::Countdown;
use crate::model::due::{timer_body, timer_record};
use crate::model::{Due, Read, Unreadable};
use crate::store::{Change, StoreName};

impl Work<'_> {
    pub(crate) fn put_timer(&mut self, id: EndpointId, timer: &Timer, body: &Body, countdown: Option<Countdown>) {
        let (due, mut body) = (Due::timer(id, timer), body.clone());
        if body.is_large() {
            self.put_body(due.body_key(), &body.value);
            body.value = Value::undefined().into();
        }
        self.put_due(&due, timer_record(id, &timer.name, &body, countdown));
    }

    pub(crate) fn drop_timer(&mut self, due: &Due, may_be_large: bool) {
        self.drop_due(due);
        if may_be_large {
            self.write(Change::Delete(StoreName::Bodies, due.body_key()));
        }
    }

    pub(crate) fn timer_body(&mut self, due: &Due) -> VerbResult<Read<Body>> {
        Ok(match timer_body(&self.get(StoreName::Due, due.key())?.unwrap_or_default()) {
            // Before format 4, a large body was in the row.
            Ok(body) if body.is_absent() => {
                let value = self.body(due.body_key())?.ok_or(Unreadable::Field("its body is missing"));
                value.map(|value| Body { value, ..body })
            }
            other => other,
        })
    }
}
