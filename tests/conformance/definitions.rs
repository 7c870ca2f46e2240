//! Definitions: defining, altering and dropping queues, services and priorities.

mod alter_service;
mod define;
mod defined_later;
mod drop_queue;
mod drop_service;
mod priorities;
mod queue_off;
