//! TODO

pub(crate) mod define;
pub(crate) mod load;
