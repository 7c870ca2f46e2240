//! Loads the stored definitions, and initializes a new database.

use std::rc::Rc;

use num_traits::ToPrimitive;

use super::define::{implicit_service, new_queue};
use crate::base::ids::text;
use crate::base::{Error, ErrorCode, Ids, Means, Result, Value};
use crate::model::{
    Catalog, Contract, DEFAULT, ERROR_QUEUE, FIRST_QUEUE, Kind, MessageType, Number, Numbers, Queue, SentBy,
    Unreadable, Validation,
};
use crate::store::{Direction, Key, Range, StoreName, Tx, VERSION};

/// Refuses any codec but the one that the database was created with, so that no context can write bodies in another form.
/// Each is undefined, or a list of the codec's id and a sample of its output.
pub(crate) fn check_codec(stored: &Value, given: &Value) -> Result<()> {
    let problem = match stored.item(0).text() {
        id if id == given.item(0).text() => return Ok(()),
        Some(id) => &format!("must be the codec \"{id}\", which this database was created with"),
        None => "can't be added to a database that was created without one. Open a broker with a new name",
    };
    Err(Error::invalid_argument("codec", problem).by(Means::Codec))
}

/// Returns the instance id, the birth record and the definitions. Stores them first if the database is new.
/// The flag says whether the database is new.
pub(crate) async fn birth(tx: &Tx, ids: &dyn Ids, codec: &Value) -> Result<(Rc<str>, Value, Catalog, bool)> {
    let key = Key::from("birth");
    if let Some(record) = tx.get(StoreName::Meta, &key).await? {
        let id = record
            .item(1)
            .text()
            .ok_or_else(|| Error::corrupt(StoreName::Meta.name(), &key, "the instance id is missing"))?;
        check_codec(&record.item(2), codec)?;
        return Ok((id.into(), record, load(tx).await?, false));
    }
    let id = text(ids.uuid());
    let record = Value::list(vec![Value::from(1u32), Value::from(&*id), codec.clone(), Value::from(VERSION)]);
    tx.put(StoreName::Meta, key, record.clone());
    let mut numbers = Numbers::default();
    let mut number = |kind| numbers.claim(kind, 1).to_u32().unwrap_or(FIRST_QUEUE);
    let queue = new_queue(ERROR_QUEUE, number(Number::Queue));
    let service = implicit_service(&queue, number(Number::Service));
    let stamp = numbers.claim(Number::Stamp, 1);
    tx.put(StoreName::Meta, Key::from("numbers"), numbers.record());
    tx.put(StoreName::Definitions, Kind::Queue.key(ERROR_QUEUE), queue.record());
    tx.put(StoreName::Definitions, Kind::Service.key(ERROR_QUEUE), service.record());
    tx.put(StoreName::Queues, Key::from(queue.number), Queue::new(queue.number, stamp).record());
    Ok((id, record, load(tx).await?, true))
}

pub(crate) async fn load(tx: &Tx) -> Result<Catalog> {
    let mut catalog = Catalog::default();
    catalog.message_types.insert(DEFAULT.into(), MessageType { validation: Validation::None });
    catalog.contracts.insert(DEFAULT.into(), Contract { entries: vec![(DEFAULT.into(), SentBy::Any)] });
    let records = tx.get_range(StoreName::Definitions, &Range::all(), None, Direction::Forward).await?;
    for (index, record) in records.iter().enumerate() {
        if let Err(problem) = catalog.read(record) {
            // An unreadable record does not reveal its key, so read the keys.
            let keys = tx.get_keys(StoreName::Definitions, &Range::all(), None).await?;
            pass_over(problem, keys.get(index))?;
        }
    }
    let first = tx.get(StoreName::Queues, &Key::from(FIRST_QUEUE)).await?;
    catalog.stamp = match first.map(|first| Queue::from_record(FIRST_QUEUE, &first)).transpose() {
        Ok(Some(first)) => first.stamp,
        Err(error) if !error.is_corrupt() => return Err(error),
        // Every queue record has the stamp. The first verb that needs this record repairs it.
        _ => {
            let queues = tx.get_range(StoreName::Queues, &Range::all(), None, Direction::Forward).await?;
            queues
                .iter()
                .filter_map(|queue| Queue::from_record(0, queue).ok())
                .map(|queue| queue.stamp)
                .max()
                .unwrap_or(0)
        }
    };
    Ok(catalog)
}

/// Handles an unreadable definition. A message type, contract or priority counts as undefined until the application
/// defines it again. A queue or service fails the load: rows refer to it by a number that only this record holds.
fn pass_over(problem: Unreadable, key: Option<&Key>) -> Result<()> {
    let key = key.cloned().unwrap_or(Key::Number(-1.0));
    let error = problem.at(StoreName::Definitions, &key);
    let Key::List(parts) = &key else { return Err(error) };
    let [Key::Number(kind), Key::Text(name)] = parts.as_slice() else { return Err(error) };
    let kind = Kind::ALL.into_iter().find(|known| f64::from(known.number()) == *kind);
    match kind {
        Some(Kind::MessageType | Kind::Contract | Kind::Priority) if error.is_corrupt() => Ok(()),
        Some(kind @ (Kind::Queue | Kind::Service)) if error.is_corrupt() => {
            let what = if kind == Kind::Queue { "queue" } else { "service" };
            let text = format!(
                "The definition of the {what} \"{name}\" can't be read, and nothing else says what it was. Its messages are still there. Put the record of the object store \"definitions\" back if there is a copy of it, or begin anew: delete the broker."
            );
            let named = Error::new(ErrorCode::StorageCorrupt, text).with("store", StoreName::Definitions.name());
            Err(named.with("key", key.to_value()).with(what, &**name).by(Means::Delete))
        }
        _ => Err(error),
    }
}
