//! What a relay adds to the node of a message.

use super::cancellations;
use crate::base::Instant;
use crate::model::dependency::Node;
use crate::model::{MessageRef, Thrown};
use crate::work::{VerbResult, Work};

/// The default is that of a message that was not staged.
#[derive(Debug, Default)]
pub(crate) struct FromRelay {
    /// By the staging clock.
    pub(crate) staged_at: Option<Instant>,
    pub(crate) lacks_body: bool,
    /// Why the message is invalid.
    pub(crate) problem: Option<Thrown>,
}

impl FromRelay {
    pub(crate) fn apply(
        &self,
        work: &mut Work<'_>,
        node: Option<Node>,
        message: MessageRef,
    ) -> VerbResult<Option<Node>> {
        let Some(staged_at) = self.staged_at else { return Ok(node) };
        let needs_node = self.lacks_body || self.problem.is_some();
        let Some(node) = node.or_else(|| needs_node.then(|| Node::new(message))) else { return Ok(None) };
        let hold = cancellations::hold(work, &node.waits, staged_at)?;
        let mut node = Node { hold, lacks_body: self.lacks_body, ..node };
        self.problem.iter().for_each(|problem| node.hold_as_invalid(problem));
        Ok(Some(node))
    }
}
