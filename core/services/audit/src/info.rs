//! The request and response data from which audit entries are built. All types borrow from the
//! request pipeline.

use logical::{Caller, Error, Field, MfaUser, Operation, Request, Response};

/// Header that the HTTP layer adds if it has read the body as a form. No client can send this name.
pub const FORM_MARKER: &str = ":form";

/// A request with its caller, mount and authorization result, as input for audit entries.
#[derive(Clone, Copy)]
pub struct AuditedRequest<'a> {
    /// The client's request that is logged.
    pub request: &'a Request,
    /// Further headers of the request, which its engine may not see.
    pub withheld_headers: &'a [(String, String)],
    /// Operation of the audited request, with create and update told apart.
    pub operation: Operation,
    /// Owner of the token, if the request has a valid token.
    pub caller: Option<&'a Caller>,
    /// Mount of the request's path, if there is one.
    pub mount: Option<AuditedMount<'a>>,
    /// Result of the authorization of the audited request.
    pub permission: Permission<'a>,
    /// The client's request, if `request` stands for an [`ImpliedOperation`](crate::ImpliedOperation).
    pub parent: Option<&'a Request>,
}

/// Details of a request's mount that audit entries show.
#[derive(Clone, Copy)]
pub struct AuditedMount<'a> {
    /// Path of the mount, for example `kv/` or `auth/approle/`.
    pub path: &'a str,
    /// Type of the mount, for example `kv`.
    pub kind: &'a str,
    /// Accessor of the mount, for example `kv_1a2b3c4d`.
    pub accessor: &'a str,
    /// Version of the mount's secrets engine or auth method.
    pub running_version: &'a str,
    /// Whether the mount is a secrets engine (`secret`) or an auth method (`auth`).
    pub class: &'a str,
    /// Whether the mount belongs to the server itself. Numbers in its data are settings, not
    /// secrets.
    pub has_settings: bool,
    /// Parameters that the requested endpoint declares.
    pub fields: &'a [Field],
    /// Keys of request data that are logged in plain text.
    pub non_hmac_request_keys: &'a [String],
    /// Keys of response data that are logged in plain text.
    pub non_hmac_response_keys: &'a [String],
}

/// Result of the authorization of a request.
#[derive(Clone, Copy)]
pub enum Permission<'a> {
    /// The request is allowed by these policies. The list is empty if the path needs no token.
    Granted(&'a [String]),
    /// The policies of the token do not allow the request.
    Denied,
    /// No policies were checked: the token is missing or invalid, or the request was refused
    /// earlier.
    Unidentified,
}

impl Permission<'_> {
    pub(crate) const fn granted(self) -> bool {
        matches!(self, Self::Granted(_))
    }
}

/// The response or error of a request, as input for its audit entry.
#[derive(Clone, Copy)]
pub struct AuditedResult<'a> {
    /// Response or error of the audited request.
    pub result: Result<&'a Response, &'a Error>,
    /// Display name of the token that the response contains, if it contains one.
    pub issued_to: &'a str,
    /// The user whose second factor the request has asked for or checked.
    pub mfa: Option<&'a MfaUser>,
}
