//! Types for the stages of a request. Each stage consumes the previous one, so no stage can be
//! skipped.
//!
//! A request is [`Routed`] to its mount, then [`Identified`] by its token. The authorization turns
//! it into [`Authorized`] or [`Refused`]. Only [`Authorized`] holds the [`Grant`] that a call of a
//! backend requires. The execution gives an [`Answer`], which is [`Committed`] and then [`Completed`].

use std::sync::Arc;

use access::Identity;
use activation::{NamespaceState, performance::Origin};
use audit::{AuditedMount, AuditedRequest, Permission, Trail};
use jiff::Timestamp;
use logical::{
    Call, Caller, EndpointInfo, Error, Field, Memo, Operation, PathAuth, Request, Response, Result,
    View,
};
use mount::{Mount, Scope};
use policy::{Acl, Capability, Grant};
use sys::TOKEN_REQUIRED;

/// A request whose headers are limited to those that its backend may see.
pub(crate) struct Received {
    pub(crate) request: Request,
    /// The other headers, for audit entries.
    pub(crate) withheld_headers: Vec<(String, String)>,
    pub(crate) namespace: Arc<NamespaceState>,
    /// The performance secondary that has forwarded the request.
    pub(crate) remote: Option<Box<Remote>>,
}

/// The secondary that has forwarded a request, and what it says about the request.
pub(crate) struct Remote {
    pub(crate) secondary: String,
    pub(crate) origin: Origin,
}

/// A request with its namespace, and with the mount that handles its path, if there is one.
pub(crate) struct Routed<'r> {
    pub(crate) request: &'r Request,
    pub(crate) withheld_headers: &'r [(String, String)],
    pub(crate) namespace: &'r NamespaceState,
    pub(crate) target: Option<Target<'r>>,
    pub(crate) remote: Option<&'r Remote>,
}

/// The mount and endpoint that handle a request.
pub(crate) struct Target<'r> {
    pub(crate) mount: Arc<Mount>,
    /// Request path relative to the mount.
    pub(crate) path: &'r str,
    pub(crate) endpoint: EndpointInfo,
}

/// A routed request with the identity behind its token.
pub(crate) struct Identified<'r> {
    pub(crate) routed: Routed<'r>,
    pub(crate) identity: Option<Arc<Identity>>,
    /// What an operation token of a DR secondary permits. Other tokens get this from the namespace.
    pub(crate) acl: Option<Arc<Acl>>,
    pub(crate) now: Timestamp,
}

/// A request that the policies allow.
pub(crate) struct Authorized<'r> {
    pub(crate) identified: Identified<'r>,
    pub(crate) target: Target<'r>,
    pub(crate) operation: Operation,
    pub(crate) grant: Grant,
}

/// A request that is denied or has no mount.
pub(crate) struct Refused<'r> {
    pub(crate) identified: Identified<'r>,
    pub(crate) error: Error,
    /// Whether the request was refused before its policies were checked.
    is_early: bool,
}

/// A request after authorization: either allowed or refused.
pub(crate) enum Decided<'r> {
    Allowed(Box<Authorized<'r>>),
    Refused(Box<Refused<'r>>),
}

/// What the attempts of a request share: its audit trail, the latest authorization decision, and the
/// results of slow work.
pub(super) struct RequestState<'r> {
    pub(super) trail: Trail,
    pub(super) decided: Decided<'r>,
    pub(super) memo: Memo,
}

/// A request that the primary must handle.
#[derive(Clone, Default)]
pub(super) struct Deferred {
    /// Key of the failed logins that this cluster has counted for the user.
    pub(super) failures_key: Option<String>,
}

/// The result of the stage `execute`.
pub(super) enum Answer {
    Response(Box<Response>),
    /// The handler has not run. The stage `complete` sends the request to the primary.
    Deferred(Deferred),
}

/// Whether a request has changed anything, so that nobody may repeat it.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Impact {
    Unchanged,
    Changed,
}

/// A request after its last attempt. Even a failed request may have committed the use of its token.
pub(super) struct Committed {
    pub(super) answer: Result<Answer>,
    pub(super) impact: Impact,
}

/// A successful request that lacks only the audit entry of its response.
pub(super) struct Completed {
    pub(super) response: Box<Response>,
    pub(super) impact: Impact,
}

// === impl Routed ===

impl Routed<'_> {
    /// Returns the authorization that the request's path requires: none, a token, or a token with
    /// `sudo`. The listener can demand a token for a path that needs none.
    pub(crate) fn auth(&self) -> PathAuth {
        match self.target.as_ref().map_or(PathAuth::Token, |target| target.endpoint.auth) {
            PathAuth::None if self.request.header(TOKEN_REQUIRED).is_some() => PathAuth::Token,
            _ if self.is_help() && sys::is_public_path(&self.request.path) => PathAuth::None,
            auth => auth,
        }
    }

    /// Returns the headers that the client has sent, also those that the backend may not see.
    pub(crate) fn all_headers(&self) -> impl Iterator<Item = &(String, String)> {
        self.request.headers.iter().chain(self.withheld_headers)
    }

    pub(crate) fn is_external(&self) -> bool {
        self.target.as_ref().is_some_and(|target| target.endpoint.is_external)
    }

    pub(crate) fn is_help(&self) -> bool {
        self.request.operation == Operation::Help
    }

    /// Reports whether the request goes to a handler that takes a wrapping token.
    pub(crate) fn takes_wrapping_token(&self) -> bool {
        self.target.as_ref().is_some_and(|target| target.endpoint.takes_wrapping_token)
            && !self.is_help()
    }

    /// Reports whether the path requires no token. Requests to such a path do not count as a use of
    /// the token.
    pub(crate) fn is_open(&self) -> bool {
        self.auth() == PathAuth::None
    }
}

// === impl Target ===

impl Target<'_> {
    /// Returns the other paths that lead to the object of the request. Policies check them too.
    pub(crate) fn spellings(
        &self,
        acl: &policy::Acl,
        parameters: &logical::Data,
    ) -> logical::Spellings {
        // A twin is the path of another endpoint that reaches the same object. Finding twins needs
        // allocations, and most tokens have no rule for which they matter.
        let needs_twins =
            self.endpoint.has_protecting_twins || (self.endpoint.has_twins && acl.affects_twins());
        self.mount.spellings(self.path, &self.endpoint, needs_twins.then_some(parameters))
    }

    /// Returns the full path in lower case, if the endpoint ignores case.
    pub(crate) fn path_in_lower_case(&self) -> Option<String> {
        if !self.endpoint.ignores_case {
            return None;
        }
        Some(format!("{}{}", self.mount.path(), self.path.to_lowercase()))
    }
}

// === impl Identified ===

impl Identified<'_> {
    pub(crate) fn namespace(&self) -> &NamespaceState {
        self.routed.namespace
    }

    /// Returns the namespace of the caller's token: that of the request, or an ancestor.
    pub(crate) fn home(&self) -> &NamespaceState {
        let namespace = self.routed.namespace;
        self.caller().and_then(|it| namespace.home(&it.namespace.id)).unwrap_or(namespace)
    }

    pub(crate) fn caller(&self) -> Option<&Caller> {
        self.identity.as_ref().map(|identity| &identity.caller)
    }

    /// Reports whether the caller has a root token of the root namespace.
    pub(crate) fn is_root_of_root_namespace(&self) -> bool {
        self.caller().is_some_and(|caller| caller.is_root() && caller.namespace.is_root())
    }

    /// Returns the arguments for the handler of the request. `view` is that of the mount.
    pub(crate) fn call<'c>(
        &'c self,
        target: &'c Target<'c>,
        operation: Operation,
        view: &'c dyn View,
        grant: &'c Grant,
        memo: &'c Memo,
    ) -> Call<'c> {
        Call {
            request: self.routed.request,
            operation,
            path: target.path,
            mount: &target.mount.info,
            caller: self.caller(),
            view,
            grant,
            now: self.now,
            memo,
        }
    }
}

// === impl Authorized ===

impl Authorized<'_> {
    /// Reports whether the handler may be cancelled at any point, because it only reads stored data.
    pub(crate) fn only_reads(&self) -> bool {
        let endpoint = &self.target.endpoint;
        self.operation.reads()
            && endpoint.writes == logical::Writes::Nothing
            && endpoint.flags.contains(&logical::Flag::OnStandbys)
    }
}

// === impl Decided ===

impl<'r> Decided<'r> {
    /// Refuses a request during its authorization.
    pub(crate) fn refused(identified: Identified<'r>, error: Error) -> Self {
        Self::Refused(Box::new(Refused { identified, error, is_early: false }))
    }

    /// Creates the result for a request that is refused before its policies are checked.
    pub(crate) fn refused_early(identified: Identified<'r>, error: Error) -> Self {
        Self::Refused(Box::new(Refused { identified, error, is_early: true }))
    }

    pub(crate) fn identified(&self) -> &Identified<'r> {
        match self {
            Self::Allowed(authorized) => &authorized.identified,
            Self::Refused(refused) => &refused.identified,
        }
    }

    pub(crate) fn error(&self) -> Option<&Error> {
        match self {
            Self::Allowed(_) => None,
            Self::Refused(refused) => Some(&refused.error),
        }
    }

    /// Returns the request's details for the audit entries.
    pub(crate) fn audit_info(&self) -> AuditedRequest<'_> {
        let identified = self.identified();
        let mount = self.target().map(|target| mount_info(&target.mount, target.endpoint.fields));

        AuditedRequest {
            request: identified.routed.request,
            withheld_headers: identified.routed.withheld_headers,
            operation: self.operation(),
            caller: identified.caller(),
            mount,
            permission: self.permission(),
            parent: None,
        }
    }

    fn target(&self) -> Option<&Target<'r>> {
        match self {
            Self::Allowed(allowed) => Some(&allowed.target),
            Self::Refused(refused) => refused.identified.routed.target.as_ref(),
        }
    }

    /// Returns the operation that the policies have allowed, or else the one that the client has sent.
    fn operation(&self) -> Operation {
        match self {
            Self::Allowed(allowed) => allowed.operation,
            Self::Refused(refused) => refused.identified.routed.request.operation,
        }
    }

    fn permission(&self) -> Permission<'_> {
        match self {
            Self::Allowed(allowed) => Permission::Granted(allowed.grant.policies()),
            Self::Refused(refused)
                if refused.identified.identity.is_some() && !refused.is_early =>
            {
                Permission::Denied
            }
            Self::Refused(_) => Permission::Unidentified,
        }
    }
}

pub(super) fn mount_info<'m>(mount: &'m Mount, fields: &'m [Field]) -> AuditedMount<'m> {
    AuditedMount {
        path: mount.path(),
        kind: &mount.record.kind,
        accessor: &mount.record.accessor,
        running_version: &mount.running_version,
        class: mount.class.name(),
        has_settings: mount.scope == Scope::Barrier,
        fields,
        non_hmac_request_keys: &mount.record.config.audit_non_hmac_request_keys,
        non_hmac_response_keys: &mount.record.config.audit_non_hmac_response_keys,
    }
}

/// Returns the capability that a policy must grant for an operation.
pub const fn capability(operation: Operation) -> Capability {
    match operation {
        Operation::Create => Capability::Create,
        Operation::Update => Capability::Update,
        Operation::Patch => Capability::Patch,
        Operation::Delete => Capability::Delete,
        Operation::List => Capability::List,
        Operation::Scan => Capability::Scan,
        // Response headers reveal no more than a read. Policies do not limit help.
        Operation::Read | Operation::Help | Operation::Header => Capability::Read,
    }
}
