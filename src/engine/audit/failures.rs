//! Says which lookups the failed messages need.

use num_traits::ToPrimitive;

use super::Audit;
use crate::model::Conversation;
use crate::model::failure_lookup::FailureLookup;
use crate::store::Key;

impl Audit {
    pub(super) fn failure_lookups(&self, conversation: &Conversation) -> Vec<Key> {
        let mut keys = Vec::new();
        for lookup in FailureLookup::all(Some(conversation)) {
            let (class, number) = lookup.row;
            let mut runs = self.runs.get(&lookup.side).into_iter().flatten();
            let run = runs.find(|run| run.class == class && (run.first()..=run.last).contains(&number));
            let id = run.and_then(|run| Some(run.id_of((number - run.first()).to_usize()?)));
            keys.extend(id.map(|id| lookup.by_id(&id)).into_iter().chain([lookup.by_source()]));
        }
        keys
    }
}
