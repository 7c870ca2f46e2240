//! Creating, changing and loading definitions. Must not use `verbs`, which alter and drop through `define::Defining`.

pub(crate) mod define;
pub(crate) mod load;
