//! TODO

pub(crate) mod columns;
pub mod conversation;
pub mod definitions;
pub(crate) mod delayed;
pub(crate) mod due;
pub(crate) mod failure;
pub(crate) mod history;
pub(crate) mod lane;
pub mod message;
pub(crate) mod notification;
pub(crate) mod queue;
pub(crate) mod ready_index;
pub(crate) mod record;
pub(crate) mod row_filter;
pub(crate) mod rows;
pub(crate) mod sequences;
pub(crate) mod stats;
pub(crate) mod transmission;
pub(crate) mod visibility;
