//! Records of `members` that a unit of work reads after changing them. No flush comes between the verbs of a
//! transaction, so these changes stay in memory and are merged into the reads. Each record is then written once.

use num_traits::ToPrimitive;

use crate::base::{CollectVec, Value};
use crate::store::{Key, Range, StoreName};
use crate::work::Work;
use crate::work::interrupt::VerbResult;

impl Work<'_> {
    pub(crate) fn member(&mut self, key: Key) -> VerbResult<Option<Value>> {
        match self.changes.members.get(&key) {
            Some(changed) => Ok(changed.clone()),
            None => self.get(StoreName::Members, key),
        }
    }

    /// `None` deletes the record.
    pub(crate) fn set_member(&mut self, key: Key, record: Option<Value>) {
        self.changes.set_member(key, record);
    }

    /// The keys of a range, in their order.
    pub(crate) fn member_keys(&mut self, range: Range, limit: Option<u32>) -> VerbResult<Vec<Value>> {
        let most = limit.and_then(|limit| limit.to_usize()).unwrap_or(usize::MAX);
        let (mut keys, mut deleted) = (Vec::new(), 0);
        for (key, record) in range.entries_of(&self.changes.members) {
            match record {
                _ if keys.len() == most => break,
                Some(_) => keys.push(key.clone()),
                None => deleted += 1,
            }
        }
        let stored = self.get_keys(StoreName::Members, range, limit.map(|limit| limit + deleted))?.to_vec();
        if keys.is_empty() && deleted == 0 {
            return Ok(stored);
        }
        for key in stored.iter().filter_map(Key::from_value).filter(|key| !self.changes.members.contains_key(key)) {
            keys.insert(keys.partition_point(|other| *other < key), key);
        }
        Ok(keys.iter().take(most).map(Key::to_value).collect_vec())
    }

    /// The records of a range with their keys, in no order.
    pub(crate) fn members(&mut self, range: Range) -> VerbResult<Vec<(Key, Value)>> {
        self.reads.want_range(StoreName::Members, range.clone(), None);
        let keys = self.get_keys(StoreName::Members, range.clone(), None)?.to_vec();
        let stored = keys.iter().zip(self.get_range(StoreName::Members, range.clone(), None)?);
        let mut found: Vec<_> =
            stored.filter_map(|(key, record)| Some((Key::from_value(key)?, record.clone()))).collect_vec();
        found.retain(|(key, _)| !self.changes.members.contains_key(key));
        found.extend(
            range.entries_of(&self.changes.members).filter_map(|(key, record)| Some((key.clone(), record.clone()?))),
        );
        Ok(found)
    }
}
