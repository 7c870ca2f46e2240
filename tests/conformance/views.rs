//! Reading without locks: views and statistics.

mod groups;
mod queries;
mod replays;
mod stats;
