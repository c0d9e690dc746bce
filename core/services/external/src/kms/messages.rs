//! The messages of the service `pb.Wrapper` of KMS plugins.

use std::collections::BTreeMap;

use prost::Message;
use seal::BlobInfo;

/// The options of a call: additional authenticated data, or the settings of the seal.
#[derive(Clone, Message)]
pub(super) struct Options {
    #[prost(bytes = "vec", tag = "20")]
    pub(super) aad: Vec<u8>,
    #[prost(btree_map = "string, string", tag = "30")]
    pub(super) settings: BTreeMap<String, String>,
}

/// A call or an answer with an optional plaintext. `wrapper` is the ID that `SetConfig` has
/// returned.
#[derive(Clone, Message)]
pub(super) struct Plain {
    #[prost(string, tag = "1")]
    pub(super) wrapper: String,
    #[prost(bytes = "vec", tag = "10")]
    pub(super) plaintext: Vec<u8>,
    #[prost(message, optional, tag = "20")]
    pub(super) options: Option<Options>,
}

/// A call or an answer with a ciphertext.
#[derive(Clone, Message)]
pub(super) struct Wrapped {
    #[prost(string, tag = "1")]
    pub(super) wrapper: String,
    #[prost(message, optional, tag = "10")]
    pub(super) record: Option<BlobInfo>,
    #[prost(message, optional, tag = "20")]
    pub(super) options: Option<Options>,
}

impl Options {
    pub(super) fn with_aad(aad: &[u8]) -> Option<Self> {
        Some(Self { aad: aad.to_vec(), ..Self::default() })
    }
}

impl Drop for Plain {
    fn drop(&mut self) {
        // A `Secret` wipes its bytes when it is dropped.
        drop(crypto::Secret::new(std::mem::take(&mut self.plaintext)));
    }
}
