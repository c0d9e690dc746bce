//! Warns of the tokens that outlive a password, a user or a role. Auth methods cannot see tokens.

use access::{LEASES, TokenEntry, TokenSample};
use logical::{Operation, PeekView, Response, View};
use mount::MountClass;

use crate::request::stages::Authorized;

/// Maximum number of lease IDs in a warning.
const NAMED_MAX: usize = 5;

/// A change that operators may mistake for a revocation, with the name of its user or role.
#[derive(Clone, Copy)]
pub(super) enum Change<'r> {
    User(&'r str),
    TokenRole(&'r str),
    /// The tokens of all roles of an auth method have the same lease prefix.
    LoginRole(&'r str),
}

impl<'r> Change<'r> {
    pub(super) fn of(request: &Authorized<'r>) -> Option<Self> {
        let mount = &request.target.mount;
        if mount.class != MountClass::Auth || mount.record.is_external {
            return None;
        }
        let (folder, rest) = request.target.path.split_once('/')?;
        let (name, part) = rest.split_once('/').unwrap_or((rest, ""));
        let data = &request.identified.routed.request.data;
        let has_password = data.contains_key("password") || data.contains_key("password_hash");
        match (request.operation, folder, part) {
            (_, "users", _) if mount.record.kind != "userpass" => None,
            (Operation::Update, "users", _) if has_password => Some(Self::User(name)),
            (Operation::Update, "users", "policies") | (Operation::Delete, "users", "") => {
                Some(Self::User(name))
            }
            (Operation::Delete, "roles", "") => Some(Self::TokenRole(name)),
            (Operation::Delete, "role" | "certs", "") => Some(Self::LoginRole(name)),
            _ => None,
        }
    }

    /// Adds the number of valid tokens to the response, and the command that revokes them.
    pub(super) async fn warn(
        self,
        request: &Authorized<'_>,
        view: &dyn View,
        response: &mut Response,
    ) {
        let mount = request.target.mount.path();
        let prefix = match self {
            Self::User(name) => format!("{mount}login/{}/", name.to_lowercase()),
            Self::TokenRole(name) => format!("{mount}create/{name}/"),
            Self::LoginRole(_) => mount.to_owned(),
        };
        let namespace = &request.identified.namespace().namespace;
        let command = match namespace.is_root() {
            true => "strongroom lease revoke".to_owned(),
            false => format!("strongroom lease revoke -namespace={}", namespace.path),
        };
        let all = format!("\"{command} -prefix {}\"", prefix.trim_end_matches('/'));
        let text = match (self, find(request, view, &prefix).await) {
            (Self::LoginRole(_), None) => return,
            (Self::LoginRole(name), Some(mut sample)) => {
                sample.tokens.retain(|(_, entry)| has_role(entry, name));
                if sample.tokens.is_empty() {
                    return;
                }
                let named = sample.tokens.iter().take(NAMED_MAX);
                let ids: Vec<String> = named.map(|(key, _)| format!("{prefix}{key}")).collect();
                format!(
                    "Service tokens that stay valid: {}. Revoke each with \"{command} ID\", or \
                     the tokens of all roles with {all}. The first IDs are: {}",
                    sample.count(),
                    ids.join(" ")
                )
            }
            (_, Some(sample)) if !sample.tokens.is_empty() => {
                format!(
                    "Service tokens that stay valid: {}. Revoke them with {all}.",
                    sample.count()
                )
            }
            (_, Some(sample)) if sample.is_complete => return,
            _ => format!("Existing tokens stay valid. An operator can revoke them with {all}."),
        };
        response.add_notice(&text);
    }
}

/// Returns the tokens below a lease prefix. Returns `None` if the caller may not list these leases,
/// or if the search fails.
async fn find(request: &Authorized<'_>, view: &dyn View, prefix: &str) -> Option<TokenSample> {
    let (access, now) = (&request.identified.namespace().access, request.identified.now);
    let caller = request.identified.caller()?;
    let acl = access.policies.acl_of_caller(&PeekView(view), caller, now).await.ok()?;
    let may_list = |folder: &str| {
        let granted = acl.capabilities(&format!("sys/leases/lookup/{folder}"));
        granted.contains(&"root") || (granted.contains(&"list") && granted.contains(&"sudo"))
    };
    if !may_list(prefix) {
        return None;
    }
    let mut sample = access.tokens.sample(view, &format!("{LEASES}{prefix}"), now).await.ok()?;
    // A policy may hide a folder below the prefix.
    sample.tokens.retain(|(_, entry)| may_list(&format!("{}/", entry.path)));
    Some(sample)
}

/// Reports whether a token comes from a login with this role.
fn has_role(entry: &TokenEntry, name: &str) -> bool {
    let session = entry.login.as_ref().and_then(|it| it.get("session"));
    let role = session.and_then(|it| it.get("role").or_else(|| it.get("role_name")));
    role.and_then(|role| role.as_str()).is_some_and(|role| role.eq_ignore_ascii_case(name))
}
