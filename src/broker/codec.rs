//! Support for the npm package's `codec` option. The package encodes and decodes. The database only stores which codec
//! it was created with: `[id, encoded sample]`, or undefined for none.
//!
//! A failure of the codec never removes a message. The error has what the codec threw as its `cause`. Its `details` have
//! `codec`, and what was affected: a `path`, a `group`, or a `messageId` with its `conversationHandle` if that is known.
//!
//! - If `encode` fails, the call rejects with `NotCloneable` and stores nothing. For another broker's message, `deliver`
//!   answers "later". For a server's reply, the request is sent again.
//! - If `decode` fails for the sample too, as without a key, `openBroker` rejects with `InvalidArgument`. On a
//!   broker that is already open, calls reject with `StorageUnavailable`, and `activate` fires `critical-error` and
//!   retries without counting an attempt.
//! - If `decode` fails for one body, calls reject with `StorageCorrupt`. `activate` and `drain` count failed attempts,
//!   until the message moves to the error queue. Lists then show its body as it is stored.
//! - A transaction that has received an undecodable message can't commit, even if the application catches the error.
//! - An undecodable message in the transmission queue fires `transmission-failed`. Its conversation waits until it
//!   decodes, or is ended with `cleanup: true`.

use super::Broker;
use crate::base::{Result, Value};
use crate::context::host::Host;
use crate::features::custom_store::api::initialize_store;
use crate::rules::definitions::load::check_codec;
use crate::runtime::core::Core;

impl Broker {
    /// Opens the broker of a database. An empty database gets its instance id and the built-in definitions.
    ///
    /// # Errors
    /// Storage errors; `StorageCorrupt`.
    #[cfg(any(feature = "engine", not(target_arch = "wasm32")))]
    pub async fn open(host: Host) -> Result<Self> {
        Self::open_with_codec(host, Value::undefined()).await
    }

    /// As [`Broker::open`]. A new database stores `codec`, and an existing one refuses another.
    pub async fn open_with_codec(host: Host, codec: Value) -> Result<Self> {
        let (core, due) = Core::open(host, codec).await?;
        initialize_store(&core).await?;
        core.start(due);
        Ok(Self::on(core))
    }

    /// Refuses any codec but the database's.
    pub fn check_codec(&self, codec: &Value) -> Result<()> {
        check_codec(&self.core.codec, codec)
    }

    /// The sample that the database was created with.
    pub fn codec_sample(&self) -> Value {
        self.core.codec.item(1)
    }
}
