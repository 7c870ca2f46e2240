use std::cell::RefCell;
use std::rc::Rc;

pub(crate) use pocket_broker::client::Result;
pub(crate) use pocket_broker::prelude::*;
pub(crate) use pocket_broker::testing::TestClock;
pub(crate) use serde::{Deserialize, Serialize};

/// `#[apply(mount)]` makes a test of a function that takes a [`Shop`]. Natively it runs on an executor that knows nothing of the client.
macro_rules! mount {
    ($(#[$attribute:meta])* async fn $name:ident $($rest:tt)+) => {
        $(#[$attribute])*
        async fn $name $($rest)+

        mod $name {
            use crate::support::Shop;

            #[cfg(not(target_arch = "wasm32"))]
            #[test]
            fn test() {
                futures_executor::block_on(async { super::$name(Shop::open().await).await.unwrap() });
            }

            #[cfg(target_arch = "wasm32")]
            #[wasm_bindgen_test::wasm_bindgen_test]
            async fn test() {
                super::$name(Shop::open().await).await.unwrap();
            }
        }
    };
}

/// A client in memory, whose orders are numbers.
pub(crate) struct Shop {
    pub(crate) clock: TestClock,
    pub(crate) client: Client,
    pub(crate) orders: Queue<u32>,
    pub(crate) handled: Log<u32>,
    pub(crate) errors: Log<ClientError>,
}

impl Shop {
    pub(crate) async fn open() -> Self {
        let (clock, errors) = (TestClock::new(), Log::default());
        let client = Client::builder("shop").in_memory().clock(&clock).on_critical_error(errors.writer());
        let client = client.open().await.unwrap();
        let orders = client.queue("orders").keep_outcomes(Duration::MAX).await.unwrap();
        Self { clock, client, orders, handled: Log::default(), errors }
    }

    /// A handler that logs each order, and returns what `answer` says.
    pub(crate) fn handler<O>(&self, answer: fn(u32) -> O) -> impl AsyncFn(u32) -> O + use<O> {
        let log = self.handled.writer();
        async move |order| {
            log(order);
            answer(order)
        }
    }

    /// Advances the clock, and returns the orders that reached a handler since the last call.
    pub(crate) async fn handled_after(&self, seconds: u64) -> Vec<u32> {
        self.clock.advance(secs(seconds)).await;
        self.handled.take()
    }

    pub(crate) async fn states(&self) -> Vec<(u32, PendingState)> {
        self.clock.advance(Duration::ZERO).await;
        self.orders.pending().await.unwrap().into_iter().map(|order| (order.body.unwrap(), order.state)).collect()
    }

    pub(crate) async fn last_error(&self) -> String {
        self.orders.pending().await.unwrap().remove(0).last_error.unwrap()
    }
}

pub(crate) struct Log<T>(Rc<RefCell<Vec<T>>>);

impl<T> Default for Log<T> {
    fn default() -> Self {
        Self(Rc::default())
    }
}

impl<T> Log<T> {
    pub(crate) fn writer(&self) -> impl Fn(T) + use<T> {
        let log = Rc::clone(&self.0);
        move |entry| log.borrow_mut().push(entry)
    }

    pub(crate) fn take(&self) -> Vec<T> {
        self.0.take()
    }
}

pub(crate) fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

#[track_caller]
pub(crate) fn assert_has(text: impl ToString, part: &str) {
    let text = text.to_string();
    assert!(text.contains(part), "{text:?} lacks {part:?}");
}
