//! Numbers that are given out only once (order and conversation numbers), and due rows.

use litemap::LiteMap;

use crate::base::Value;
use crate::model::{CONVERSATIONS, Due, Number, Numbers, message};
use crate::store::{Change, StoreName};
use crate::work::Work;
use crate::work::interrupt::VerbResult;

/// Order numbers are claimed in blocks of this size. So `queuingOrder` is unique across queues but has gaps, and rows
/// that a service brings to another queue sort by block, not by time.
const ORDERS: u64 = 65_536;

impl Work<'_> {
    /// Stores a due row, and puts its time into the notification for the pollers.
    pub(crate) fn put_due(&mut self, due: &Due, record: Value) {
        self.changes.notification.due_by(due.at);
        self.write(Change::Put(StoreName::Due, due.key(), record));
    }

    pub(crate) fn drop_due(&mut self, due: &Due) {
        self.write(Change::Delete(StoreName::Due, due.key()));
    }

    /// Ensures that every queue has enough order numbers left for its pending rows.
    pub(crate) fn claim_orders(&mut self) -> VerbResult<()> {
        let mut wanted: LiteMap<u32, u64> = LiteMap::new();
        for index in 0..self.changes.pending.len() {
            let pending =
                self.changes.pending.get(index).map(|pending| (pending.service, message::count(pending.rows.len())));
            if let Some((service, rows)) = pending {
                *wanted.entry(self.queue_of(service)?.number).or_default() += rows;
            }
        }
        for (number, count) in wanted.iter() {
            self.reserve_orders(*number, *count)?;
        }
        Ok(())
    }

    /// Ensures that a queue has `count` order numbers left.
    pub(crate) fn reserve_orders(&mut self, number: u32, count: u64) -> VerbResult<()> {
        let queue = self.queue(number)?;
        if queue.next_order + count > queue.end_of_orders {
            // More rows than one block holds take several consecutive blocks.
            let size = count.div_ceil(ORDERS).max(1) * ORDERS;
            let first = self.claim(Number::Order, size)?;
            self.change_queue(number, |queue| (queue.next_order, queue.end_of_orders) = (first, first + size));
        }
        Ok(())
    }

    /// Takes `count` order numbers of a service's queue and returns the first.
    pub(crate) fn orders(&mut self, service: u32, count: u64) -> VerbResult<u64> {
        let number = self.queue_of(service)?.number;
        let first = self.queue(number)?.next_order;
        self.change_queue(number, |queue| queue.next_order += count);
        Ok(first)
    }

    /// The number of a new lane, or of a conversation that a remote broker begins. If no number is left, this commit
    /// claims a new block. BEGIN DIALOG gets its number before it runs instead, because its handle must not change.
    pub(crate) fn conversation_number(&mut self) -> VerbResult<u64> {
        let (next, end) = self.changes.block;
        if next < end {
            self.changes.block.0 += 1;
            return Ok(next);
        }
        if let Some(number) = self.context.next_number() {
            return Ok(number);
        }
        let first = self.claim(Number::Conversation, CONVERSATIONS)?;
        self.changes.block = (first + 1, first + CONVERSATIONS);
        Ok(first)
    }

    /// Claims `count` unused numbers of a kind and returns the first.
    pub(crate) fn claim(&mut self, number: Number, count: u64) -> VerbResult<u64> {
        self.change_numbers(|numbers| numbers.claim(number, count))
    }

    /// Changes the [`Numbers`] record. A dry run writes nothing, so it returns a default.
    pub(crate) fn change_numbers<T: Default>(&mut self, change: impl FnOnce(&mut Numbers) -> T) -> VerbResult<T> {
        if self.is_dry_run() {
            return Ok(T::default());
        }
        let mut numbers = self.numbers()?;
        let changed = change(&mut numbers);
        self.save_numbers(numbers);
        Ok(changed)
    }

    /// Counts `gone` fewer delayed messages.
    pub(crate) fn uncount_delayed(&mut self, gone: u64) -> VerbResult<()> {
        self.change_numbers(|numbers| numbers.delayed = numbers.delayed.saturating_sub(gone))
    }

    fn save_numbers(&mut self, numbers: Numbers) {
        self.write(Change::Put(StoreName::Meta, Numbers::key(), numbers.record()));
        self.changes.numbers = Some(numbers);
    }

    /// The [`Numbers`] record, with this unit of work's changes.
    pub(crate) fn numbers(&mut self) -> VerbResult<Numbers> {
        if let Some(numbers) = &self.changes.numbers {
            return Ok(numbers.clone());
        }
        let record = self.get(StoreName::Meta, Numbers::key())?;
        let numbers = Numbers::read(record.as_ref())?;
        self.changes.numbers = Some(numbers.clone());
        Ok(numbers)
    }
}
