//! The gRPC services that the server offers to the plugin of one mount: `pb.Storage` and
//! `pb.SystemView`.

use std::sync::Arc;

use bytes::Bytes;
use logical::{EntityFacts, Error, HostFacts, NamedFacts, PluginHost, Result, Wrap, WrapFormat};
use tokio::{
    net::{UnixListener, UnixStream},
    task::JoinSet,
};
use tokio_rustls::TlsAcceptor;

use crate::{
    VAULT_VERSION,
    grpc::{CallError, Messages, UNIMPLEMENTED, UNKNOWN, WINDOW_BYTES, frame, respond},
    messages::{
        Alias, Cluster, Empty, Entity, Entry, Environment, Flag, FoundEntity, Group, Groups, Keys,
        Listing, Number, PagedListing, Stored, Text, WrapInfo, Wrapped, Wrapping, duration, nanos,
    },
};

/// Maximum size of a plugin's call. No storage takes a larger value.
const CALL_BYTES_MAX: usize = 8 << 20;
/// Maximum number of concurrent calls for one mount. The plugin delays further ones.
const CALLS_MAX: u32 = 64;

/// Answers the calls of a plugin, on one connection after the other.
pub(crate) async fn serve(
    listener: UnixListener,
    acceptor: TlsAcceptor,
    host: Arc<dyn PluginHost>,
) {
    let mut pauses = backoff::Backoff::new(
        std::time::Duration::from_millis(10),
        std::time::Duration::from_secs(1),
    );
    loop {
        if let Ok((stream, _)) = listener.accept().await {
            serve_connection(stream, &acceptor, &host).await;
        }
        tokio::time::sleep(pauses.next_pause()).await;
    }
}

/// Answers the calls on one connection concurrently. Returns `None` when the connection ends.
async fn serve_connection(
    stream: UnixStream,
    acceptor: &TlsAcceptor,
    host: &Arc<dyn PluginHost>,
) -> Option<()> {
    let mut builder = h2::server::Builder::new();
    builder.initial_window_size(WINDOW_BYTES).initial_connection_window_size(4 * WINDOW_BYTES);
    builder.max_concurrent_streams(CALLS_MAX).max_header_list_size(16 << 10);
    let mut connection = builder.handshake(acceptor.accept(stream).await.ok()?).await.ok()?;

    let mut running = JoinSet::new();
    loop {
        let (call, caller) = connection.accept().await?.ok()?;
        while running.try_join_next().is_some() {}
        // A call that the plugin has cancelled keeps running, but no longer counts for the limit of
        // HTTP/2. So the tasks need their own limit, above which a call is dropped.
        if running.len() > 2 * CALLS_MAX as usize {
            continue;
        }

        let host = Arc::clone(host);
        running.spawn(async move {
            let (head, body) = call.into_parts();
            let messages = Messages::new(body, CALL_BYTES_MAX);
            let answer = match head.uri.path().trim_start_matches('/').split_once('/') {
                Some(("pb.Storage", method)) => storage(&*host, method, messages).await,
                Some(("pb.SystemView", method)) => system(&*host, method, messages).await,
                // The server discards events. It accepts them, because a plugin logs each rejection
                // as an error.
                Some(("pb.Events" | "pb.Observations", _)) => Ok(frame(&Empty {})),
                _ => Err(unimplemented()),
            };
            respond(caller, answer)
        });
    }
}

fn unimplemented() -> CallError {
    CallError::Status(UNIMPLEMENTED, "this server does not offer the method to plugins".to_owned())
}

fn failed(error: Error) -> CallError {
    CallError::Status(UNKNOWN, error.to_string())
}

/// Splits a result into the value and the error text of an answer. The text is empty on success.
fn split<T: Default>(result: Result<T>) -> (T, String) {
    match result {
        Ok(value) => (value, String::new()),
        // An empty text would mean success.
        Err(error) if error.public.is_empty() => (T::default(), format!("{:?}", error.code)),
        Err(error) => (T::default(), error.to_string()),
    }
}

/// Returns the answer to a write: the text of its error, or an empty text.
fn write_answer(result: Result<()>) -> Bytes {
    let ((), error) = split(result);
    frame(&Text { text: error })
}

/// Answers a call of `pb.Storage`.
async fn storage(host: &dyn PluginHost, method: &str, call: Messages) -> Result<Bytes, CallError> {
    Ok(match method {
        "Get" => {
            let key = call.only::<Text>().await?.text;
            let (value, error) = split(get(host, &key).await);
            frame(&Stored { entry: value.map(|value| Entry { key, value }), error })
        }
        "Put" => {
            let Entry { key, value } = call.only::<Stored>().await?.entry.unwrap_or_default();
            write_answer(write(host, &key, Some(value)).await)
        }
        "Delete" => {
            let key = call.only::<Text>().await?.text;
            write_answer(write(host, &key, None).await)
        }

        "List" => {
            let prefix = call.only::<Listing>().await?.prefix;
            list(host, PagedListing { prefix, ..PagedListing::default() }).await
        }
        "ListPage" => list(host, call.only().await?).await,

        // A commit checks no listings, and on some storages few keys. So plugins get no transactions.
        "IsTransactional" => frame(&Flag { is_set: false }),
        _ => return Err(unimplemented()),
    })
}

fn check_key(key: &str) -> Result<()> {
    if key.split('/').any(|segment| segment == "..") {
        return Err(Error::invalid("relative paths not supported"));
    }
    Ok(())
}

/// Reports whether a key has no empty segment. Other keys cannot be stored, so their reads and
/// deletions find nothing.
fn is_storable(key: &str) -> bool {
    !key.split('/').any(str::is_empty)
}

async fn get(host: &dyn PluginHost, key: &str) -> Result<Option<Bytes>> {
    check_key(key)?;
    if is_storable(key) { host.get(key).await } else { Ok(None) }
}

/// Stores a value, or deletes the key if `value` is `None`.
async fn write(host: &dyn PluginHost, key: &str, value: Option<Bytes>) -> Result<()> {
    check_key(key)?;
    match value {
        _ if is_storable(key) => host.write(key, value).await,
        None => Ok(()),
        Some(_) => Err(Error::invalid("a storage key must have no empty segment")),
    }
}

async fn list(host: &dyn PluginHost, call: PagedListing) -> Bytes {
    let PagedListing { mut prefix, after, limit } = call;
    if !prefix.is_empty() && !prefix.ends_with('/') {
        prefix.push('/');
    }
    let listing = async {
        check_key(&prefix)?;
        Ok(host.list(&prefix, &after, usize::try_from(limit).unwrap_or_default()).await?.keys)
    };
    let (keys, error) = split(listing.await);
    frame(&Keys { keys, error })
}

/// Answers a call of `pb.SystemView`.
async fn system(host: &dyn PluginHost, method: &str, call: Messages) -> Result<Bytes, CallError> {
    let facts = host.facts().map_err(failed)?;

    Ok(match method {
        "DefaultLeaseTTL" => frame(&Number { number: nanos(facts.mount.default_ttl) }),
        "MaxLeaseTTL" => frame(&Number { number: nanos(facts.mount.max_ttl) }),
        "Tainted" => frame(&Flag { is_set: facts.is_removed }),
        "LocalMount" => frame(&Flag { is_set: facts.is_local }),
        "CachingDisabled" | "MlockEnabled" => frame(&Flag { is_set: false }),
        // A plugin runs only where it owns its data, so it need not know the cluster's role.
        "ReplicationState" => frame(&Number { number: 0 }),
        "PluginEnv" => {
            frame(&Environment { version: Some(Text { text: VAULT_VERSION.to_owned() }) })
        }

        // Plugins call this whenever their settings have no schedule.
        "DeregisterRotationJob" => frame(&Empty {}),
        "RegisterRotationJob" => {
            let text = "this server schedules no rotations for plugins; remove rotation_period and \
                        rotation_schedule, and call the endpoint for the rotation yourself";
            return Err(CallError::Status(UNIMPLEMENTED, text.to_owned()));
        }

        "ClusterInfo" => frame(&Cluster { name: facts.cluster_name, id: facts.cluster_id }),
        "GeneratePasswordFromPolicy" => {
            let password = host.password(&call.only::<Text>().await?.text).await.map_err(failed)?;
            frame(&Text { text: password.expose().clone() })
        }
        "EntityInfo" => {
            let (found, error) = split(host.entity(&call.only::<Text>().await?.text).await);
            frame(&FoundEntity { entity: found.map(|it| entity(it, &facts)), error })
        }
        "GroupsForEntity" => {
            let (found, error) = split(host.entity(&call.only::<Text>().await?.text).await);
            let groups =
                found.into_iter().flat_map(|it| it.groups).map(|it| group(it, &facts)).collect();
            frame(&Groups { groups, error })
        }
        "ResponseWrapData" => {
            let (info, error) = split(wrap(host, call.only().await?).await.map(Some));
            frame(&Wrapped { info, error })
        }
        _ => return Err(unimplemented()),
    })
}

fn group(group: NamedFacts, facts: &HostFacts) -> Group {
    let NamedFacts { id, name, metadata } = group;
    Group { id, name, metadata, namespace_id: facts.namespace_id.clone() }
}

fn entity(entity: EntityFacts, facts: &HostFacts) -> Entity {
    let aliases = entity.aliases.into_iter().map(|alias| Alias {
        mount_type: alias.mount_type,
        mount_accessor: alias.mount_accessor,
        name: alias.own.name,
        metadata: alias.own.metadata,
        id: alias.own.id,
        namespace_id: facts.namespace_id.clone(),
        custom_metadata: alias.custom_metadata,
        local: alias.is_local,
    });

    let NamedFacts { id, name, metadata } = entity.own;
    Entity {
        id,
        name,
        aliases: aliases.collect(),
        metadata,
        disabled: entity.is_disabled,
        namespace_id: facts.namespace_id.clone(),
    }
}

async fn wrap(host: &dyn PluginHost, call: Wrapping) -> Result<WrapInfo> {
    exact_json::check(call.data.as_bytes()).map_err(|error| Error::invalid(error.to_string()))?;
    let data = serde_json::from_str(&call.data)
        .map_err(|_| Error::invalid("only an object can be wrapped"))?;
    let format = if call.is_jwt { WrapFormat::Jwt } else { WrapFormat::Token };
    if call.ttl <= 0 {
        return Err(Error::invalid("a wrapping token needs a TTL"));
    }

    let info = host.wrap(data, Wrap { ttl: duration(call.ttl), format }).await?;
    Ok(WrapInfo {
        ttl: nanos(info.ttl),
        token: info.token.expose().clone(),
        accessor: info.accessor,
        creation_time: Some(info.creation_time.into()),
        format: String::new(),
        creation_path: info.creation_path,
    })
}
