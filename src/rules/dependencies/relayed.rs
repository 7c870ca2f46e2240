//! What a relay adds to the node of a message.

use super::cancellations;
use crate::base::Instant;
use crate::model::MessageRef;
use crate::model::dependency::Node;
use crate::work::{VerbResult, Work};

/// The default is that of a message that was not staged.
#[derive(Debug, Default)]
pub(crate) struct FromRelay {
    /// By the staging clock.
    pub(crate) staged_at: Option<Instant>,
    pub(crate) lacks_body: bool,
}

impl FromRelay {
    pub(crate) fn apply(
        &self,
        work: &mut Work<'_>,
        node: Option<Node>,
        message: MessageRef,
    ) -> VerbResult<Option<Node>> {
        let Some(staged_at) = self.staged_at else { return Ok(node) };
        let Some(node) = node.or_else(|| self.lacks_body.then(|| Node::new(message))) else { return Ok(None) };
        let hold = cancellations::hold(work, &node.waits, staged_at)?;
        Ok(Some(Node { hold, lacks_body: self.lacks_body, ..node }))
    }
}
