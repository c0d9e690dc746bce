//! The first stage of a request: finds its namespace.
//!
//! The header names a namespace, and the path may continue with the names of descendants. Some
//! requests are about a token, and go to the namespace of that token. Policies always judge the path
//! in the namespace that this stage has found.

use std::{borrow::Cow, sync::Arc};

use access::namespace_of_token;
use activation::{Active, NamespaceState};
use logical::{Code, Error, Flag, ROOT_NAMESPACE, Request, Result, View};
use mount::TransactionView;
use sys::{NamespaceRecord, UNLOCK_PATH, namespace_not_found};

use crate::replica::Replica;

/// The token that a request is about. Each variant holds the ID of the token's namespace.
enum Subject<'r> {
    /// The token of the request, which is valid in its own namespace whatever the header says.
    Own(Cow<'r, str>),
    /// Another token, which is found only in the namespace of the request and below.
    Named(Cow<'r, str>),
}

impl Subject<'_> {
    fn namespace_id(&self) -> &str {
        match self {
            Self::Own(id) | Self::Named(id) => id,
        }
    }
}

/// Returns the namespace of a request, and makes the path of the request relative to it. Fails if
/// the namespace is locked, or does not have the endpoint.
pub(crate) async fn locate(active: &Active, request: &mut Request) -> Result<Arc<NamespaceState>> {
    Replica(active).admit(request).await?;

    let (namespace, rest) = active.locate(&request.namespace, &request.path).await?;
    let is_about_root = subject(active, request, rest)
        .is_none_or(|subject| subject.namespace_id() == ROOT_NAMESPACE);
    // The root namespace cannot be locked and has all endpoints, so it needs no checks.
    if namespace.namespace.is_root() && is_about_root {
        return Ok(namespace);
    }

    request.path = rest.to_owned();
    Box::pin(enter(active, request, namespace)).await
}

/// Checks the locks of the requested namespace, and moves the request to the namespace of the token
/// that it is about.
async fn enter(
    active: &Active,
    request: &mut Request,
    mut namespace: Arc<NamespaceState>,
) -> Result<Arc<NamespaceState>> {
    let transaction = active.begin();
    let root = &TransactionView(&transaction);
    check_unlocked(root, &namespace, &request.path).await?;

    if let Some(subject) = subject(active, request, &request.path)
        && let Some(home) = namespace_of_subject(active, root, &namespace, subject).await?
    {
        check_unlocked(root, &home, &request.path).await?;
        namespace = home;
    }

    if !namespace.namespace.is_root() {
        active.endpoints().check_path_in_namespace(&request.path)?;
    }
    request.namespace = namespace.namespace.clone();
    Ok(namespace)
}

/// Returns the namespace that [`locate`] will find for a request to `path` in `requested`, without its
/// checks. `decode` returns the request, with its body if the argument is true.
pub async fn foresee(
    active: &Active,
    requested: Arc<NamespaceState>,
    path: &str,
    decode: impl FnOnce(bool) -> Result<Option<Request>>,
) -> Result<Arc<NamespaceState>> {
    let names_token = active.endpoints().has_flag(path, Flag::FollowsNamedToken);
    if !names_token && !active.endpoints().has_flag(path, Flag::FollowsOwnToken) {
        return Ok(requested);
    }

    let Some(request) = decode(names_token)? else { return Ok(requested) };
    let Some(subject) = subject(active, &request, path) else { return Ok(requested) };

    let transaction = active.begin();
    let found =
        namespace_of_subject(active, &TransactionView(&transaction), &requested, subject).await?;
    Ok(found.unwrap_or(requested))
}

/// Returns the token that a request is about, if its endpoint follows a token to its namespace.
fn subject<'r>(active: &Active, request: &'r Request, path: &str) -> Option<Subject<'r>> {
    if active.endpoints().has_flag(path, Flag::FollowsNamedToken) {
        let named = request.data.get("token").and_then(|token| token.as_str());
        if let Some(token) = named.filter(|token| !token.is_empty()) {
            return namespace_of_token(token.trim_end_matches(['\r', '\n'])).map(Subject::Named);
        }
    } else if !active.endpoints().has_flag(path, Flag::FollowsOwnToken) {
        return None;
    }

    namespace_of_token(request.token.as_ref()?.expose()).map(Subject::Own)
}

/// Returns the namespace of the token that a request is about, if the request must go there.
async fn namespace_of_subject(
    active: &Active,
    root: &dyn View,
    requested: &NamespaceState,
    subject: Subject<'_>,
) -> Result<Option<Arc<NamespaceState>>> {
    let id = subject.namespace_id();
    if id == &*requested.namespace.id {
        return Ok(None);
    }

    // The path of the token's namespace must begin with `within`. The empty path allows all.
    let within = match subject {
        Subject::Own(_) if id == ROOT_NAMESPACE => {
            return Ok(Some(Arc::clone(active.namespaces.root())));
        }
        Subject::Own(_) => "",
        Subject::Named(_) => &*requested.namespace.path,
    };
    match NamespaceRecord::by_id(root, id).await? {
        Some(record) if record.path.starts_with(within) => active.namespace(&record.uuid).await,
        Some(_) | None => Ok(None),
    }
}

/// Checks that neither a namespace nor one of its ancestors is locked. A namespace serves the
/// request that unlocks itself.
async fn check_unlocked(root: &dyn View, namespace: &NamespaceState, path: &str) -> Result<()> {
    let levels = namespace.lineage().filter(|level| !level.namespace.is_root());
    let uuids: Vec<_> = levels.map(|level| &level.namespace.uuid).collect();

    // The lineage begins with the namespace itself. The error names the outermost lock.
    let exempt_levels = if path == UNLOCK_PATH { 1 } else { 0 };
    for uuid in uuids.into_iter().skip(exempt_levels).rev() {
        let record = NamespaceRecord::by_uuid(root, uuid).await?.ok_or_else(namespace_not_found)?;
        if record.is_locked() {
            return Err(Error::new(
                Code::Unavailable,
                format!(
                    "API access to this namespace has been locked by an administrator - \"{}\" \
                     must be unlocked to gain access.",
                    record.path
                ),
            ));
        }
    }
    Ok(())
}

/// Returns a path as quotas judge it. It ends in a slash only for a list, whatever the client has sent.
pub fn counted_path(path: &str, lists: bool) -> Cow<'_, str> {
    match path.trim_end_matches('/') {
        folder if lists && !folder.is_empty() => format!("{folder}/").into(),
        bare => bare.into(),
    }
}
