//! The join token: one string that lets one machine join a cluster.
//!
//! The string is [`PREFIX`], followed by these parts in base64: the ID, the secret, a text, and a
//! checksum. The text has the cluster's ID and addresses, separated by spaces.

use std::fmt;

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use crypto::{Secret, random};

use crate::{SharedKey, Ticket, check_url};

const PREFIX: &str = "srpeer1_";
const ID_BYTES: usize = 8;
const CHECKSUM_BYTES: usize = 4;
/// Maximum length of a pasted credential, with everything around it.
const TEXT_BYTES_MAX: usize = 8 << 10;
/// Maximum number of addresses in a credential.
pub const ADDRESSES_MAX: usize = 8;

/// Reason why a text is no join token. The message never quotes the text.
#[derive(Debug, Eq, PartialEq, thiserror::Error)]
pub enum CredentialError {
    /// The text is something else, such as a token.
    #[error(
        "this is not a join token, which begins with {PREFIX}; create one on the cluster with \
         \"strongroom operator peer create\""
    )]
    Foreign,
    /// A part of the credential is missing or changed.
    #[error("the join token is incomplete or has a typing error; copy the whole text again")]
    Damaged,
}

/// A join token. `Debug` does not show its secret.
#[derive(Clone)]
pub struct Credential {
    id: [u8; ID_BYTES],
    key: SharedKey,
    cluster_id: String,
    addresses: Vec<String>,
}

impl Credential {
    /// Creates a credential with a random ID and secret. `addresses` are URLs of the cluster's API.
    pub fn generate(cluster_id: &str, addresses: Vec<String>) -> Self {
        let cluster_id = cluster_id.to_owned();
        Self { id: random::bytes(), key: SharedKey::generate(), cluster_id, addresses }
    }

    /// Parses a credential. Ignores a label before it, and the line breaks, quotes and frames that
    /// terminals and mails add.
    pub fn parse(text: &str) -> Result<Self, CredentialError> {
        if text.len() > TEXT_BYTES_MAX {
            return Err(CredentialError::Foreign);
        }
        let is_kept = |c: &char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
        let text: Secret<String> = Secret::new(text.chars().filter(is_kept).collect());
        let (_, encoded) = text.expose().split_once(PREFIX).ok_or(CredentialError::Foreign)?;
        let bytes = URL_SAFE_NO_PAD.decode(encoded).map_err(|_| CredentialError::Damaged)?;
        Self::decode(Secret::new(bytes).expose()).ok_or(CredentialError::Damaged)
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (content, checksum) = bytes.split_last_chunk::<CHECKSUM_BYTES>()?;
        if !crypto::sha256(content).starts_with(checksum) {
            return None;
        }

        let (&id, rest) = content.split_first_chunk()?;
        let (&key, words) = rest.split_first_chunk()?;
        let mut words = str::from_utf8(words).ok()?.split(' ').map(str::to_owned);
        let cluster_id = words.next()?;
        let addresses: Vec<_> = words.collect();

        let is_valid = (1..=ADDRESSES_MAX).contains(&addresses.len())
            && addresses.iter().all(|address| check_url(address).is_ok());
        is_valid.then(|| Self { id, key: SharedKey::new(key), cluster_id, addresses })
    }

    /// Returns the text that an operator copies to the new node.
    pub fn encode(&self) -> Secret<String> {
        let words = format!("{} {}", self.cluster_id, self.addresses.join(" "));
        let content =
            Secret::new([self.id.as_slice(), self.key.bytes(), words.as_bytes()].concat());
        let checksum = crypto::sha256(content.expose()).into_iter().take(CHECKSUM_BYTES);
        let bytes: Vec<u8> = content.expose().iter().copied().chain(checksum).collect();
        Secret::new(format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(Secret::new(bytes).expose())))
    }

    /// Returns the ID under which the cluster lists the credential. It is not secret.
    pub fn id(&self) -> String {
        hex::encode(self.id)
    }

    /// Returns the ID of the cluster that has issued the credential.
    pub fn cluster_id(&self) -> &str {
        &self.cluster_id
    }

    /// Returns the URLs at which the new node looks for the cluster.
    pub fn addresses(&self) -> &[String] {
        &self.addresses
    }

    /// Returns the ticket with which the holder authenticates the request to enroll.
    pub fn ticket(&self) -> Ticket {
        Ticket { cluster_id: self.cluster_id.clone(), id: self.id(), key: self.key.clone() }
    }
}

impl fmt::Debug for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Credential({})", self.id())
    }
}
