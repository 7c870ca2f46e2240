//! Deletes a broker with what is staged for it.

use std::rc::Rc;

use futures_util::FutureExt;

use super::record::Stored;
use super::source::{Access, Source};
use crate::base::{CollectVec, Error, Result, Value, join_all};
use crate::model::relay::RelayCheckpoint;
use crate::store::{Key, StoreName, delete_when_free, open_existing};
use crate::web::registry;

/// Deletes the database `name`, its own staging databases and those in `others`, and empties the application's staging
/// stores. Brokers that have it open close first, in every tab. It waits for a frozen one.
pub(crate) async fn delete_broker(name: &str, mut others: Vec<String>) -> Result<()> {
    let known = registry::close_for_deletion(name);
    others.extend([name.to_owned(), Source::own("outbox", name).database, Source::own("leaving", name).database]);
    // All requests go out at once, so that no later open comes between them.
    let mut steps = vec![empty_sources(name, known, &others).boxed_local()];
    steps.extend(others.iter().map(|database| delete_when_free(database).boxed_local()));
    join_all(steps).await.into_iter().collect()
}

/// Its connection holds back the deletion, and so the next broker of this name, until the stores are empty.
async fn empty_sources(name: &str, known: Option<Vec<Rc<str>>>, deleted: &[String]) -> Result<()> {
    let is_kept = |name: &Rc<str>| Source::named(name).filter(|source| !deleted.contains(&source.database));
    if known.as_ref().is_some_and(|names| !names.iter().any(|name| is_kept(name).is_some())) {
        return Ok(());
    }
    // A database that can't be read is deleted all the same.
    let database = open_existing(name).await.ok().flatten();
    let mut names = known.unwrap_or_default();
    if let Some(Ok(meta)) = database.as_ref().map(|own| Access::begin(own, StoreName::Meta.name(), "readonly")) {
        let keys = meta.result(meta.store.get_all_keys()).await.unwrap_or_default().items();
        let stored = keys.iter().filter_map(Key::from_value).filter_map(|key| RelayCheckpoint::source(&key));
        names.extend(stored.filter(|name| !names.contains(name)).collect_vec());
    }
    let mut emptied = Ok(());
    for source in names.iter().filter_map(is_kept) {
        emptied = emptied.and(empty(&source).await.map_err(|error| {
            let advice = "The broker was deleted. Clear that store, or the next broker of this name gets its messages.";
            Error::new(error.code(), format!("{error} {advice}")).with("database", Value::from(&*source.database))
        }));
    }
    emptied
}

async fn empty(source: &Source) -> Result<()> {
    // Not `connect`: Firefox up to 140 lists no database while a deletion is blocked.
    if !source.open().await? {
        return Ok(());
    }
    let staged = async |access: &Access| access.delete_chosen(&|value| Some(!matches!(value, Stored::Foreign))).await;
    match source.transact("readwrite", staged).await {
        // It is no staging store, or not any more.
        Err(error) if !error.is_storage() => Ok(()),
        emptied => emptied.map(drop),
    }
}
