//! The parameters of a [`Backend`](crate::Backend) call.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use jiff::Timestamp;
use policy::Grant;

use crate::{Data, Delegation, LockoutRules, Memo, Namespace, Operation, Request, TokenType, View};

/// An authorized request with its context, as a backend receives it. The grant proves that the
/// request is allowed: only [`policy::decide`] creates grants.
#[derive(Clone, Copy)]
pub struct Call<'a> {
    /// The request as the client sent it.
    pub request: &'a Request,
    /// Operation of the request. `Create` replaces `Update` if the backend reports that the target
    /// does not exist.
    pub operation: Operation,
    /// Request path relative to the mount.
    pub path: &'a str,
    /// The mount that handles the request.
    pub mount: &'a MountInfo,
    /// Holder of the request's token; `None` if the request has no valid token.
    pub caller: Option<&'a Caller>,
    /// The backend's part of the storage.
    pub view: &'a dyn View,
    /// Proof that the policies allow the request.
    pub grant: &'a Grant,
    /// Time of the request.
    pub now: Timestamp,
    /// Results of slow work in earlier attempts of the request.
    pub memo: &'a Memo,
}

/// The target of a write request. The node asks the backend whether the target exists before it
/// authorizes the request, because policies distinguish between creating and updating.
#[derive(Clone, Copy)]
pub struct WriteTarget<'a> {
    /// Request path relative to the mount.
    pub path: &'a str,
    /// The parameters of the request.
    pub data: &'a Data,
    /// The whole request, if a client has sent it.
    pub request: Option<&'a Request>,
    /// The holder of the request's token.
    pub caller: Option<&'a Caller>,
    /// The backend's part of the storage, for reads only.
    pub view: &'a dyn View,
}

/// Information about a mount for its backend.
#[derive(Clone, Debug, Default)]
pub struct MountInfo {
    /// Path of the mount, such as `kv/` or `auth/approle/`.
    pub path: String,
    /// Engine type, such as `kv`.
    pub kind: String,
    /// Accessor of the mount, such as `kv_1a2b3c4d`.
    pub accessor: String,
    /// UUID that names the backend's part of the storage.
    pub uuid: String,
    /// Options of the mount, such as `version`.
    pub options: BTreeMap<String, String>,
    /// Effective default TTL of the mount, for requests that set none.
    pub default_ttl: Duration,
    /// Effective maximum TTL of the mount's leases and tokens.
    pub max_ttl: Duration,
    /// Rules of an auth method for locking out users.
    pub lockout: LockoutRules,
    /// Whether the operator forbids this mount to use the server's cloud or pod identity.
    pub denies_server_identity: bool,
    /// Names of unknown parameters that the operator lets writes and deletions ignore.
    pub ignored_parameters: Arc<[String]>,
}

impl MountInfo {
    /// Fails if the mount must not use credentials from the server's variables, files or metadata
    /// service. A backend calls this before each such use. `remedy` names the mount's own settings.
    pub fn check_server_identity(&self, remedy: &str) -> crate::Result<()> {
        if !self.denies_server_identity {
            return Ok(());
        }
        Err(crate::Error::invalid(format!(
            "a mount in a namespace may not use the identity of the server \
             (disable_server_identity_in_namespaces); {remedy}"
        )))
    }
}

/// The authenticated caller of a request, with the accessor and policies of its token.
#[derive(Clone, Debug)]
pub struct Caller {
    /// Accessor of the token; empty for a batch token.
    pub accessor: String,
    /// Display name of the token holder in audit entries.
    pub display_name: String,
    /// All policies that grant access, of the token and of its entity, sorted.
    pub policies: Vec<String>,
    /// Policies of the token itself.
    pub token_policies: Vec<String>,
    /// Policies that the token gets from its identity entity.
    pub identity_policies: Vec<String>,
    /// Limits that the token has from its creator.
    pub delegation: Delegation,
    /// Metadata of the token.
    pub metadata: BTreeMap<String, String>,
    /// ID of the token's identity entity, or empty.
    pub entity_id: String,
    /// Epoch of the entity at the login. An entity ends its tokens by starting a new epoch.
    pub entity_epoch: u64,
    /// Whether the token is a service token or a batch token.
    pub token_type: TokenType,
    /// TTL of the token when it was issued; zero if the token never expires.
    pub ttl: Duration,
    /// Time when the token was issued.
    pub issued: Timestamp,
    /// Time of the login from which the token descends, if it is known.
    pub logged_in: Option<Timestamp>,
    /// Remaining uses of the token, including this request; zero if unlimited.
    pub num_uses: i64,
    /// Storage ID of the token; empty for a batch token.
    pub token_id: Arc<str>,
    /// ID of the token's cubbyhole; empty for a batch token.
    pub cubbyhole_id: String,
    /// Namespace of the token, its policies and its entity: that of the request, or an ancestor.
    pub namespace: Namespace,
    /// The entity of the token, for templates in roles.
    pub identity: Option<Arc<dyn TemplateValues>>,
}

/// An entity with its aliases and groups, as the source of the values of templates.
pub trait TemplateValues: std::fmt::Debug + Send + Sync {
    /// Returns the value of a template such as `identity.entity.name`, without its braces.
    fn value(&self, template: &str) -> Option<String>;
}

impl Caller {
    /// Reports whether the token has the root policy.
    pub fn is_root(&self) -> bool {
        self.policies.iter().any(|policy| policy == "root")
    }
}
