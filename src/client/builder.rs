//! Opening a client.

use std::fmt;
use std::rc::Rc;
use std::time::Duration;

use futures_util::FutureExt;
use log::Level;

use super::connection::{Connection, in_task};
use super::delayed::DelayedDelivery;
use super::delayed_store::{Adapter, DelayedStore};
use super::error::{ClientError, Result};
use super::handle::Client;
use super::logging::log;
use super::platform;
use super::refusals::Refusals;
use super::settings::Settings;
use super::signals::Signals;
use super::testing::TestClock;
use super::time::millis;
use crate::base::Error;
use crate::broker::LOCK_TIMEOUT;
use crate::custom_store;
use crate::model::ERROR_QUEUE;
use crate::store::Durability;

/// The options of a [`Client`]. See [`Client::builder`].
#[derive(Clone)]
#[must_use = "call `open`"]
pub struct ClientBuilder {
    pub(super) settings: Settings,
    has_dispatch_time: bool,
    clock: Option<TestClock>,
    on_error: Rc<dyn Fn(ClientError)>,
    refusals: Refusals,
}

impl Client {
    /// Begins to open the broker in the IndexedDB database `name`.
    pub fn builder(name: impl Into<String>) -> ClientBuilder {
        ClientBuilder {
            settings: Settings { name: name.into(), lock_timeout: LOCK_TIMEOUT, ..Settings::default() },
            has_dispatch_time: false,
            clock: None,
            on_error: Rc::new(|error| log(Level::Error, error)),
            refusals: Refusals::default(),
        }
    }
}

impl ClientBuilder {
    /// Keeps everything in memory, for this client and its clones alone. This also works outside a browser: see
    /// [`testing`](super::testing).
    pub fn in_memory(mut self) -> Self {
        self.settings.is_in_memory = true;
        self
    }

    /// Uses a clock that only the test advances.
    pub fn clock(mut self, clock: &TestClock) -> Self {
        self.clock = Some(clock.clone());
        self
    }

    /// What a commit waits for. The default is [`Durability::Strict`].
    pub fn durability(mut self, durability: Durability) -> Self {
        self.settings.durability = durability;
        self
    }

    /// How long a call waits for a conversation that a transaction holds, before it fails with `GroupLocked`. The
    /// default is 5 seconds.
    pub fn lock_timeout(mut self, timeout: Duration) -> Self {
        self.settings.lock_timeout = millis(timeout);
        self
    }

    /// The settings of delayed delivery.
    pub fn delayed_delivery(mut self, settings: DelayedDelivery) -> Self {
        self.settings.delayed = settings.settings;
        self.has_dispatch_time = settings.has_dispatch_time;
        self
    }

    /// Keeps delayed messages in a store of your own, instead of the broker's database.
    pub fn delayed_store(mut self, store: impl DelayedStore) -> Self {
        self.settings.delayed_store = Some((Rc::new(Adapter(Rc::new(store))), custom_store::backend));
        self
    }

    /// Receives the errors that no call returns: a worker can't use the storage, a [`DelayedStore`] keeps failing, or
    /// the database was deleted or upgraded. By default they are [logged](Client::failures) as errors.
    pub fn on_critical_error(mut self, listener: impl Fn(ClientError) + 'static) -> Self {
        self.on_error = Rc::new(listener);
        self
    }

    /// Says which errors of the type `E` are refusals. In this client's handlers and steps, `?` then turns such an error
    /// into [`HandlerError::give_up`](super::HandlerError::give_up). Call it once for each type of error.
    ///
    /// ```
    /// # use pocket_broker::prelude::*;
    /// # struct ApiError { status: u16 }
    /// let builder = Client::builder("shop").give_up_if(|error: &ApiError| error.status == 422);
    /// ```
    ///
    /// `E` is the type that reaches the `?`. If anyhow wraps your errors, take an `&anyhow::Error` and downcast it.
    pub fn give_up_if<E: 'static>(mut self, is_refusal: impl Fn(&E) -> bool + 'static) -> Self {
        self.refusals.add(is_refusal);
        self
    }

    /// Opens the broker, and creates it if it is missing.
    ///
    /// # Errors
    /// - `StorageUnavailable`, `UpgradeBlocked` or `VersionTooNew` if the database can't be opened.
    /// - `InvalidArgument` if it is encrypted, or is open in this tab with other options.
    /// - `NotSupported` outside a browser, unless it is [`in_memory`](Self::in_memory).
    pub async fn open(self) -> Result<Client> {
        let Self { mut settings, has_dispatch_time, clock, on_error, refusals } = self;
        if settings.name.is_empty() {
            return Err(Error::invalid_argument("name", "is empty. Give the broker's database a name").into());
        }
        settings.clock = clock.as_ref().map(TestClock::ports);
        let error_queue = Rc::clone(&settings.delayed.error_queue);
        let signals = Rc::new(Signals::new(move |error| {
            let on_error = Rc::clone(&on_error);
            // In a separate task, so that no application code runs inside a commit.
            platform::spawn(async move { on_error(error) }.boxed_local());
        }));
        let test_clock = clock.clone();
        let open = async move {
            let broker = platform::open(settings, &signals).await?;
            Ok(Connection {
                #[cfg(target_arch = "wasm32")]
                relay: super::outbox::start_relay(&broker),
                broker,
                signals,
                test_clock,
                refusals,
            })
        };
        let client = Client { connection: Rc::new(in_task(open).await?) };
        if has_dispatch_time {
            client.connection.core.poller.has_dispatch_time.set(true);
        }
        client.connection.on_warning(|text| log(Level::Warn, text.to_string()));
        let failures = Rc::downgrade(&client.connection.signals.failures);
        client.connection.core.observe(failures);
        if let Some(clock) = clock {
            clock.attach(&client.connection);
        }
        if *error_queue != *ERROR_QUEUE {
            client.queue::<()>(&*error_queue).await?;
        }
        Ok(client)
    }
}

impl fmt::Debug for ClientBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientBuilder").field("name", &self.settings.name).finish_non_exhaustive()
    }
}
