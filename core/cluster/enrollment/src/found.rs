//! Founds a cluster: the steps of its first node before the first start, and after the
//! initialization.
//!
//! The *authority* is the cluster's own certificate authority, which issues the nodes'
//! certificates.

use std::time::Duration;

use client::{ApiRequest, Client, Reply};
use jiff::Timestamp;
use peering::{Authority, CERTIFICATE_TTL, Credential, NewNode, OWN_AUTHORITY, SharedSettings};
use serde_json::{Value, json};

use crate::{
    Enrollment, Error, Failure, Patience, PeerFolder, Proof, Result,
    contact::classify,
    folder::{self, PRIVATE, PUBLIC},
    join::{Arrival, enroll_at},
};

const CONFIG: &str = "sys/peers/config";
const CREDENTIALS: &str = "sys/peers/credentials";
/// Time that a node may need to become active after it was unsealed.
const ACTIVATION_MAX: Duration = Duration::from_secs(60);
const UNTIL_ACTIVE: Patience<'static> = Patience { limit: ACTIVATION_MAX, on_wait: &|_| {} };

/// Creates the authority of a new cluster, and a certificate with which its first node can start.
/// The authority's key stays in the folder until [`found`] has stored it in the cluster.
pub fn prepare_authority(folder: &PeerFolder, node: &NewNode, settings: &SharedSettings) -> Result {
    node.check()?;
    settings.check()?;

    let authority = match folder::read(&folder.authority_file(), Authority::from_pem)? {
        Some(authority) => authority,
        // An earlier run has already stored the key in the cluster.
        None if folder.ca_file().exists() && folder.cert_file().exists() => return Ok(()),
        None => Authority::generate()?,
    };
    folder.write(&folder.authority_file(), authority.to_pem().expose(), PRIVATE)?;

    let key = folder.ensure_key()?.public_key();
    let now = Timestamp::now();
    let names = node.certificate_names(&settings.tls_names);
    let certificate = authority.issue(&node.node_id, &key, &names, now, CERTIFICATE_TTL)?;
    folder.write(&folder.cert_file(), &certificate, PUBLIC)?;

    // A CA file that already has the authority's certificate stays as it is.
    let present = folder::read(&folder.ca_file(), tls::certificates_pem).unwrap_or_default();
    if present.is_some_and(|pem| authority.is_in(&pem)) {
        return Ok(());
    }
    folder.write(&folder.ca_file(), &authority.certificate(now)?, PUBLIC)
}

/// Stores the shared settings and the authority in a cluster, and enrolls its first node. `root` is a
/// client of this node with a root token. Waits until the node is active.
///
/// A cluster with restored data keeps its authority and its names, because its clients rely on them.
pub async fn found(
    folder: &PeerFolder,
    root: &Client,
    node: &NewNode,
    settings: &SharedSettings,
) -> Result<Enrollment> {
    let reply = send(root, &ApiRequest::get(CONFIG)).await?;
    let stored: SharedSettings = serde_json::from_value(reply.data().cloned().unwrap_or_default())
        .map_err(|error| Error(format!("{CONFIG} has an unknown format: {error}")))?;
    let body = config_body(folder, settings, stored)?;
    send(root, &ApiRequest::put(CONFIG, body)).await?;

    // The cluster now has the authority that it needs, so the key must not stay on the disk.
    let path = folder.authority_file();
    folder::remove(&path).map_err(|error| {
        Error(format!("cannot delete {}: {}", path.display(), folder::reason(&error)))
    })?;

    // The first node enrolls like any other node, with a credential that it creates for itself.
    let own = json!({ "node_id": node.node_id, "addresses": [node.api_addr] });
    let credential = Credential::parse(&request_credential(root, own).await?);
    let credential = credential.map_err(|error| Error(error.to_string()))?;
    let address = [root.settings().address.clone()];
    enroll_at(
        &address,
        folder,
        Proof::Credential(&credential),
        node,
        &UNTIL_ACTIVE,
        Arrival::Founding,
    )
    .await
}

/// Returns the parameters that store the shared settings. They include the key of the authority in
/// the folder, if the cluster needs its own authority and has none yet.
fn config_body(
    folder: &PeerFolder,
    settings: &SharedSettings,
    stored: SharedSettings,
) -> Result<Value> {
    let mut settings = merged(settings.clone(), &stored);
    let mut authority = None;
    if settings.tls.kind == OWN_AUTHORITY && stored.tls.kind == OWN_AUTHORITY {
        settings.ca_pem = stored.ca_pem;
    } else if settings.tls.kind == OWN_AUTHORITY {
        authority = folder::read(&folder.authority_file(), Authority::from_pem)?;
        settings.ca_pem =
            folder::read(&folder.ca_file(), tls::certificates_pem)?.unwrap_or_default();
    }

    let mut body = serde_json::to_value(&settings).map_err(|error| Error(error.to_string()))?;
    if let (Some(authority), Some(fields)) = (authority, body.as_object_mut()) {
        fields.insert("authority_key".to_owned(), authority.to_pem().expose().as_str().into());
    }
    Ok(body)
}

/// Returns new shared settings with the names and the snapshot folder of the stored ones.
fn merged(mut new: SharedSettings, stored: &SharedSettings) -> SharedSettings {
    for name in &stored.tls_names {
        if !new.tls_names.contains(name) {
            new.tls_names.push(name.clone());
        }
    }
    if new.snapshot_folder.is_empty() {
        new.snapshot_folder.clone_from(&stored.snapshot_folder);
    }
    // Omitting the HA lock would keep the stored one. A provider with an empty kind removes it.
    if stored.ha_storage.is_some() {
        new.ha_storage.get_or_insert_default();
    }
    new
}

/// Creates a join token for one more node. The client's token needs `sudo`.
pub async fn create_credential(client: &Client) -> Result<String> {
    request_credential(client, json!({})).await
}

async fn request_credential(client: &Client, body: Value) -> Result<String> {
    let reply = send(client, &ApiRequest::put(CREDENTIALS, body)).await?;
    let text = reply.data().and_then(|data| data.get("peer_credential")?.as_str());
    text.map(str::to_owned).ok_or_else(|| Error("the server has sent no join token".to_owned()))
}

/// Sends a request with the client's token, and repeats it until the node is active.
async fn send(client: &Client, request: &ApiRequest) -> Result<Reply> {
    let address = [client.settings().address.clone()];
    let path = &request.path;
    let attempt = |address| async move {
        let reply = client.send(request).await.and_then(Reply::check);
        reply.map_err(|error| match error.status().map(|status| status.as_u16()) {
            Some(403) => Failure::Refused(format!("the token has no sudo capability for {path}")),
            _ => classify(address, &error),
        })
    };
    Ok(UNTIL_ACTIVE.persist(&address, attempt).await?.1)
}
