//! The messages between a member and the active node, and their encryption.
//!
//! ```text
//!                    to get the root key                 to register a ticket
//! member: Hello
//! active: Challenge                                      the stored hash, under the root key
//! member: Proof      each ticket, under its hash         the new hash, under the root key
//! active: Key        the root key, under the ticket
//! active: Done                                           a confirmation, under the root key
//! ```
//!
//! TLS proves only the node keys, and an old disk image has those too. So all secrets are encrypted
//! again, for one exchange. A leader that cannot read the barrier learns no ticket, and cannot make
//! a member accept other keys.

use std::time::Duration;

use crypto::{Aead, Hmac, Secret, aead::Nonce, random};
use plugin_api::Connection;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::{Failure, Reason};

/// Time limit of one step, such as a connection attempt or an audit entry.
pub(super) const STEP_MAX: Duration = Duration::from_secs(5);
/// Time limit for a message, before which the other node may take two steps.
const MESSAGE_MAX: Duration = Duration::from_secs(12);
/// Maximum size of a message.
const MESSAGE_BYTES_MAX: usize = 4 << 10;

/// Random value with which each side makes an exchange unique.
pub(super) type ExchangeNonce = [u8; 32];

/// What a member asks for.
#[derive(Clone, Copy, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Purpose {
    Unseal,
    Register,
}

/// A message. Its form is JSON.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Message {
    Hello {
        purpose: Purpose,
        nonce: ExchangeNonce,
    },
    Challenge {
        nonce: ExchangeNonce,
        /// Index of the last committed write, which the member must have applied.
        index: u64,
        stored_hash: Vec<u8>,
    },
    Proof(Vec<Vec<u8>>),
    /// The only message on the connection that the active node opens.
    Key(Vec<u8>),
    Done(Vec<u8>),
    Refused(Reason),
}

/// The meaning of an encrypted value. Each has its own key, so none can stand in for another.
#[derive(Clone, Copy)]
pub(super) enum Content {
    Ticket = 1,
    RootKey = 2,
    StoredHash = 3,
    NewHash = 4,
    Confirmation = 5,
}

/// A connection that carries [`Message`]s.
pub(super) struct Exchange(Connection);

/// The identity of one exchange: both node keys and both nonces.
pub(super) struct Session(Vec<u8>);

impl Exchange {
    pub(super) const fn new(connection: Connection) -> Self {
        Self(connection)
    }

    /// Returns the fingerprint of the other node's key.
    pub(super) fn peer(&self) -> &str {
        &self.0.peer
    }

    pub(super) async fn send(&mut self, message: &Message) -> Result<(), Failure> {
        let bytes = serde_json::to_vec(message).map_err(|error| Reason::Failed.with(error))?;
        let sent = timeout(STEP_MAX, self.0.sender.send(bytes.into())).await;
        sent.map_err(|_| silent())?.map_err(|error| Reason::Unreachable.with(error))
    }

    /// Returns the next message. A refusal becomes the error.
    pub(super) async fn receive(&mut self) -> Result<Message, Failure> {
        let received = timeout(MESSAGE_MAX, self.0.receiver.receive()).await;
        let bytes = received.map_err(|_| silent())?.map_err(|it| Reason::Unreachable.with(it))?;
        let bytes = bytes.ok_or_else(silent)?;
        if bytes.len() > MESSAGE_BYTES_MAX {
            return Err(unexpected());
        }

        match serde_json::from_slice(&bytes).map_err(|_| unexpected())? {
            Message::Refused(reason) => Err(reason.into()),
            message => Ok(message),
        }
    }
}

impl Session {
    /// Creates the session of a member and the active node, each with its fingerprint and nonce.
    pub(super) fn new(member: (&str, ExchangeNonce), active: (&str, ExchangeNonce)) -> Self {
        let part = |(key, nonce): (&str, ExchangeNonce)| [crypto::sha256(key.as_bytes()), nonce];
        Self([part(member), part(active)].concat().concat())
    }

    pub(super) fn encrypt(
        &self,
        secret: &[u8],
        content: Content,
        plaintext: &[u8],
    ) -> Result<Vec<u8>, Failure> {
        let nonce = random::nonce();
        let encrypted = self.key(secret, content).and_then(|key| key.seal(nonce, b"", plaintext));
        Ok([nonce.to_vec(), encrypted.map_err(|error| Reason::Failed.with(error))?].concat())
    }

    /// Returns `None` unless the other node has encrypted the value with `secret`, in this session.
    pub(super) fn decrypt(
        &self,
        secret: &[u8],
        content: Content,
        encrypted: &[u8],
    ) -> Option<Secret<Vec<u8>>> {
        let (nonce, ciphertext): (&Nonce, _) = encrypted.split_first_chunk()?;
        self.key(secret, content).ok()?.open_secret(*nonce, b"", ciphertext).ok()
    }

    fn key(&self, secret: &[u8], content: Content) -> crypto::Result<Aead> {
        let context = [b"unseal from peers".as_slice(), &[content as u8], &self.0].concat();
        Aead::new(Secret::new(Hmac::new(secret).sign(&context)).expose())
    }
}

/// Returns the failure for a message that is malformed or out of order.
pub(super) fn unexpected() -> Failure {
    Reason::Failed.with("the other node has sent an unexpected message")
}

/// Returns the failure for a message that has not arrived.
pub(super) fn silent() -> Failure {
    Reason::Unreachable.with("the other node has not answered")
}

#[cfg(test)]
mod tests {
    use super::{Content, Session};

    #[test]
    fn a_value_opens_only_with_its_secret_its_meaning_and_its_session() {
        let session = Session::new(("member", [1; 32]), ("active", [2; 32]));
        let encrypted = session.encrypt(b"secret", Content::NewHash, b"value").unwrap();
        let opened = session.decrypt(b"secret", Content::NewHash, &encrypted).unwrap();
        assert_eq!(opened.expose(), b"value");

        assert!(session.decrypt(b"other", Content::NewHash, &encrypted).is_none());
        assert!(session.decrypt(b"secret", Content::StoredHash, &encrypted).is_none());
        assert!(session.decrypt(b"secret", Content::NewHash, &[]).is_none());
        for other in [
            Session::new(("other", [1; 32]), ("active", [2; 32])),
            Session::new(("member", [3; 32]), ("active", [2; 32])),
            Session::new(("member", [1; 32]), ("other", [2; 32])),
            Session::new(("member", [1; 32]), ("active", [3; 32])),
            Session::new(("active", [2; 32]), ("member", [1; 32])),
        ] {
            assert!(other.decrypt(b"secret", Content::NewHash, &encrypted).is_none());
        }
    }
}
