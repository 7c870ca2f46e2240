//! Checks the references to large bodies, and the bodies of the archive and of timers.

use std::collections::BTreeSet;

use super::{Audit, keys, records};
use crate::base::Result;
use crate::model::archive::{Archived, body_key};
use crate::model::due::{Due, DueKind, timer_body};
use crate::rules::archive::expiring_bodies;
use crate::store::{StoreName, Tx};
use crate::work::bodies::Reference;

impl Audit {
    /// Turns `bodies` from the stored keys into the keys of the rows that have a body, apart from archived rows and timers.
    pub(super) async fn follow_references(&mut self, tx: &Tx) -> Result<()> {
        let meta = keys(tx, StoreName::Meta).await?;
        let references: BTreeSet<Reference> = meta.iter().filter_map(Reference::from_key).collect();
        let stored = self.bodies.clone();
        for reference in &references {
            self.bodies.remove(&reference.location);
        }
        for reference in &references {
            if !reference.keys().iter().all(|key| meta.contains(key)) {
                self.find("body", reference, "it is not found from both ends");
            }
            // A lost body is reported with its row, if that still needs it.
            if !stored.contains(&reference.location) {
                self.lost_bodies.insert(reference.row.clone());
            } else if !self.bodies.insert(reference.row.clone()) {
                self.find("body", reference, "its row has another one");
            }
        }
        let mut rows = Vec::new();
        let archive = keys(tx, StoreName::Archive).await?;
        for (_, record) in records(tx, StoreName::Archive).await? {
            let Ok(archived) = Archived::read(&record) else { continue };
            if let Some(missing) = archived.lookups().iter().find(|lookup| !archive.contains(lookup)) {
                self.find("archive lookup", missing, "it is missing");
            }
            let Archived { key, run, .. } = archived;
            // A body is archived without a read, so it may have been lost before.
            let bodies = run.large_between(0, run.count).map(|index| body_key(&key, index));
            rows.extend(bodies.filter(|row| !self.lost_bodies.contains(row)));
        }
        let mut expiring = Vec::new();
        for (key, record) in records(tx, StoreName::Due).await? {
            let Some(due) = Due::read(&key.to_value()) else { continue };
            if due.kind == DueKind::Archive {
                expiring.push(expiring_bodies(&due));
            } else if timer_body(&record).is_ok_and(|body| body.is_absent()) {
                rows.push(due.body_key());
            }
        }
        for row in rows {
            if !self.bodies.remove(&row) {
                self.find("body", &row, "it is missing");
            }
        }
        // On a full disk, dropped rows are archived after their bodies. If the tab dies in between, the due row deletes those.
        self.bodies.retain(|body| !expiring.iter().any(|range| range.contains(body)));
        Ok(())
    }
}
