//! What `runtime::wait_for` needs to know of a verb that can wait.

use std::rc::Rc;

use crate::verbs::{Answer, Verb};

/// A long poll on a queue.
#[derive(Clone, Debug)]
pub(crate) struct Wait {
    pub(crate) queue: Rc<str>,
    /// The handle, group or message id that it is limited to.
    pub(crate) subject: Option<Rc<str>>,
    /// In milliseconds.
    pub(crate) timeout: f64,
}

impl Wait {
    pub(crate) fn new(queue: Rc<str>, id: Option<&str>, timeout: f64) -> Self {
        Self { queue, subject: id.map(|id| id.to_ascii_lowercase().into()), timeout }
    }
}

impl Verb {
    /// The queue and timeout of a verb that can wait for messages.
    pub(crate) fn wait(&self) -> Option<Wait> {
        let (queue, id, timeout) = match self {
            Self::Receive(queue, options, _) => {
                (queue, options.conversation.as_deref().or(options.group.as_deref()), options.timeout)
            }
            Self::GetConversationGroup(queue, timeout) => (queue, None, *timeout),
            _ => return None,
        };
        Some(Wait::new(Rc::clone(queue), id, timeout.unwrap_or(0.0)))
    }
}

/// A result that may be empty, in which case a long poll keeps waiting.
pub(crate) trait MaybeNothing {
    fn is_nothing(&self) -> bool;
}

impl MaybeNothing for Answer {
    fn is_nothing(&self) -> bool {
        match self {
            Self::Received(rows, _) => rows.is_empty(),
            Self::Group(group) => group.is_none(),
            _ => false,
        }
    }
}
