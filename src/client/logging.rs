//! The client's log.

use std::fmt::Display;

use futures_util::FutureExt;
use log::{Level, LevelFilter};

use super::platform;

/// Logs through the `log` facade. An application without a logger must still learn of a failure, so it gets errors and
/// warnings on the console.
pub(super) fn log(level: Level, text: impl Display + 'static) {
    // In a task of its own, because a logger is the application's code, which must not run inside a commit.
    let write = async move {
        if log::max_level() != LevelFilter::Off {
            log::log!(target: "pocket_broker", level, "{text}");
        } else if level <= Level::Warn {
            platform::print(&format!("pocket-broker: {text}"));
        }
    };
    platform::spawn(write.boxed_local());
}
