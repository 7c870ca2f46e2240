//! Closes idle brokers whose database the browser has deleted. They would notice that only at the application's next call.

use std::time::Duration;

use super::open_connection;
use crate::base::browser::sleep;
use crate::store::{Mode, StoreName};

const FIRST_PAUSE: Duration = Duration::from_millis(50);
/// With doubling pauses, they last for almost a minute. After that, the next call reports what is wrong.
const ATTEMPTS: u32 = 10;

/// Reconnects after a lost connection. [`Core::check_database`](crate::runtime::core::Core::check_database) does the closing.
pub(super) async fn check(name: String) {
    let mut pause = FIRST_PAUSE;
    for _ in 0..ATTEMPTS {
        let Some(core) = open_connection(&name).map(|connection| connection.root.core.clone()) else { return };
        let check = core.transact(&[StoreName::Meta], Mode::ReadOnly, async |tx| core.check_database(tx).await);
        if check.await.is_ok() || core.closed.get() {
            return;
        }
        // Chromium refuses to open a database while it is still clearing the site's data.
        sleep(pause).await;
        pause = pause.saturating_mul(2);
    }
}
