//! All services of this crate, which the node opens when it is activated.

use std::sync::Arc;

use jiff::Timestamp;
use logical::{Backend, Result, View};

use crate::{
    BatchCipher, Leases, MountLookup, Policies, Tokens, Wrapping, token::paths::TokenBackend,
};

/// Policies, tokens, leases and response wrapping of one store.
#[derive(Clone)]
pub struct Access {
    /// Stored policies, and the access control lists that are built from them.
    pub policies: Arc<Policies>,
    /// Token store, which creates, looks up and revokes tokens.
    pub tokens: Arc<Tokens>,
    /// Lease store, which registers, renews and revokes leases.
    pub leases: Arc<Leases>,
    /// Service that wraps responses in single-use tokens and unwraps them.
    pub wrapping: Arc<Wrapping>,
}

impl Access {
    /// Loads the policy, token, lease and wrapping services from a store. The caller commits the
    /// transaction, because a new store gets its first entries. [`Leases::load`] starts the timers
    /// of leases later.
    pub async fn open(
        view: &dyn View,
        mounts: Arc<dyn MountLookup>,
        cipher: Arc<dyn BatchCipher>,
        now: Timestamp,
    ) -> Result<Self> {
        let policies = Arc::new(Policies::load(view, now).await?);
        let tokens = Arc::new(Tokens::load(view, Arc::clone(&mounts), cipher).await?);
        let wrapping = Wrapping::load(view, Arc::clone(&tokens), Arc::clone(&mounts)).await?;
        let leases = Arc::new(Leases::new(Arc::clone(&tokens), mounts));
        Ok(Self { policies, tokens, leases, wrapping: Arc::new(wrapping) })
    }

    /// Creates the backend of `auth/token`.
    pub fn token_backend(&self) -> Arc<dyn Backend> {
        let (tokens, policies) = (Arc::clone(&self.tokens), Arc::clone(&self.policies));
        sdk::backend(TokenBackend { tokens, policies })
    }
}
