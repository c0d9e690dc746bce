//! The engine of the mount `identity/`.

use std::sync::Arc;

use logical::{BackgroundCall, Result, View};
use sdk::{Context, Engine, Routes};

use crate::{Identities, Profile, chores, endpoints, mfa, oidc};

/// The engine of the mount `identity/`.
pub struct IdentityBackend {
    pub(crate) identities: Arc<Identities>,
    /// The `api_addr` of this node, which is the default issuer of identity tokens.
    pub(crate) api_address: String,
    /// Returns the `api_addr` of each node of the cluster.
    node_addresses: Box<dyn Fn() -> Vec<String> + Send + Sync>,
}

impl IdentityBackend {
    /// Creates the engine for the identity store of a namespace.
    pub fn new(identities: Arc<Identities>, api_address: &str) -> Self {
        Self { identities, api_address: api_address.to_owned(), node_addresses: Box::new(Vec::new) }
    }

    /// Sets the function that returns the `api_addr` of each node of the cluster.
    pub fn with_node_addresses(
        self,
        read: impl Fn() -> Vec<String> + Send + Sync + 'static,
    ) -> Self {
        Self { node_addresses: Box::new(read), ..self }
    }

    /// Reports whether a failover would change the default issuer.
    pub(crate) fn has_unstable_issuer(&self) -> bool {
        (self.node_addresses)().iter().any(|it| !it.is_empty() && *it != self.api_address)
    }

    /// Works like [`Identities::profile`] with the view of a handler.
    pub(crate) async fn profile(&self, view: &dyn View, id: &str) -> Result<Option<Arc<Profile>>> {
        self.identities.profile_in_mount(view, id).await
    }

    /// Returns the profile of the caller. A token from an ancestor namespace has none in this one.
    pub(crate) async fn caller(&self, cx: Context<'_>) -> Result<Option<Arc<Profile>>> {
        let caller = cx.caller.filter(|caller| caller.namespace.id == cx.request.namespace.id);
        match caller.filter(|caller| !caller.entity_id.is_empty()) {
            Some(caller) => self.profile(cx.view, &caller.entity_id).await,
            None => Ok(None),
        }
    }
}

// Standbys serve few endpoints below `oidc/`, whose default issuer is the active node's address.
impl Engine for IdentityBackend {
    const HELP: &'static str = "Manages entities, their aliases and groups, and issues identity \
                                tokens. An entity is a person or an application that logs in.";
    const IF_ABSENT: Option<&'static str> = Some(sdk::NOTHING_DELETED);

    fn routes(routes: &mut Routes<Self>) {
        endpoints::routes(routes);
        mfa::routes(routes);
        oidc::routes(routes);
        routes.internal_task(chores::run);
    }

    fn has_other_names(path: &str) -> bool {
        let mut segments = path.split('/');
        matches!(segments.next(), Some("entity" | "group"))
            && matches!(segments.next(), None | Some("" | "id" | "name"))
    }

    fn selectors(path: &str, data: &logical::Data) -> &'static [&'static str] {
        // In a request with an ID, `name` does not select the object, but renames it.
        let has_id = path.contains("/id/")
            || data.get("id").is_some_and(|id| !id.is_null() && id.as_str() != Some(""));
        if has_id { &["id"] } else { &["id", "name"] }
    }

    async fn periodic(&self, call: BackgroundCall<'_>) -> Result<()> {
        // One run is one commit, which must not write both shared and local data. So the local
        // records below are deleted only in a run that has changed no shared data.
        if call.is_primary && (oidc::rotate_due(call).await? || mfa::keys::tidy(call).await?) {
            return Ok(());
        }

        // Expired logins and expired codes each get half of the commit.
        let room = call.view.writes_max() / 2;
        mfa::tidy_logins(call, room).await?;
        oidc::provider::tidy_codes(call, room).await
    }
}
