//! The authors of changes to a secret, as its metadata shows them.

use base64::{Engine, engine::general_purpose::STANDARD};
use logical::{Call, Caller};
use sdk::JsonSchema;
use serde::{Deserialize, Serialize};

/// Maximum size of the stored display name, in bytes. The creator of a token chooses that name.
const ACTOR_BYTES_MAX: usize = 256;

/// The client that has changed a secret.
#[derive(Clone, Debug, Default, Deserialize, Eq, JsonSchema, PartialEq, Serialize)]
#[serde(default)]
pub struct Author {
    /// Display name of the client's token.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub actor: String,
    /// ID of the entity, or a hash of the policies and the namespace of a token without an entity.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub client_id: String,
    /// ID of the client's entity, if it has one.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub entity_id: String,
    /// Operation of the request: create, update, patch, delete or undelete.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub operation: String,
}

impl Author {
    /// Returns the author of a request, or `None` if the request has no token.
    pub(super) fn of(call: &Call<'_>) -> Option<Self> {
        let caller = call.caller?;
        let mut actor = caller.display_name.clone();
        actor.truncate(actor.floor_char_boundary(ACTOR_BYTES_MAX));
        Some(Self {
            actor,
            client_id: client_id(caller),
            entity_id: caller.entity_id.clone(),
            operation: call.operation.name().to_owned(),
        })
    }
}

/// Returns the same ID as Vault, so that a client has one ID in imported and in new versions.
fn client_id(caller: &Caller) -> String {
    if !caller.entity_id.is_empty() {
        return caller.entity_id.clone();
    }
    let text = [caller.token_policies.join("\x7f").as_str(), "\0", &caller.namespace.id].concat();
    STANDARD.encode(crypto::sha256(text.as_bytes()))
}
