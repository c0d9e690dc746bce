//! The arguments or the result of a call: a JSON value, byte strings and objects.

use std::{collections::VecDeque, sync::Arc};

use serde::{Serialize, de::DeserializeOwned};
use zeroize::Zeroizing;

use super::{Object, invalid, remote::Remote};
use crate::{Bytes, Result};

/// A message that this side sends.
#[derive(Default)]
pub(super) struct Message {
    pub(super) json: Bytes,
    pub(super) blobs: Vec<Bytes>,
    pub(super) objects: Vec<Arc<dyn Object>>,
}

/// A message of the other side. Dropping it releases the objects that were not taken.
pub(super) struct Received {
    pub(super) json: Bytes,
    pub(super) blobs: VecDeque<Bytes>,
    pub(super) objects: VecDeque<Remote>,
}

impl Message {
    pub(super) fn of(value: impl Serialize) -> Self {
        // Serialization fails only for maps whose keys are not strings, and the contracts have
        // none. The JSON may contain secret settings, so its memory is wiped.
        let json = serde_json::to_vec(&value).unwrap_or_default();
        Self { json: Bytes::from_owner(Zeroizing::new(json)), ..Self::default() }
    }

    pub(super) fn with_blobs(mut self, blobs: impl IntoIterator<Item = Bytes>) -> Self {
        self.blobs.extend(blobs);
        self
    }

    pub(super) fn with_object(mut self, object: impl Object + 'static) -> Self {
        self.objects.push(Arc::new(object));
        self
    }
}

impl Received {
    /// Parses the JSON value. An empty text means `null`.
    pub(super) fn value<T: DeserializeOwned>(&self) -> Result<T> {
        let json: &[u8] = if self.json.is_empty() { b"null" } else { &self.json };

        // The parser's error is dropped, because it may quote a secret setting.
        serde_json::from_slice(json).map_err(|_| invalid("its JSON value has the wrong form"))
    }

    pub(super) fn take_blob(&mut self) -> Result<Bytes> {
        self.blobs.pop_front().ok_or_else(|| invalid("a byte string is missing"))
    }

    pub(super) fn take_object(&mut self) -> Result<Remote> {
        self.objects.pop_front().ok_or_else(|| invalid("an object is missing"))
    }
}
