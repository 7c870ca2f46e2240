//! A call costs what it touches, by counts of storage transactions, requests and records read.

mod growth;
mod sagas;
mod unrelated;
