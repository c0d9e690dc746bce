//! Access to the mount table for tokens and leases.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use access::{Lease, LoginOwner, MountLookup, TokenEntry, TokenRenewal, TtlLimits};
use async_trait::async_trait;
use identity::AuthMount;
use jiff::Timestamp;
use logical::{
    Code, Data, Error, LeaseCall, LeaseTerms, LoginRenewal, LoginTerms, Namespace, Result, View,
    Writes,
};
use mount::{Mount, MountClass, MountTable};
use tokio::time::timeout;

use crate::{
    active::{
        hold::{Hold, changes_other_systems},
        usage::Usage,
    },
    waits::Waits,
};

/// Implements [`MountLookup`] with a weak reference, because the mount table owns the `auth/token`
/// backend, which in turn uses this lookup.
pub(crate) struct NodeMounts {
    pub(crate) mounts: Weak<MountTable>,
    pub(crate) hold: Arc<Hold>,
    pub(crate) namespace: Namespace,
    pub(crate) usage: Arc<Usage>,
    pub(crate) waits: Waits,
}

impl NodeMounts {
    /// Awaits a backend's renewal or revocation of a lease. Cancels the call after
    /// [`Waits::lease_call`], and when the activation ends.
    async fn call_in_time<T>(
        &self,
        mount: &Mount,
        call: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        let time_max = (self.waits.lease_call)(&mount.record.kind);

        tokio::select! {
            biased;
            () = mount.closed() => {
                let why = "the server has closed the mount of the lease; retry the request";
                Err(Error::unavailable(why, "the activation has ended"))
            }
            done = timeout(time_max, call) => done.unwrap_or_else(|_| Err(no_answer(mount, time_max))),
        }
    }

    /// Returns the mount that handles a path, and the rest of the path.
    fn find<'p>(&self, path: &'p str) -> Option<(Arc<Mount>, &'p str)> {
        self.mounts.upgrade()?.resolve(path)
    }

    /// Lets the backend of this mount revoke a lease.
    async fn revoke_in(
        &self,
        mount: &Mount,
        view: &dyn View,
        lease: &Lease,
        internal: &Data,
        now: Timestamp,
    ) -> Result<()> {
        self.hold.check(mount)?;

        let path = lease.path.strip_prefix(mount.path()).unwrap_or(&lease.path);
        let view = &mount.view_for(view, Writes::Local);
        let issued = lease.issued;
        let call = LeaseCall { path, internal, mount: &mount.info, view, issued, now };
        self.call_in_time(mount, mount.backend.revoke(call)).await
    }
}

impl identity::Mounts for NodeMounts {
    fn auth_method(&self, accessor: &str) -> Option<AuthMount> {
        let mount = self.mounts.upgrade()?.by_accessor(accessor)?;
        if mount.class != MountClass::Auth {
            return None;
        }

        Some(AuthMount {
            path: mount.path().to_owned(),
            kind: mount.record.kind.clone(),
            is_local: mount.record.local,
        })
    }

    fn has_auth_type(&self, kind: &str) -> bool {
        let Some(mounts) = self.mounts.upgrade() else { return false };
        let routes = mounts.routes();
        routes
            .all()
            .iter()
            .any(|mount| mount.class == MountClass::Auth && mount.record.kind == kind)
    }

    fn is_builtin_auth_type(&self, kind: &str) -> bool {
        let catalog = self.mounts.upgrade().and_then(|mounts| mounts.catalog().ok());
        catalog.is_some_and(|it| it.find(MountClass::Auth, kind).is_some())
    }

    fn check_auth_methods(&self) -> Result<()> {
        self.mounts.upgrade().map_or(Ok(()), |mounts| mounts.check_auth_methods())
    }

    fn identity_prefix(&self) -> Option<String> {
        Some(self.mounts.upgrade()?.at(mount::IDENTITY_PATH)?.data_prefix().to_owned())
    }
}

#[async_trait]
impl MountLookup for NodeMounts {
    fn limits(&self, path: &str) -> Option<TtlLimits> {
        self.find(path).map(|(mount, _)| limits(&mount))
    }

    fn accessor(&self, path: &str) -> Option<String> {
        self.find(path).map(|(mount, _)| mount.info.accessor.clone())
    }

    fn last_move(&self, path: &str) -> Option<Timestamp> {
        let (mount, _) = self.find(path)?;
        Timestamp::from_microsecond(mount.record.moved_micros?).ok()
    }

    fn login_owner<'d>(&self, path: &str, internal: &'d Data) -> Option<LoginOwner<'d>> {
        let (mount, _) = self.find(path)?;
        let name = mount.backend.login_owner(internal)?;
        Some(LoginOwner { name, data_prefix: mount.data_prefix().to_owned() })
    }

    fn count_token(&self, view: &dyn View, entry: &TokenEntry, reused_id: Option<&str>) {
        if let Some((mount, _)) = self.find(&entry.path) {
            self.usage.count_creation(view, &self.namespace, mount, entry);
        }

        if let Some(id) = reused_id.map(str::to_owned) {
            let usage = Arc::clone(&self.usage);
            view.on_commit(Box::new(move || usage.tokens.lock().forget(&id)));
        }
    }

    fn cubbyhole(&self) -> String {
        let mount = self.mounts.upgrade().and_then(|mounts| mounts.at(mount::CUBBYHOLE_PATH));
        mount.map(|mount| mount.data_prefix().to_owned()).unwrap_or_default()
    }

    fn prefers_queue(&self, lease: &Lease) -> bool {
        let mount = self.mounts.upgrade().and_then(|mounts| mounts.by_data_prefix(&lease.mount));
        mount.is_some_and(|it| changes_other_systems(&it) && !self.hold.holds(&it))
    }

    async fn destination(&self, view: &dyn View, lease: &Lease, internal: &Data) -> Result<String> {
        let Some(mounts) = self.mounts.upgrade() else { return Ok(String::new()) };
        let mount = issuer(&mounts, view, lease).await?;
        Ok(mount.map(|it| it.backend.lease_destination(&lease.path, internal)).unwrap_or_default())
    }

    async fn renew(
        &self,
        view: &dyn View,
        lease: &Lease,
        internal: &Data,
        increment: Duration,
        now: Timestamp,
    ) -> Result<LeaseTerms> {
        let Some((mount, path)) = self.find(&lease.path) else {
            return Err(Error::invalid("the mount of this lease was removed"));
        };
        self.hold.check(&mount)?;

        let view = &mount.view_for(view, Writes::Local);
        let issued = lease.issued;
        let call = LeaseCall { path, internal, mount: &mount.info, view, issued, now };
        self.call_in_time(&mount, mount.backend.renew(call, increment)).await
    }

    async fn renew_login(&self, view: &dyn View, renewal: TokenRenewal<'_>) -> Result<LoginTerms> {
        let TokenRenewal { path, internal, policies, groups, token, peer, now, memo } = renewal;
        let Some((method, path)) = self.find(path) else {
            return Err(Error::invalid("the auth method of this token was disabled"));
        };

        let mount = &method.info;
        let view = &method.view_for(view, Writes::Local);
        let call =
            LoginRenewal { path, internal, mount, view, policies, groups, token, peer, now, memo };
        method.backend.renew_login(call).await
    }

    async fn revoke(
        &self,
        view: &dyn View,
        lease: &Lease,
        internal: &Data,
        now: Timestamp,
    ) -> Result<()> {
        let Some(mounts) = self.mounts.upgrade() else { return Ok(()) };
        let mount = issuer(&mounts, view, lease).await?;
        // Without a mount, nothing is left to revoke, unless the record of the mount is only
        // damaged.
        let Some(mount) = mount else { return mounts.check_undamaged() };

        let first_error = match self.revoke_in(&mount, view, lease, internal, now).await {
            Err(error) if error.code == Code::Upstream && !mount.record.is_external => error,
            other => return other,
        };

        // Nobody can correct the root credential of a removed mount, so its recovered copy tries too.
        let recovered = mounts.by_accessor(&mount.record.accessor);
        let Some(recovered) = recovered.filter(|it| it.record.uuid != mount.record.uuid) else {
            return Err(first_error);
        };
        self.revoke_in(&recovered, view, lease, internal, now).await.map_err(|error| {
            let text = format!("{first_error}; the recovered mount fails too: {error}");
            Error { public: text.into(), ..error }
        })
    }
}

/// Returns the error of a backend that has exceeded its time for a renewal or revocation.
fn no_answer(mount: &Mount, time_max: Duration) -> Error {
    let text = format!(
        "the mount {} did not answer within {} s; check the service that it calls",
        mount.path(),
        time_max.as_secs()
    );
    Error::new(Code::Upstream, text)
}

/// Returns the mount that has issued a lease, also after its removal.
pub(super) async fn issuer(
    mounts: &MountTable,
    view: &dyn View,
    lease: &Lease,
) -> Result<Option<Arc<Mount>>> {
    match lease.mount.as_str() {
        // `lease.mount` is a data prefix. It is empty for tokens and for leases of older releases,
        // so only the path can name their mount.
        "" => Ok(mounts.resolve(&lease.path).map(|(mount, _)| mount)),
        prefix => match mounts.by_data_prefix(prefix) {
            Some(mount) => Ok(Some(mount)),
            None => mounts.removed(view, prefix).await,
        },
    }
}

/// Returns the default and the maximum TTL of a mount.
pub fn limits(mount: &Mount) -> TtlLimits {
    TtlLimits { default: mount.info.default_ttl, max: mount.info.max_ttl }
}
