//! Operations in progress that need the consent of the key holders: rekeys, and new root tokens.
//!
//! Such an operation is called an attempt, as in `sys/generate-root/attempt`. Attempts exist only
//! in memory, and end with the activation. Clients with a token and clients without one have
//! separate slots, one for each kind of attempt. So a client without a token cannot see, block or
//! cancel the attempt of a client with a token.

use std::sync::Arc;

use crypto::Secret;
use logical::Call;
use sdk::{Error, JsonSchema, Reply, Result, View};
use seal::{Authorization, Protection, Rekey, RekeyTarget};
use serde::{Deserialize, Serialize};
use tokio::sync::{Mutex, OwnedMutexGuard};

use crate::{decode_key, token_cipher::TokenCipher};

/// Entry of [`logical::Request::headers`] by which a listener demands a token for an endpoint that
/// needs only keys. Clients cannot send it, because it is no valid name of an HTTP header.
pub const TOKEN_REQUIRED: &str = ":token-required";

/// The parameter that names a rekey or root token generation.
#[derive(Deserialize, JsonSchema)]
pub(crate) struct OperationId {
    /// Nonce of the operation.
    #[serde(default)]
    nonce: String,
}

/// The parameters of a request that enters an unseal key or recovery key.
#[derive(Deserialize, JsonSchema)]
pub(crate) struct KeyEntry {
    /// Unseal key or recovery key, in base64 or hexadecimal.
    #[serde(default)]
    key: String,
    #[serde(flatten)]
    pub(crate) operation: OperationId,
}

/// The rekey or root token generation that is in progress, if there is one.
pub(crate) type Slot<T> = Arc<Mutex<Option<T>>>;

/// The families of endpoints for rekeys and root token generation.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Api {
    /// Endpoints that need only unseal keys or recovery keys. The responses of these older
    /// endpoints have no envelope.
    Keys,
    /// The endpoints of [`Keys`](Self::Keys) on a listener that demands a token for them, as in
    /// Vault 2. They share their operations with [`Token`](Self::Token).
    KeysAndToken,
    /// Endpoints that need a token, and unseal keys or recovery keys.
    Token,
}

/// A root token generation that is in progress.
#[derive(Clone)]
pub(crate) struct TokenAttempt {
    pub(crate) authorization: Authorization,
    pub(crate) cipher: TokenCipher,
}

/// All rekeys and generations of root tokens that are in progress.
#[derive(Default)]
pub(crate) struct Attempts {
    by_keys: AttemptSet,
    by_token: AttemptSet,
}

/// The slots of the clients with a token, or of the clients without one.
#[derive(Default)]
struct AttemptSet {
    root_key: Slot<Rekey>,
    recovery_key: Slot<Rekey>,
    root_token: Slot<TokenAttempt>,
}

/// A request's change to a rekey or root token generation. Other requests wait until this value is
/// dropped.
pub(crate) struct AttemptChange<T> {
    slot: OwnedMutexGuard<Option<T>>,
    /// State of the rekey or root token generation after the change.
    pub(crate) next: Option<T>,
}

impl Api {
    /// Returns the family of a request's endpoint. `prefix` begins the paths that always need a token.
    pub(crate) fn of(call: &Call<'_>, prefix: &str) -> Self {
        if call.path.starts_with(prefix) {
            Self::Token
        } else if call.request.header(TOKEN_REQUIRED).is_some() {
            Self::KeysAndToken
        } else {
            Self::Keys
        }
    }

    /// Reports whether responses have Vault's format: all fields, and no envelope.
    pub(crate) fn has_old_format(self) -> bool {
        self != Self::Token
    }

    /// Creates a reply with data, in the format of this family.
    pub(crate) fn reply<T: Serialize>(self, data: &T) -> Result<Reply<T>> {
        Ok(Reply::new(data)?.edit(|response| response.only_data = self.has_old_format()))
    }

    /// Checks that a client may cancel a rekey or root token generation. A client without a token
    /// must send the nonce once a key was entered.
    pub(crate) fn check_cancel(self, sent: &str, nonce: &str, has_keys: bool) -> Result<()> {
        let needs_nonce = self == Self::Keys && has_keys;
        if needs_nonce && sent != nonce {
            return Err(Error::invalid(
                "incorrect nonce supplied; keys were entered already, so the operation can only be \
                 cancelled with its nonce",
            ));
        }
        check_optional_nonce(sent, nonce)
    }
}

impl Attempts {
    /// Returns the rekey in progress.
    pub(crate) fn rekey(&self, api: Api, target: RekeyTarget) -> &Slot<Rekey> {
        let set = self.set(api);
        match target {
            RekeyTarget::Root => &set.root_key,
            RekeyTarget::Recovery => &set.recovery_key,
        }
    }

    /// Returns the slot that holds the current attempt to generate a root token.
    pub(crate) fn root_token(&self, api: Api) -> &Slot<TokenAttempt> {
        &self.set(api).root_token
    }

    /// Wipes the rekeys that are over, with their new keys. A finished rekey is over only after
    /// some minutes, because until then its client may ask for the new keys again. An unfinished
    /// rekey is over when another operation has replaced the keys that authorize it.
    pub(crate) fn forget_finished(&self, protection: &Protection) {
        let sets = [&self.by_keys, &self.by_token];
        for slot in sets.into_iter().flat_map(|set| [&set.root_key, &set.recovery_key]) {
            // If a request is using the slot, the next call wipes the keys.
            if let Ok(mut slot) = slot.try_lock()
                && slot.as_ref().is_some_and(|rekey| rekey.is_over(protection))
            {
                *slot = None;
            }
        }
    }

    fn set(&self, api: Api) -> &AttemptSet {
        match api {
            Api::Keys => &self.by_keys,
            Api::KeysAndToken | Api::Token => &self.by_token,
        }
    }
}

impl<T: Clone + Send + 'static> AttemptChange<T> {
    /// Begins to change a rekey or root token generation. Waits for changes of other requests.
    pub(crate) async fn begin(slot: &Slot<T>) -> Self {
        let slot = Arc::clone(slot).lock_owned().await;
        let next = (*slot).clone();
        Self { slot, next }
    }

    /// Applies the change to the rekey or root token generation when the request is committed.
    /// After a conflict, the handler runs again and finds the operation as it was.
    pub(crate) fn on_commit(self, view: &dyn View) {
        let Self { mut slot, next } = self;
        view.on_commit(Box::new(move || *slot = next));
    }

    /// Updates the progress of a rekey or root token generation at once, for a request that fails
    /// and is not committed.
    pub(crate) fn apply(self) {
        let Self { mut slot, next } = self;
        *slot = next;
    }
}

impl KeyEntry {
    /// Decodes the unseal key or recovery key: hexadecimal or base64.
    pub(crate) fn key(&self) -> Result<Secret<Vec<u8>>> {
        let text = self.key.trim();
        if text.is_empty() {
            return Err(Error::invalid("'key' must be specified in request body as JSON"));
        }
        decode_key(text)
    }
}

impl OperationId {
    /// Returns the nonce, without the white space that may surround a pasted text.
    pub(crate) fn nonce(&self) -> &str {
        self.nonce.trim_matches(|c: char| c.is_whitespace() || c == '\u{feff}')
    }
}

/// Checks the nonce that a client has sent, unless it is empty.
pub(crate) fn check_optional_nonce(sent: &str, nonce: &str) -> Result<()> {
    if sent == nonce || sent.is_empty() {
        Ok(())
    } else {
        Err(Error::invalid("incorrect nonce supplied"))
    }
}
