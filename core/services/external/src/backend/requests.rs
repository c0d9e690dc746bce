//! Translates the calls of the node into requests for a plugin.

use std::time::Duration;

use bytes::Bytes;
use logical::{
    Caller, Data, Error, LeaseCall, LoginRenewal, MountInfo, POLICY_OVERRIDE_HEADER, Peer, Result,
    WrapFormat,
};
use serde::Serialize;

use super::responses::{StoredLogin, StoredSecret};
use crate::messages::{
    Alias, Auth, Certificate, Chain, Connection, Lease, Request, RequestedWrap, Secret, TlsState,
    nanos,
};

fn json(value: &impl Serialize) -> Result<String> {
    serde_json::to_string(value).map_err(Error::internal)
}

/// Converts seconds to the nanoseconds of the protocol.
fn nanos_of_seconds(count: u64) -> i64 {
    nanos(Duration::from_secs(count))
}

/// Returns a request without a client or a token. The other functions of this module add those.
pub(super) fn new(operation: &str, mount: &MountInfo, path: &str, data: &Data) -> Result<Request> {
    Ok(Request {
        operation: operation.to_owned(),
        path: path.to_owned(),
        data: json(data)?,
        mount_point: mount.path.clone(),
        mount_type: mount.kind.clone(),
        mount_accessor: mount.accessor.clone(),
        ..Request::default()
    })
}

fn chain<'a>(certificates: impl IntoIterator<Item = &'a Bytes>) -> Chain {
    Chain {
        certificates: certificates
            .into_iter()
            .map(|der| Certificate { der: der.clone() })
            .collect(),
    }
}

fn tls_state(peer: &Peer) -> TlsState {
    let session = peer.tls.as_deref().cloned().unwrap_or_default();
    // Only the client's own certificate counts as verified. The other certificates that the client
    // has sent need not be those of the verified path.
    let verified = peer.certificates.first().filter(|_| peer.certificate_serial.is_some());
    TlsState {
        version: session.version.into(),
        handshake_complete: true,
        did_resume: session.is_resumed,
        cipher_suite: session.cipher_suite.into(),
        negotiated_protocol: session.protocol,
        server_name: session.server_name,
        peer_certificates: Some(chain(peer.certificates.iter())),
        verified_chains: verified.into_iter().map(|own| chain([own])).collect(),
    }
}

/// Adds the address and the TLS state of the client's connection to a request.
pub(super) fn from_peer(request: Request, peer: &Peer) -> Request {
    let connection = Connection {
        remote_addr: peer.address.ip().to_canonical().to_string(),
        remote_port: peer.address.port().into(),
        state: (peer.tls.is_some() || !peer.certificates.is_empty()).then(|| tls_state(peer)),
    };
    Request { connection: Some(connection), ..request }
}

/// Adds the facts about a client to a request. `sent` is the client's original request, and
/// `is_unauthenticated` tells whether its path needs no token.
pub(super) fn of_client(
    request: Request,
    sent: &logical::Request,
    mount: &MountInfo,
    caller: Option<&Caller>,
    is_unauthenticated: bool,
) -> Request {
    let mut request = from_peer(request, &sent.peer);
    request.client_token_accessor = caller.map(|it| it.accessor.clone()).unwrap_or_default();

    if !is_unauthenticated && let Some(caller) = caller {
        request.display_name.clone_from(&caller.display_name);
        request.entity_id.clone_from(&caller.entity_id);

        // A plugin can tell tokens apart, but cannot use them.
        if let Some(token) = &sent.token {
            let salted = [mount.uuid.as_bytes(), token.expose().as_bytes()].concat();
            request.client_token = hex::encode(crypto::sha1(&salted));
        }
    }
    add_headers(&mut request, sent);

    let wrap_info = sent.wrap.map(|wrap| RequestedWrap {
        ttl: nanos(wrap.ttl),
        format: if wrap.format == WrapFormat::Jwt { "jwt" } else { "" }.to_owned(),
    });
    Request { id: sent.id.clone(), wrap_info, unauthenticated: is_unauthenticated, ..request }
}

/// Adds the headers of a client, except those that contain its token.
fn add_headers(request: &mut Request, sent: &logical::Request) {
    let token =
        sent.token.as_ref().map(|token| token.expose().as_str()).filter(|it| !it.is_empty());

    for (name, value) in &sent.headers {
        if token.is_some_and(|token| value.contains(token)) {
            continue;
        }

        if name == POLICY_OVERRIDE_HEADER {
            request.policy_override =
                ["1", "t", "true"].iter().any(|it| value.eq_ignore_ascii_case(it));
        } else {
            request.headers.entry(capitalized(name)).or_default().names.push(value.clone());
        }
    }
}

/// Returns the name of a header as Go spells it, such as `X-Request-Id`.
fn capitalized(name: &str) -> String {
    let mut spelled = String::with_capacity(name.len());
    let mut starts_word = true;
    for letter in name.chars() {
        spelled.push(if starts_word { letter.to_ascii_uppercase() } else { letter });
        starts_word = letter == '-';
    }
    spelled
}

/// Returns the request to renew or revoke a secret.
pub(super) fn of_lease(
    operation: &str,
    call: &LeaseCall<'_>,
    stored: &StoredSecret,
    increment: Duration,
) -> Result<Request> {
    let lease = Lease {
        ttl: nanos_of_seconds(stored.ttl),
        renewable: stored.renewable,
        increment: nanos(increment),
        issue_time: Some(call.issued.into()),
        max_ttl: nanos_of_seconds(stored.max_ttl),
    };
    let secret = Secret { lease: Some(lease), internal_data: json(&stored.internal)? };
    Ok(Request { secret: Some(secret), ..new(operation, call.mount, call.path, &stored.data)? })
}

/// Returns the request to renew the token of a login.
pub(super) fn of_token(call: &LoginRenewal<'_>, stored: &StoredLogin) -> Result<Request> {
    let lease = Lease {
        ttl: nanos_of_seconds(stored.ttl),
        renewable: true,
        increment: nanos(call.token.increment),
        issue_time: Some(stored.issued.into()),
        max_ttl: nanos_of_seconds(stored.max_ttl),
    };
    let custom_metadata = stored.alias_custom_metadata.clone();

    let auth = Auth {
        lease: Some(lease),
        internal_data: json(&stored.internal)?,
        display_name: call.token.display_name.to_owned(),
        accessor: call.token.accessor.to_owned(),
        entity_id: call.token.entity_id.to_owned(),
        num_uses: call.token.num_uses.max(0),
        policies: call.policies.to_vec(),
        token_policies: call.policies.to_vec(),
        metadata: stored.metadata.clone(),
        period: nanos_of_seconds(stored.period),
        alias: stored.alias.as_ref().map(|own| Alias { custom_metadata, ..alias(call.mount, own) }),
        group_aliases: call.groups.iter().map(|group| alias(call.mount, group)).collect(),
        bound_cidrs: stored.bound_cidrs.clone(),
        explicit_max_ttl: nanos_of_seconds(stored.explicit_max_ttl),
        token_type: super::responses::SERVICE,
        no_default_policy: call.policies.iter().all(|it| it != "default"),
    };

    let request = new("renew", call.mount, call.path, &Data::new())?;
    Ok(Request { auth: Some(auth), ..from_peer(request, call.peer) })
}

fn alias(mount: &MountInfo, alias: &logical::Alias) -> Alias {
    Alias {
        mount_type: mount.kind.clone(),
        mount_accessor: mount.accessor.clone(),
        name: alias.name.clone(),
        metadata: alias.metadata.clone(),
        ..Alias::default()
    }
}
