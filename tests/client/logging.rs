//! What reaches the `log` facade. The logger is the process's, so it keeps each thread's records apart.

use std::cell::RefCell;

use log::{Level, LevelFilter, Metadata, Record};

use crate::support::*;

thread_local! {
    static RECORDS: RefCell<Vec<(Level, String)>> = const { RefCell::new(Vec::new()) };
}

struct Logger;

impl log::Log for Logger {
    fn enabled(&self, _: &Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &Record<'_>) {
        RECORDS.with_borrow_mut(|records| records.push((record.level(), record.args().to_string())));
    }

    fn flush(&self) {}
}

#[apply(mount)]
async fn a_cause_is_logged_once_as_a_warning_and_once_as_an_error_when_it_is_final(shop: Shop) -> Result<()> {
    log::set_logger(&Logger).unwrap();
    log::set_max_level(LevelFilter::Info);
    let held = shop.orders.enqueue(&1).key("held").await?;
    shop.orders.enqueue(&2).key("postponed").await?;
    let answer = |order| Err::<(), _>(if order == 1 { "burnt".into() } else { HandlerError::retry_later("busy") });
    let _worker = shop.orders.activate(shop.handler(answer));
    shop.clock.advance(secs(120)).await;
    let [warning, error] = RECORDS.take().try_into().unwrap();
    assert_eq!((warning.0, error.0), (Level::Warn, Level::Error));
    for part in [&held.to_string(), "orders", "burnt"] {
        assert_has(&error.1, part);
    }
    Ok(())
}
