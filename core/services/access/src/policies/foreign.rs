//! The permissions of a caller whose token may belong to an ancestor namespace.
//!
//! A token gets its policies and its entity from its own namespace, its *home*. The rules of these
//! policies name the paths of a descendant namespace with that namespace in front. For example, a
//! token of the root namespace needs a rule for `team/kv/a` to read `kv/a` in the namespace
//! `team/`.
//!
//! [`Acl::below`] returns a list that adds this prefix, so callers check paths without it.

use std::sync::Arc;

use jiff::Timestamp;
use logical::{Caller, Error, Namespace, Result, View};
use policy::Acl;

use crate::{Identity, Policies};

impl Policies {
    /// Returns the access control list with which the pipeline authorizes a request to this
    /// namespace.
    ///
    /// This caches the policies that it reads, so it must run at the beginning of a transaction. A
    /// later read could return a policy that another request has changed since. Handlers use
    /// [`acl_of_caller`](Self::acl_of_caller).
    pub async fn acl_of_request(
        &self,
        view: &dyn View,
        identity: &Identity,
        now: Timestamp,
    ) -> Result<Arc<Acl>> {
        let Some((home, prefix)) = self.find_home(&identity.caller)? else {
            return self.acl(view, identity, now).await;
        };

        let view = view.in_namespace(&home.namespace.storage_prefix())?;
        Ok(Arc::new(home.acl(&*view, identity, now).await?.below(prefix)))
    }

    /// Returns the same permissions as [`acl_of_request`](Self::acl_of_request), but adds no policy
    /// to the cache. So a handler may call this at any point of its transaction.
    pub async fn acl_of_caller(
        &self,
        view: &dyn View,
        caller: &Caller,
        now: Timestamp,
    ) -> Result<Arc<Acl>> {
        let Caller { policies, entity_id, entity_epoch, delegation, .. } = caller;
        let Some((home, prefix)) = self.find_home(caller)? else {
            return self
                .acl_of_token(view, policies, entity_id, *entity_epoch, delegation, now)
                .await;
        };

        let view = view.in_namespace(&home.namespace.storage_prefix())?;
        let acl =
            home.acl_of_token(&*view, policies, entity_id, *entity_epoch, delegation, now).await?;
        Ok(Arc::new(acl.below(prefix)))
    }

    /// Returns this policy store and those of its ancestors, each with its namespace. Only their
    /// policies can have rules for the paths of this namespace.
    pub fn with_ancestors(&self) -> impl Iterator<Item = (&Namespace, &Self)> {
        std::iter::successors(Some(self), |store| store.parent.as_deref())
            .map(|store| (&store.namespace, store))
    }

    /// Returns the policy store of the caller's home, and the path from there to this namespace.
    /// Returns `None` if this namespace is the home.
    fn find_home(&self, caller: &Caller) -> Result<Option<(&Self, &str)>> {
        if caller.namespace.id == self.namespace.id {
            return Ok(None);
        }

        let mut ancestors =
            std::iter::successors(self.parent.as_deref(), |store| store.parent.as_deref());
        let home = ancestors.find(|store| store.namespace.id == caller.namespace.id);
        let prefix = self.namespace.path.strip_prefix(&*caller.namespace.path);
        home.zip(prefix).map(Some).ok_or_else(Error::denied)
    }
}
