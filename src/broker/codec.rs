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

use std::rc::Rc;

use super::Broker;
use crate::base::{Result, Value};
use crate::context::host::Host;
use crate::rules::definitions::load::check_codec;
use crate::runtime::core::Core;
use crate::runtime::ports::DelayedBackend;

impl Broker {
    /// Opens the broker of a database. A new one stores `codec`, and an existing one refuses another. A host with a custom
    /// store needs its `backend`.
    pub(crate) async fn open_with(host: Host, codec: Value, backend: Option<Rc<dyn DelayedBackend>>) -> Result<Self> {
        let (core, due) = Core::open(host, codec).await?;
        if let Some(backend) = backend {
            core.delayed_backend.get_or_init(|| backend).initialize(&core).await?;
        }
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
