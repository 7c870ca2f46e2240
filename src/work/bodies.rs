//! Large bodies, which are written once and stay where they are.
//!
//! A body is stored under the key of its first row, its *location*. When the message moves, the new row gets a
//! [`Reference`] to that location. The rules do not see this: they read, put and delete a body by its row's key. The reads
//! here follow references, and `runtime::body_references` maintains them. No key is ever used for a second body.

use super::{VerbResult, Work};
use crate::base::{CollectVec, Part, Result, Value, sort};
use crate::store::{Bound, Change, Key, Range, StoreName, Tx};

const TAG: &str = "body";

/// Says that a row's body is at a location. A body without references belongs to the row of its own key. A body with
/// references belongs to exactly their rows.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Reference {
    pub(crate) row: Key,
    pub(crate) location: Key,
}

impl Reference {
    /// Its two keys in `meta`, by which it is found from either end. Their values are never read.
    pub(crate) fn keys(&self) -> [Key; 2] {
        [(&self.row, 0, &self.location), (&self.location, 1, &self.row)]
            .map(|(from, end, to)| Key::list([TAG.into(), from.clone(), Key::from(end), to.clone()]))
    }

    pub(crate) fn from_key(key: &Key) -> Option<Self> {
        let Key::List(parts) = key else { return None };
        let [Key::Text(tag), from, end, to] = parts.as_slice() else { return None };
        let (row, location) = if *end == Key::from(0) { (from, to) } else { (to, from) };
        (**tag == *TAG).then(|| Self { row: row.clone(), location: location.clone() })
    }

    /// The references whose row or location is in a bounded range.
    pub(crate) async fn read(tx: &Tx, range: &Range) -> Result<Vec<Self>> {
        let Some((first, last)) = range.ends() else { return Ok(Vec::new()) };
        let key = |key: &Key, is_after: bool| Key::list([TAG.into(), key.clone(), (2 * u32::from(is_after)).into()]);
        let from = key(first, matches!(range.lower, Bound::Excluding(_)));
        let to = key(last, matches!(range.upper, Bound::Including(_)));
        let keys = tx.get_keys(StoreName::Meta, &Range::up_to(from, to), None).await?;
        Ok(keys.iter().filter_map(Self::from_key).collect_vec())
    }
}

/// The large body of a row. The storage transaction must include `meta`.
pub(crate) async fn read_body(tx: &Tx, row: &Key) -> Result<Option<Value>> {
    if let Some(body) = tx.get(StoreName::Bodies, row).await? {
        return Ok(Some(body));
    }
    match Reference::read(tx, &Range::only(row)).await?.iter().find(|reference| reference.row == *row) {
        Some(reference) => tx.get(StoreName::Bodies, &reference.location).await,
        None => Ok(None),
    }
}

/// The large bodies of the rows in a range, each as a list of the row's key and the body.
pub(super) async fn read_bodies(tx: &Tx, range: &Range) -> Result<Vec<Value>> {
    let mut rows = tx.get_keys(StoreName::Bodies, range, None).await?;
    let references = Reference::read(tx, range).await?;
    rows.retain(|row| references.iter().all(|reference| reference.location != *row));
    rows.extend(references.into_iter().map(|reference| reference.row).filter(|row| range.contains(row)));
    sort::ascending(&mut rows);
    rows.dedup();
    let mut bodies = Vec::new();
    for row in rows {
        bodies.extend(read_body(tx, &row).await?.map(|body| Value::list(vec![row.to_value(), body])));
    }
    Ok(bodies)
}

impl Work<'_> {
    /// The large body of a row. Until the next flush, [`Self::put_body`] can give it to another row without a copy.
    pub(crate) fn body(&mut self, row: Key) -> VerbResult<Option<Part>> {
        let body = self.get(StoreName::Bodies, row.clone())?;
        Ok(body.map(|body| Part::stored(body, self.reads.remember(row))))
    }

    /// A stand-in for the large body of a row, which is only good for [`Self::put_body`].
    pub(crate) fn unread_body(&mut self, row: Key) -> Part {
        Part::stored(Value::undefined(), self.reads.remember(row))
    }

    /// The large bodies of the rows in a range, each after its row's key.
    pub(crate) fn bodies(&mut self, range: Range) -> VerbResult<impl Iterator<Item = (Value, Value)>> {
        Ok(self.reads.answer(super::Request::Bodies(range))?.iter().map(|pair| (pair.item(0), pair.item(1))))
    }

    /// Stores the large body of a row.
    pub(crate) fn put_body(&mut self, row: Key, body: &Part) {
        self.write(match body.source() {
            // The source may itself be a reference. The runtime follows it.
            Some(location) => {
                let [key, _] = Reference { row, location }.keys();
                Change::Put(StoreName::Meta, key, Value::null())
            }
            None => Change::Put(StoreName::Bodies, row, body.value()),
        });
    }
}
