//! The [`Backend`] trait, which secrets engines and auth methods implement.

use std::time::Duration;

use async_trait::async_trait;
use jiff::Timestamp;
use plugin_api::Secret;

use crate::{
    BackendDescription, Call, Data, EndpointDescription, EndpointInfo, Error, LeaseTerms,
    LoginTerms, Memo, MountInfo, Operation, Peer, Response, Result, View, WriteTarget,
};

/// A secrets engine, an auth method or a built-in backend such as `sys/`.
#[async_trait]
pub trait Backend: Send + Sync {
    /// Returns the properties of the endpoint that handles `path`, which is relative to the mount.
    fn endpoint(&self, path: &str, operation: Operation) -> EndpointInfo {
        let _ = (path, operation);
        EndpointInfo::default()
    }

    /// Returns the further operations of a backend that an external plugin serves.
    fn as_plugin(&self) -> Option<&dyn crate::PluginBackend> {
        None
    }

    /// Returns the state of each external plugin that the mount uses. Must not block.
    fn plugin_states(&self) -> Vec<crate::PluginState> {
        Vec::new()
    }

    /// Returns what the mount needs from its node. Only reads `view`, the backend's part of the storage.
    async fn dependencies(
        &self,
        view: &dyn View,
        mount: &MountInfo,
    ) -> Result<Vec<crate::Dependency>> {
        let _ = (view, mount);
        Ok(Vec::new())
    }

    /// Describes the backend and its endpoints.
    fn describe(&self) -> BackendDescription {
        BackendDescription::default()
    }

    /// Describes only the endpoint that handles `path`, which is much cheaper than
    /// [`describe`](Self::describe).
    fn describe_path(&self, path: &str) -> Option<EndpointDescription> {
        self.describe().endpoints.into_iter().find(|it| it.pattern.matches(path, |_, _| ()))
    }

    /// Returns the *twins* of a path: the paths of other endpoints that reach the same object.
    ///
    /// A policy that denies a twin also denies `path`. All paths are relative to the mount. The
    /// `parameters` of the request can name the object too.
    fn twins(&self, path: &str, parameters: &crate::Data) -> Vec<crate::Twin> {
        let _ = (path, parameters);
        Vec::new()
    }

    /// Returns warnings about the credentials that stay valid although the leases below `prefix` are
    /// revoked. The prefix is relative to the mount, and empty for the whole mount.
    fn survivors_below(&self, prefix: &str) -> Vec<&'static str> {
        let _ = prefix;
        Vec::new()
    }

    /// Returns a warning if the secret of a lease stays valid after the revocation of the lease.
    fn survivor_of_lease(&self, internal: &Data) -> Option<&'static str> {
        let _ = internal;
        None
    }

    /// Returns the name of the user or role of a login, if its removal revokes the login's token.
    /// `internal` is the data that the auth method has stored with the token.
    fn login_owner<'d>(&self, internal: &'d Data) -> Option<&'d str> {
        let _ = internal;
        None
    }

    /// Returns the credentials that the backend rotates in other systems.
    fn rotated_credentials(&self) -> &'static [crate::RotatedCredential] {
        &[]
    }

    /// Reports whether the target of a write exists. `None` means that the endpoint does not
    /// distinguish between create and update, and the write counts as an update.
    async fn exists(&self, target: WriteTarget<'_>) -> Result<Option<bool>> {
        let _ = target;
        Ok(None)
    }

    /// Reports whether logins use roles, which [`login_role`](Self::login_role) finds.
    fn has_login_roles(&self) -> bool {
        false
    }

    /// Returns the name of the role that a login would use, without checking its credentials.
    async fn login_role(&self, login: LoginAttempt<'_>) -> Result<Option<String>> {
        let _ = login;
        Ok(None)
    }

    /// Returns the names under which an auth method keeps the lockout and the tokens of the user
    /// who logs in as `name`. The canonical name is first. An empty list means that only `name`
    /// itself counts.
    async fn user_names(&self, view: &dyn View, name: &str) -> Result<Vec<String>> {
        let _ = (view, name);
        Ok(Vec::new())
    }

    /// Handles a request to the backend's mount.
    async fn handle(&self, call: Call<'_>) -> Result<Response>;

    /// Extends a lease by up to `increment` and returns the new terms.
    async fn renew(&self, call: LeaseCall<'_>, increment: Duration) -> Result<LeaseTerms> {
        let _ = (call, increment);
        Err(Error::invalid("lease is not renewable"))
    }

    /// Checks that the user of a login still has access, and returns the token's new terms.
    async fn renew_login(&self, call: LoginRenewal<'_>) -> Result<LoginTerms> {
        let _ = call;
        Err(Error::invalid("lease is not renewable"))
    }

    /// Revokes the secret of a lease, for example a database user. If another system fails, the
    /// error must have the code `Upstream`. The node then retries with growing pauses, and lists
    /// the lease as irrevocable after several failures.
    async fn revoke(&self, call: LeaseCall<'_>) -> Result<()> {
        let _ = call;
        Ok(())
    }

    /// Returns a name for the external system that the revocation of a lease calls. Each name gets
    /// its own queue, so the number of names must not grow with the leases. `path` is the path of
    /// the request that created the lease.
    fn lease_destination(&self, path: &str, internal: &Data) -> String {
        let _ = (path, internal);
        String::new()
    }

    /// Returns a name for the system that an intent calls, if the mount has several. Each name gets its
    /// own queue. Only reads `view`, the backend's part of the storage.
    async fn intent_destination(&self, work: &[u8], view: &dyn View) -> Result<Option<String>> {
        let _ = (work, view);
        Ok(None)
    }

    /// Fails if an intent would replace or delete a credential that others use. The node calls this only
    /// if the backend has [`rotated_credentials`](Self::rotated_credentials).
    async fn check_rotation(
        &self,
        check: crate::RotationCheck<'_>,
    ) -> Result<crate::RotationWarnings> {
        let _ = check;
        Ok(crate::RotationWarnings::default())
    }

    /// Carries out an intent that this backend has created with [`View::add_intent`]. `work` is the
    /// payload.
    ///
    /// The node calls this in a new transaction after the intent was committed. The commit of that
    /// transaction also removes the intent. Work that does not fit into one transaction creates a
    /// further intent. After an error, a crash or a conflict the call is repeated, so changes
    /// outside the storage must be idempotent.
    ///
    /// After a failover or a restart, the node carries out the open intents twice, a minute apart:
    /// a call that the previous active node has sent to another system may take effect late. So the
    /// writes of this method must be idempotent, too, unless
    /// [`has_internal_intents`](Self::has_internal_intents) returns true.
    async fn resume(&self, work: &[u8], call: BackgroundCall<'_>) -> Result<()> {
        let _ = (work, call);
        Err(Error::internal("this type of backend does not support background work"))
    }

    /// Reports whether the background work of this backend changes only its own part of the
    /// storage. The node then does not repeat the work after a failover.
    fn has_internal_intents(&self) -> bool {
        false
    }

    /// Returns how a mount of this backend is recovered from a snapshot.
    fn recovery_rules(&self) -> RecoveryRules {
        RecoveryRules::DEFAULT
    }

    /// Reports whether all intents of this backend free space. They may then use the reserve: the
    /// space that a full storage backend keeps for deletions and revocations.
    fn intents_free_space(&self) -> bool {
        false
    }

    /// Runs the backend's periodic maintenance. The active node calls this about once a minute for
    /// each mount.
    async fn periodic(&self, call: BackgroundCall<'_>) -> Result<()> {
        let _ = call;
        Ok(())
    }

    /// Reports whether [`periodic`](Self::periodic) also runs every 5 s. It must then ask no other
    /// system, because the next round waits for all such mounts.
    fn has_short_period(&self) -> bool {
        false
    }

    /// Ends the backend's connections to other systems. The node calls this when the mount is
    /// removed or opened anew, and when the node stops being active.
    async fn close(&self) {}
}

/// What a secrets engine needs when its mount is recovered from a snapshot.
#[derive(Clone, Copy, Debug)]
pub struct RecoveryRules {
    /// Key prefixes of the local data that is not recovered, because it belongs to leases or is valid
    /// only once. An empty prefix means all local data.
    pub skipped_local_data: &'static [&'static str],
    /// Whether background work waits for the operator, even if it changes no other system.
    pub needs_hold: bool,
    /// A warning about what the recovered mount lacks.
    pub warning: Option<&'static str>,
}

impl RecoveryRules {
    /// The rules of an engine whose data is complete and safe to use after a recovery.
    pub const DEFAULT: Self = Self { skipped_local_data: &[], needs_hold: false, warning: None };

    /// The rules of an engine that leases and rotates the credentials of another system.
    pub const LEASED_CREDENTIALS: Self = Self {
        skipped_local_data: &[""],
        needs_hold: true,
        warning: Some(
            "Leases are not recovered, and credentials rotated after the snapshot are outdated.",
        ),
    };
}

/// Parameters of a backend call that is not part of a request.
#[derive(Clone, Copy)]
pub struct BackgroundCall<'a> {
    /// The mount for which the background work runs.
    pub mount: &'a MountInfo,
    /// The backend's part of the storage, in a transaction that is committed if the call succeeds.
    pub view: &'a dyn View,
    /// Time at which the backend is called for background work.
    pub now: Timestamp,
    /// Whether this cluster may change the mount's shared data. This is false on a performance
    /// secondary, unless the mount is local.
    pub is_primary: bool,
}

/// A request to an auth method that has not run yet, and may be a login.
#[derive(Clone, Copy)]
pub struct LoginAttempt<'a> {
    /// Path of the request, relative to the mount.
    pub path: &'a str,
    /// Parameters as the client has sent them.
    pub data: &'a Data,
    /// The auth method's part of the storage, for reading only.
    pub view: &'a dyn View,
    /// The client that sends the request.
    pub peer: &'a Peer,
}

impl LoginAttempt<'_> {
    /// Returns the parameter `role` of a request to `login`, as its handler gets it, in lower case.
    pub fn role_parameter(&self) -> Option<String> {
        if self.path.trim_end_matches('/') != "login" {
            return None;
        }

        let given = self.data.get("role")?;
        Some(crate::FieldType::String.convert(given).ok()?.as_str()?.to_lowercase())
    }
}

/// Parameters of a lease renewal or revocation.
#[derive(Clone, Copy)]
pub struct LeaseCall<'a> {
    /// Path of the request that created the lease, relative to the mount.
    pub path: &'a str,
    /// Data that the backend stored with the lease.
    pub internal: &'a Data,
    /// The mount that has issued the lease.
    pub mount: &'a MountInfo,
    /// The backend's part of the storage.
    pub view: &'a dyn View,
    /// Time at which the lease was created.
    pub issued: Timestamp,
    /// Time of the renewal or revocation.
    pub now: Timestamp,
}

/// Parameters of the renewal of a token that a login has created.
#[derive(Clone, Copy)]
pub struct LoginRenewal<'a> {
    /// Path of the login, relative to the mount.
    pub path: &'a str,
    /// Data that the auth method stored with the token.
    pub internal: &'a Data,
    /// The mount of the auth method.
    pub mount: &'a MountInfo,
    /// The auth method's part of the storage.
    pub view: &'a dyn View,
    /// Policies that the login gave to the token, sorted.
    pub policies: &'a [String],
    /// Groups of the user at the login or the last renewal.
    pub groups: &'a [crate::Alias],
    /// The token, and the TTL that its client asks for.
    pub token: TokenFacts<'a>,
    /// The client that asks for the renewal.
    pub peer: &'a Peer,
    /// Time of the renewal.
    pub now: Timestamp,
    /// Results of slow work in earlier attempts of the request.
    pub memo: &'a Memo,
}

/// A token that is being renewed, as its auth method sees it.
#[derive(Clone, Copy, Debug, Default)]
pub struct TokenFacts<'a> {
    /// Accessor of the token.
    pub accessor: &'a str,
    /// Display name, which begins with the path of the mount.
    pub display_name: &'a str,
    /// ID of the token's entity, or empty.
    pub entity_id: &'a str,
    /// Remaining uses; zero if unlimited.
    pub num_uses: i64,
    /// The [`renewal_secret`](crate::Login::renewal_secret) of the login, if the token still has it
    /// and the client has presented the token.
    pub secret: Option<&'a Secret<String>>,
    /// TTL that the client asks for; zero for the default.
    pub increment: Duration,
}
