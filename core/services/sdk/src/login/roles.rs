//! What the roles of most auth methods have in common.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    AuthMethod, Changes, Context, Endpoint, Handler, Input, OldTokenParams, Record, Reply, Resource,
};

/// Settings that include [`TokenParams`](crate::TokenParams), as they are stored and shown.
#[derive(Default, Deserialize, JsonSchema, Serialize)]
pub struct WithOldNames<S> {
    /// The settings under their current names.
    #[serde(flatten)]
    pub settings: S,
    /// Copies of the settings that a client has written under older names.
    #[serde(flatten)]
    pub old: OldTokenParams,
}

/// The parameters of a write to `role/:name`.
#[derive(Deserialize, JsonSchema)]
#[serde(bound = "")]
#[schemars(bound = "S: JsonSchema")]
pub struct RoleWrite<S> {
    /// Name of the role. Case-insensitive.
    pub name: String,
    /// The settings that the request gives.
    #[serde(flatten)]
    pub changes: Changes<S>,
}

impl<E: AuthMethod> Endpoint<E> {
    /// Handles all operations on one role. A deletion revokes the role's tokens, so the auth method
    /// must set [`LOGIN_OWNER`](crate::Engine::LOGIN_OWNER).
    pub fn role<T: Record + JsonSchema, I: Input, H>(
        &mut self,
        roles: Resource<T>,
        write: H,
    ) -> &mut Self
    where
        H: for<'a> Handler<'a, E, Context<'a>, I, Reply>,
    {
        self.record_exists(roles).read_record(roles).write(write);
        self.delete_record_and_tokens(roles)
    }
}
