//! Access to the mount table for leases and tokens.

use std::time::Duration;

use async_trait::async_trait;
use jiff::Timestamp;
use logical::{Data, LeaseTerms, LoginTerms, Memo, Peer, Result, View};

use crate::{Lease, TokenEntry, TtlLimits, error};

/// The renewal of a token that a login has created.
#[derive(Clone, Copy)]
pub struct TokenRenewal<'a> {
    /// Full path of the login.
    pub path: &'a str,
    /// Data that the auth method stored with the token.
    pub internal: &'a Data,
    /// Policies of the token, sorted.
    pub policies: &'a [String],
    /// Groups of the user at the login or the last renewal.
    pub groups: &'a [logical::Alias],
    /// The token, and the TTL that its client asks for.
    pub token: logical::TokenFacts<'a>,
    /// The client that asks for the renewal.
    pub peer: &'a Peer,
    /// Time of the renewal.
    pub now: Timestamp,
    /// Results of slow work in earlier attempts of the request.
    pub memo: &'a Memo,
}

/// The user or role whose removal revokes the token of a login.
pub struct LoginOwner<'a> {
    /// Name of the user or role.
    pub name: &'a str,
    /// Folder of the auth method's data, `auth/<uuid>/`.
    pub data_prefix: String,
}

/// Looks up mounts and calls their backends. The node implements this trait. Each `view` covers the
/// whole barrier.
#[async_trait]
pub trait MountLookup: identity::Mounts {
    /// Returns the TTL limits of the mount that handles a path, or `None` if there is no mount.
    fn limits(&self, path: &str) -> Option<TtlLimits>;

    /// Returns the accessor of the mount that handles a path, or `None` if there is no mount.
    fn accessor(&self, _path: &str) -> Option<String> {
        None
    }

    /// Returns the time of the last move of the auth method that handles a path.
    fn last_move(&self, _path: &str) -> Option<Timestamp> {
        None
    }

    /// Returns the user or role of a login at `path`, whose auth method has stored `internal`.
    fn login_owner<'d>(&self, _path: &str, _internal: &'d Data) -> Option<LoginOwner<'d>> {
        None
    }

    /// Counts a token that is created with the commit of `view`. `reused_id` is the token ID, if an
    /// earlier token may have had it.
    fn count_token(&self, _view: &dyn View, _entry: &TokenEntry, _reused_id: Option<&str>) {}

    /// Returns the folder of all cubbyholes, `logical/<uuid>/`.
    fn cubbyhole(&self) -> String;

    /// Reports whether the revocation of a lease may wait for another system, and the background
    /// worker is allowed to call that system.
    fn prefers_queue(&self, _lease: &Lease) -> bool {
        false
    }

    /// Returns the mount's name for the system that the revocation of a lease calls.
    async fn destination(&self, view: &dyn View, lease: &Lease, internal: &Data) -> Result<String> {
        let _ = (view, lease, internal);
        Ok(String::new())
    }

    /// Lets the backend that made a lease renew it. Returns the new lease terms.
    async fn renew(
        &self,
        view: &dyn View,
        lease: &Lease,
        internal: &Data,
        increment: Duration,
        now: Timestamp,
    ) -> Result<LeaseTerms>;

    /// Asks the auth method of a login for the new terms of its token.
    async fn renew_login(&self, view: &dyn View, renewal: TokenRenewal<'_>) -> Result<LoginTerms> {
        let _ = (view, renewal);
        Err(error::not_renewable())
    }

    /// Lets the backend that made a lease revoke it, also if its mount was removed. `internal` is
    /// what the backend keeps with the lease. The call is repeated if its outcome is not known.
    async fn revoke(
        &self,
        view: &dyn View,
        lease: &Lease,
        internal: &Data,
        now: Timestamp,
    ) -> Result<()>;
}
