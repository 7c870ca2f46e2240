//! Damaged records: the audit, quarantine and repair.

mod audit;
mod bodies_lost;
mod corrupt;
mod derived_records;
pub(crate) mod quarantine;
mod quarantine_other_rows;
mod root_records;
#[cfg(not(target_arch = "wasm32"))]
mod rows_fuzz;
