//! The reorder buffer: messages from a remote broker that arrived before their predecessors.

use super::Interval;
use crate::base::{CollectVec, Value};
use crate::model::record::{self, Fields, Read};

/// An endpoint's parked rows (status 2).
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Ahead {
    /// Their sequence numbers, in ascending order.
    pub(crate) parked: Vec<Interval>,
    /// The size of their bodies and headers.
    pub(crate) bytes: f64,
    /// The sequence number of the peer's EndDialog or Error, once it has arrived. No message follows it.
    pub(crate) last: Option<u64>,
}

impl Ahead {
    /// Whether this number is parked.
    pub(crate) fn has(&self, number: u64) -> bool {
        self.parked.iter().any(|interval| (interval.from..interval.to).contains(&number))
    }

    /// Whether a higher number is parked.
    pub(crate) fn has_behind(&self, number: u64) -> bool {
        self.parked.last().is_some_and(|interval| interval.to > number + 1)
    }

    /// Adds a number that is not parked yet.
    pub(crate) fn park(&mut self, number: u64, size: f64) {
        self.bytes += size;
        let index = self.parked.partition_point(|interval| interval.to < number);
        match self.parked.get_mut(index) {
            Some(interval) if interval.to == number => {
                interval.to += 1;
                let to = interval.to;
                if let Some(next) = self.parked.get(index + 1).copied().filter(|next| next.from == to) {
                    self.parked.remove(index + 1);
                    if let Some(interval) = self.parked.get_mut(index) {
                        interval.to = next.to;
                    }
                }
            }
            Some(interval) if interval.from == number + 1 => interval.from = number,
            _ => self.parked.insert(index, Interval { from: number, to: number + 1 }),
        }
    }

    /// The end of the first interval if it begins at `number`, and otherwise `number`.
    pub(crate) fn end_of(&self, number: u64) -> u64 {
        self.parked.first().filter(|first| first.from == number).map_or(number, |first| first.to)
    }

    /// Removes the first interval, after the gap before it has closed.
    pub(crate) fn take(&mut self, size: f64) {
        if !self.parked.is_empty() {
            self.parked.remove(0);
        }
        self.bytes = if self.parked.is_empty() { 0.0 } else { (self.bytes - size).max(0.0) };
    }

    /// The end of the interval that contains `number`, or `number` if there is none.
    pub(crate) fn end_of_stretch(&self, number: u64) -> u64 {
        let stretch = self.parked.iter().find(|interval| (interval.from..interval.to).contains(&number));
        stretch.map_or(number, |interval| interval.to)
    }

    /// Removes `from..to`, so that those rows can arrive again, and returns their count. `left` is the size of the rest.
    pub(crate) fn forget(&mut self, from: u64, to: u64, left: f64) -> u64 {
        let before = self.count();
        let parts = self.parked.iter().flat_map(|interval| {
            let left = Interval { from: interval.from, to: interval.to.min(from) };
            [left, Interval { from: interval.from.max(to), to: interval.to }]
        });
        self.parked = parts.filter(|part| part.from < part.to).collect_vec();
        self.bytes = left;
        before - self.count()
    }

    pub(crate) fn count(&self) -> u64 {
        self.parked.iter().map(|interval| interval.to - interval.from).sum()
    }

    pub(crate) fn record(&self) -> Value {
        let mut record = vec![Value::from(self.bytes), self.last.map_or_else(Value::null, record::value)];
        record.extend(self.parked.iter().flat_map(|interval| [interval.from, interval.to].map(record::value)));
        Value::list(record)
    }

    pub(crate) fn read(value: &Value) -> Read<Self> {
        if !value.is_list() {
            return Ok(Self::default());
        }
        let mut fields = Fields::part(value)?;
        let (bytes, last) = (fields.float()?, fields.optional_number()?);
        let mut parked = Vec::new();
        while let Some(from) = fields.optional_number()? {
            parked.push(Interval { from, to: fields.number()? });
        }
        Ok(Self { parked, bytes, last })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(numbers: &[u64]) -> Ahead {
        let mut ahead = Ahead::default();
        for number in numbers {
            ahead.park(*number, 10.0);
        }
        ahead
    }

    fn stretches(ahead: &Ahead) -> Vec<(u64, u64)> {
        ahead.parked.iter().map(|interval| (interval.from, interval.to)).collect()
    }

    #[test]
    fn parked_numbers_form_the_same_intervals_in_any_arrival_order() {
        let numbers = [3, 4, 5, 7, 9, 10];
        let mut orders = vec![numbers.to_vec()];
        for index in 0..numbers.len() {
            let mut other = numbers.to_vec();
            other.rotate_left(index);
            orders.push(other.clone());
            other.reverse();
            orders.push(other);
        }
        orders.push(vec![3, 5, 4, 9, 7, 10]);
        for order in orders {
            let ahead = of(&order);
            assert_eq!(stretches(&ahead), [(3, 6), (7, 8), (9, 11)], "{order:?}");
            assert_eq!((ahead.count(), ahead.bytes), (6, 60.0));
            assert_eq!(Ahead::read(&ahead.record()).ok(), Some(ahead));
        }
    }

    #[test]
    fn take_removes_the_whole_first_interval() {
        let mut ahead = of(&[3, 4, 7]);
        assert_eq!((ahead.end_of(2), ahead.end_of(3), ahead.end_of(7)), (2, 5, 7));
        assert!(ahead.has(4) && !ahead.has(5) && ahead.has_behind(6) && !ahead.has_behind(7));
        ahead.take(20.0);
        assert_eq!((stretches(&ahead), ahead.bytes), (vec![(7, 8)], 10.0));
        assert_eq!(ahead.forget(7, 8, 0.0), 1);
        assert_eq!((ahead.count(), ahead.bytes), (0, 0.0));
    }

    #[test]
    fn forgetting_the_middle_of_an_interval_splits_it() {
        let mut ahead = of(&[3, 4, 5, 6]);
        assert_eq!(ahead.forget(4, 6, 20.0), 2);
        assert_eq!((stretches(&ahead), ahead.bytes), (vec![(3, 4), (6, 7)], 20.0));
    }
}
