//! A failure in the notification of any context, as `web::notification` writes it.

use std::rc::Rc;

use num_traits::ToPrimitive;

use crate::base::Value;
use crate::model::{Failed, FailedCall, Next, Recovered, Thrown};

pub(super) fn read(failed: &Value) -> Failed {
    let error = failed.field("error");
    let call = failed.field("call");
    let handle = text(failed, "conversationHandle");
    let next = [Next::Immediate, Next::ErrorQueue, Next::Rollback];
    let name = text(failed, "next");
    Failed {
        message_id: text(failed, "messageId"),
        queue: text(failed, "queue"),
        handle: Rc::clone(&handle),
        error: Thrown {
            name: text(&error, "name"),
            message: text(&error, "message"),
            code: error.field("code").text().map(Rc::from),
        },
        recovered: Recovered {
            attempts: failed.field("attempts").number().and_then(|count| count.to_u64()).unwrap_or(0),
            // A hold is a delay without a time.
            next: next.into_iter().find(|next| *next.name() == *name).unwrap_or(Next::Delayed),
            retry_at: failed.field("retryAt").number(),
            handle,
        },
        call: (!call.is_nothing()).then(|| FailedCall {
            run: text(&call, "run"),
            step: text(&call, "step"),
            is_undo: call.field("isUndo").boolean() == Some(true),
        }),
    }
}

fn text(object: &Value, name: &'static str) -> Rc<str> {
    object.field(name).text().unwrap_or_default().into()
}
