//! How long a conversation waits after its transport could not take a message.

use crate::base::{Ids, doubled};

/// The first and the longest wait, in milliseconds.
const FIRST: f64 = 1_000.0;
const LONGEST: f64 = 60_000.0;
/// The longest that a transport may ask for.
const LONGEST_ASKED: f64 = 3_600_000.0;
/// The random share of a wait, up or down, so that conversations that failed together do not retry together.
const JITTER: f64 = 0.2;

/// The wait after `attempts` consecutive failures. A wait that the transport `asked` for takes precedence.
pub(crate) fn wait(ids: &dyn Ids, attempts: u64, asked: Option<f64>) -> f64 {
    if let Some(asked) = asked.filter(|asked| !asked.is_nan()) {
        // From the second failure on there is a minimum, so that asking for no wait can't cause a busy loop.
        return asked.clamp(if attempts > 1 { FIRST } else { 0.0 }, LONGEST_ASKED);
    }
    let length = doubled(FIRST, attempts.saturating_sub(1), LONGEST);
    let random = ids.uuid().as_bytes().last().copied().map_or(0.5, |byte| f64::from(byte) / 255.0);
    length * (1.0 - JITTER + 2.0 * JITTER * random)
}

#[cfg(test)]
mod tests {
    use super::wait;
    use crate::base::Ids;

    struct Fixed(u8);

    impl Ids for Fixed {
        fn fill(&self, bytes: &mut [u8]) {
            bytes.fill(self.0);
        }
    }

    #[test]
    fn the_wait_doubles_from_one_second_to_a_minute_with_jitter() {
        let waits = |random: u8| (1..=9).map(|attempts| wait(&Fixed(random), attempts, None)).collect::<Vec<_>>();
        assert_eq!(waits(0), [800.0, 1_600.0, 3_200.0, 6_400.0, 12_800.0, 25_600.0, 48_000.0, 48_000.0, 48_000.0]);
        let longest: Vec<_> = waits(255).iter().map(|wait| wait.round()).collect();
        assert_eq!(longest, [1_200.0, 2_400.0, 4_800.0, 9_600.0, 19_200.0, 38_400.0, 72_000.0, 72_000.0, 72_000.0]);
        assert!(wait(&Fixed(9), u64::MAX, None) < 72_000.0);
    }

    #[test]
    fn a_wait_requested_by_the_transport_replaces_the_back_off_up_to_an_hour() {
        assert_eq!(wait(&Fixed(0), 1, Some(30.0)), 30.0);
        assert_eq!(wait(&Fixed(0), 2, Some(30.0)), 1_000.0, "or it would be asked again and again");
        assert_eq!(wait(&Fixed(0), 1, Some(f64::INFINITY)), 3_600_000.0);
        assert_eq!(wait(&Fixed(0), 5, Some(7_200_000.0)), 3_600_000.0);
        assert_eq!(wait(&Fixed(0), 1, Some(-5.0)), 0.0);
        assert_eq!(wait(&Fixed(0), 1, Some(f64::NAN)), 800.0);
    }
}
