//! Checks whether policies would allow a request, for handlers that act on other paths than their own.

use std::sync::Arc;

use logical::{Call, Data, EndpointInfo, Error, Operation, Result, Spellings};
use mount::{Mount, MountTable};
use policy::{AccessRequest, Acl, Capability, ListFilter};
use sdk::Code;

use crate::Services;

/// A hypothetical request, for checks of policies. It is routed like a real request, but never
/// runs.
pub(crate) struct Probe {
    pub(crate) path: String,
    pub(crate) operation: Operation,
    pub(crate) mount: Option<Arc<Mount>>,
    pub(crate) endpoint: EndpointInfo,
}

impl Probe {
    /// Finds the endpoint of a path. The path of a list gets a slash at its end.
    pub(crate) fn new(mounts: &MountTable, operation: Operation, path: &str) -> Self {
        let slash = if operation.lists() && !path.ends_with('/') { "/" } else { "" };
        let path = format!("{path}{slash}");
        let Some((mount, rest)) = mounts.resolve(&path) else {
            let endpoint = EndpointInfo::default();
            return Self { path, operation, mount: None, endpoint };
        };

        // Clients send a creation as an update.
        let sent = if operation == Operation::Create { Operation::Update } else { operation };
        let endpoint = mount.backend.endpoint(rest, sent);
        Self { path, operation, mount: Some(mount), endpoint }
    }

    /// Returns the path relative to the mount.
    pub(crate) fn rest(&self) -> &str {
        let rest = self.mount.as_ref().and_then(|mount| self.path.strip_prefix(mount.path()));
        rest.unwrap_or_default()
    }

    /// Returns the other paths that lead to the same object. Policies check these paths too.
    pub(crate) fn spellings(&self, parameters: &Data) -> Spellings {
        let Some(mount) = &self.mount else { return Spellings::default() };
        mount.spellings(self.rest(), &self.endpoint, Some(parameters))
    }

    /// Returns what policies check of the request, without response wrapping.
    pub(crate) fn request<'a>(&'a self, parameters: &'a Data) -> AccessRequest<'a> {
        AccessRequest {
            path: &self.path,
            capability: Capability::parse(self.operation.name()).unwrap_or(Capability::Read),
            auth: self.endpoint.auth,
            parameters,
            endpoint: &self.endpoint,
            wrap_ttl: None,
        }
    }
}

/// The permissions of the caller of a request.
pub(crate) struct Permissions {
    pub(crate) acl: Arc<Acl>,
    pub(crate) mounts: Arc<MountTable>,
}

impl Permissions {
    pub(crate) async fn of_caller(sys: &Services, call: &Call<'_>) -> Result<Self> {
        let acl = caller_acl(sys, call).await?.ok_or_else(Error::no_token)?;
        Ok(Self { acl, mounts: sys.mounts()? })
    }

    /// Checks a request. For a list, returns the filter that hides names from the caller, if any.
    fn check(
        &self,
        operation: Operation,
        path: &str,
        parameters: &Data,
    ) -> Result<Option<ListFilter>> {
        let probe = Probe::new(&self.mounts, operation, path);
        let spellings = probe.spellings(parameters);
        self.acl.would_allow(&probe.request(parameters), &spellings).map_err(|refusal| {
            let text = format!(
                "permission denied: this needs {} on {path:?}, but {refusal}",
                operation.name()
            );
            Error::new(Code::PermissionDenied, text)
        })
    }

    /// Reports whether the caller may read a path.
    pub(crate) fn may_read(&self, path: &str) -> bool {
        self.check(Operation::Read, path, &Data::new()).is_ok()
    }

    /// Returns an error that names the missing permission if the caller may not send this request.
    pub(crate) fn require(
        &self,
        operation: Operation,
        path: &str,
        parameters: &Data,
    ) -> Result<()> {
        self.check(operation, path, parameters).map(drop)
    }

    /// Fails if a rule denies `path`. Unlike [`require`](Self::require), this needs no grant for
    /// `path`. `requested` is the authorized path of the write that reaches `path` indirectly.
    pub(crate) fn require_no_denial(&self, requested: &str, path: &str) -> Result<()> {
        let probe = Probe::new(&self.mounts, Operation::Update, path);
        if self.acl.denies_through(requested, path, &probe.spellings(&Data::new())) {
            return Err(Error::denied());
        }
        Ok(())
    }

    /// Returns a test for the names that the caller sees in a folder, or an error if the caller may
    /// not list the folder. `folder` ends in a slash.
    pub(crate) fn require_list(&self, folder: &str) -> Result<impl Fn(&str) -> bool + use<'_>> {
        // A policy may limit the size of pages. That hides no names, because the caller can request
        // all pages. So the check asks for the largest allowed page.
        let filter = self.check(Operation::List, folder, &parameter("limit", "max"))?;
        let spellings = Probe::new(&self.mounts, Operation::List, folder).spellings(&Data::new());
        let folder = folder.to_owned();
        Ok(move |name: &str| {
            filter.as_ref().is_none_or(|filter| self.acl.shows(filter, &folder, name, &spellings))
        })
    }

    /// Reports whether the caller may know that a mount exists, as in `sys/internal/ui/mounts`.
    pub(crate) fn sees(&self, mount: &Mount) -> bool {
        self.acl.grants_below(mount.path())
    }
}

/// Returns the caller's access control list, or `None` for a request without a token. An invalid
/// token is an error.
pub(crate) async fn caller_acl(sys: &Services, call: &Call<'_>) -> Result<Option<Arc<Acl>>> {
    match call.caller {
        Some(caller) => sys.policies.acl_of_caller(call.view, caller, call.now).await.map(Some),
        None if call.request.token.is_some() => Err(Error::invalid_token()),
        None => Ok(None),
    }
}

/// Returns the API path at which a policy is read.
pub(crate) fn policy_path(name: &str) -> String {
    format!("sys/policies/acl/{name}")
}

/// Returns the parameters of a request that has only one.
pub(crate) fn parameter(name: &str, value: impl Into<serde_json::Value>) -> Data {
    Data::from_iter([(name.to_owned(), value.into())])
}
