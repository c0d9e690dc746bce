//! The primary's side of the calls of a performance secondary.
//!
//! A forwarded request takes the usual pipeline, with the caller that the secondary describes. The
//! primary checks the policies again, audits and commits, but it issues no token.

use std::sync::Arc;

use activation::{
    Active, NamespaceState, WriteOrigin,
    background::catch_panic,
    performance::{PrimaryAnswer, PrimaryCall, decode, encode, index},
};
use barrier::Transaction;
use bytes::Bytes;
use identity::{Change, SecondaryAccessor};
use logical::{Code, Error, LoginRecord, Memo, Response, Result, View};
use mount::{MountClass, Scope, TransactionView};
use replication::Kind;
use sys::{PathFilter, PathFilters, namespace_not_found};

use crate::{
    identity_change,
    pause::RequestLock,
    placement::{self, Placement},
    serve,
    stages::{Authorized, Identified, Remote, Routed},
};

/// Carries out a call of the secondary with this ID, and returns the answer.
pub async fn answer(
    active: Arc<Active>,
    secondary: &str,
    call: Bytes,
    requests: &RequestLock,
) -> Bytes {
    let work = async {
        let _running = requests.try_enter()?;
        active.hold().check_not_superseded()?;
        carry_out(&active, secondary, &call).await
    };
    let result = catch_panic(work).await;

    let reason = result.as_ref().err().map(|error| error.reason.name().to_owned());
    let line = result.as_ref().err().and_then(|error| error.line);
    let result = result.map_err(|error| {
        if error.code == Code::Internal {
            let error = error.with_cause();
            tracing::error!(secondary, error, "a request of a performance secondary failed");
        }
        (error.code, error.public.into_owned())
    });
    let answer = PrimaryAnswer {
        number: index::replicated(&active),
        result: result.map(Into::into),
        reason,
        line,
    };

    // The secondary answers its client only when it has the commit with this number.
    active.replication.hurry(Kind::Performance, secondary);
    // The secondary reports an empty answer as an unknown outcome.
    encode(&answer).unwrap_or_default()
}

async fn carry_out(active: &Active, secondary: &str, call: &[u8]) -> Result<Response> {
    match decode(call)? {
        PrimaryCall::Request(request, origin) => {
            let remote = Box::new(Remote { secondary: secondary.to_owned(), origin: *origin });
            serve::serve_from(active, (*request).into(), Some(remote)).await.map(|it| *it)
        }
        PrimaryCall::Link(namespace, change) => {
            commit_identity_change(active, secondary, &namespace, change).await
        }
        PrimaryCall::LoginRecords { namespace, accessor, records } => {
            match store_records(active, secondary, &namespace, &accessor, &records).await {
                Err(error) if !error.is_conflict() => Err(error),
                // A conflict is no failure, because the secondary repeats the login with whatever
                // records are stored.
                _ => active.if_still_active(Ok(Response::none())).await,
            }
        }
    }
}

/// Stores the records of a login in an auth method that the secondary gets. `uuid` names the
/// namespace.
async fn store_records(
    active: &Active,
    secondary: &str,
    uuid: &str,
    accessor: &str,
    records: &[LoginRecord],
) -> Result<()> {
    let namespace = active.namespace(uuid).await?.ok_or_else(namespace_not_found)?;
    let mount = namespace.mounts.by_accessor(accessor).ok_or_else(not_replicated)?;
    let transaction = active.begin();
    let view = namespace.view(&transaction);

    let filters = PathFilters::read(&TransactionView(&transaction)).await?;
    let path = format!("{}{}", namespace.namespace.path, mount.path());
    let is_shared =
        !mount.record.local && filters.of(secondary).is_none_or(|it| it.has_mount(&path));
    let is_method = mount.class == MountClass::Auth && mount.scope == Scope::Mount;
    if !(is_shared && is_method && mount.is_enabled(&view).await?) {
        return Err(not_replicated());
    }

    for record in records {
        record.store(&mount.view(&view)).await?;
    }
    namespace.admit(&transaction, WriteOrigin::Request).await?;
    active.commit(transaction).await
}

/// Commits the identity change of a login in a namespace that the secondary gets.
async fn commit_identity_change(
    active: &Active,
    secondary: &str,
    uuid: &str,
    change: Change,
) -> Result<Response> {
    let namespace = active.namespace(uuid).await?.ok_or_else(namespace_not_found)?;
    let filters = PathFilters::read(&TransactionView(&active.begin())).await?;
    let filter = filters.of(secondary);
    if !change.is_of_login()
        || filter.is_some_and(|filter| !filter.has_namespace(&namespace.namespace.path))
    {
        return Err(not_replicated());
    }

    identity_change::commit(active, &namespace, change).await?;
    active.if_still_active(Ok(Response::none())).await
}

impl Remote {
    /// Returns the identity of the caller. A caller of a deleted namespace has none.
    pub(super) async fn identify<'r>(
        &self,
        active: &Active,
        routed: Routed<'r>,
        transaction: &Transaction,
    ) -> Result<Identified<'r>> {
        let mut identity = None;
        if let Some(caller) = &self.origin.caller
            && let Some(home) = routed.namespace.home(&caller.namespace)
        {
            let view = home.view(transaction);
            identity = Some(home.access.tokens.identify_remote(&view, caller).await?);
        }
        Ok(Identified { routed, identity, acl: None, now: active.clock.now() })
    }

    /// Checks that a request changes only data that the secondary gets.
    pub(super) async fn admit(
        &self,
        active: &Active,
        request: &Authorized<'_>,
        view: &dyn View,
        memo: &Memo,
    ) -> Result<()> {
        let mount = &request.target.mount;
        if mount.record.uuid != self.origin.mount {
            let text = "the mount was replaced on the primary; retry the request";
            return Err(Error::new(Code::Unavailable, text));
        }

        // The secondary has forwarded the request as a creation, which is a shared write. If the
        // target exists here already, the request only looks local, and must not be rejected.
        let was_creation = request.target.endpoint.creates_shared && !mount.record.local;
        if placement::of(active, request) == Placement::Here && !was_creation {
            return Err(not_replicated());
        }

        if let Some(filter) = PathFilters::read(&*view.in_namespace("")?).await?.of(&self.secondary)
            && !passes_filter(filter, request)
        {
            return Err(not_replicated());
        }

        if let Some(accessor) = &self.origin.local_accessor {
            memo.insert(SecondaryAccessor(accessor.clone()), ());
        }
        Ok(())
    }
}

/// Reports whether a secondary gets the request's mount, and the namespace and mounts that it names.
fn passes_filter(filter: &PathFilter, request: &Authorized<'_>) -> bool {
    let namespace = request.identified.namespace();
    let child = placement::named_namespace(request).unwrap_or_default();

    filter.has_namespace(&format!("{}{child}", namespace.namespace.path))
        && gets_mount(filter, namespace, request.target.mount.path())
        && placement::named_mounts(request).iter().all(|path| gets_mount(filter, namespace, path))
}

/// Reports whether a secondary gets the mount at a path, which is relative to the namespace.
fn gets_mount(filter: &PathFilter, namespace: &NamespaceState, path: &str) -> bool {
    let is_built_in = namespace.mounts.resolve(path).is_some_and(|(mount, _)| mount.builtin);
    is_built_in || filter.has_mount(&format!("{}{path}", namespace.namespace.path))
}

/// Prepares the response of a handler for the secondary, which issues the token of a login.
pub(super) fn respond(
    request: &Authorized<'_>,
    view: &dyn View,
    mut response: Box<Response>,
) -> Result<Box<Response>> {
    let mount = &request.target.mount;
    if response.lease.is_some() || response.auth.is_some() || response.then.is_some() {
        let path = mount.path();
        return Err(Error::internal(format!(
            "a shared write to {path} returns a lease or a token"
        )));
    }

    if let Some(key) = response.login.as_mut().and_then(|login| login.failures_key.take()) {
        mount.view(view).local().delete(&key)?;
    }
    response.decode()?;
    Ok(response)
}

fn not_replicated() -> Error {
    Error::invalid(
        "the primary does not replicate this path to this secondary, because it is local or \
         filtered; send the request to the primary",
    )
}
