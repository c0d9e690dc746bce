//! Watches what only the server knows, and reports it to the node: free space and certificates.

use std::{
    convert::Infallible,
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

use api::Server;
use config::{Config, ListenerStanza};
use enrollment::PeerFolder;
use health_checks::{Next, repeat};
use jiff::Timestamp;
use node::{Fault, Finding, Node};
use plugin_api::Properties;
use tls::Identity;
use tokio::task::spawn_blocking;

use crate::criteria::{FREE_BYTES_MIN, VALIDITY_MIN, advertised_host, authorities, local_folder};

#[cfg(test)]
mod tests;

/// Time between two checks.
const PERIOD: Duration = Duration::from_secs(2);
/// Free space below which writes to the storage `file` begin to fail.
const FULL_BYTES: u64 = 1 << 20;
/// A certificate with a short life counts as expiring in the last fifth of its validity period.
const LAST_PART_DIVISOR: u32 = 5;

/// The certificate of a listener, and what clients expect of it.
struct ServedCertificate {
    subject: String,
    identity: Identity,
    /// Host of `api_addr`, if this address leads to the listener.
    host: Option<String>,
    /// File with the authority that the set-up has given to clients.
    ca_file: Option<PathBuf>,
    /// Whether the cluster's own authority issues and renews the certificate.
    is_own: bool,
}

/// Checks the disk and the certificates regularly. `servers` begins with the listeners, in the order
/// of the configuration.
pub(crate) async fn watch(
    node: &Node,
    config: &Config,
    storage: Properties,
    servers: &[Server],
) -> Infallible {
    repeat(Duration::ZERO, async move || {
        let listeners = config.listeners.iter().zip(servers);
        let served: Vec<ServedCertificate> = listeners
            .filter_map(|(stanza, server)| ServedCertificate::new(config, stanza, server))
            .collect();
        let folder = local_folder(&config.storage, storage).map(Path::to_owned);
        let is_clustered = config.has_clustered_storage();

        let check = move || {
            let disk = folder.and_then(|folder| check_disk(&folder, is_clustered));
            let now = SystemTime::now();
            disk.into_iter().chain(served.iter().flat_map(|it| it.conditions(now))).collect()
        };

        // The check runs on a thread that may block, because a disk may hang.
        if let Ok(found) = spawn_blocking(check).await {
            node.report("machine", found);
        }
        Next::After(PERIOD)
    })
    .await
}

/// Measures and judges the free space of a storage. Blocks the thread.
fn check_disk(folder: &Path, is_clustered: bool) -> Option<Finding> {
    let space = rustix::fs::statvfs(folder).ok()?;
    of_space(folder, space.f_bavail.saturating_mul(space.f_frsize), is_clustered)
}

/// Judges the free space of a storage. A clustered storage reports itself when it is full.
fn of_space(folder: &Path, free_bytes: u64, is_clustered: bool) -> Option<Finding> {
    if free_bytes >= FREE_BYTES_MIN {
        return None;
    }

    let is_full = free_bytes < FULL_BYTES && !is_clustered;
    let fault = if is_full { Fault::STORAGE } else { Fault::DISK_SPACE };
    let folder = folder.display();
    let free = free_bytes >> 20;
    let message =
        format!("the disk of {folder} has only {free} MiB free; {}", Fault::DISK_SPACE.remedy);
    Some(fault.because(message))
}

impl ServedCertificate {
    /// Collects the facts about a listener's certificate. Returns `None` for a listener without
    /// TLS.
    fn new(config: &Config, stanza: &ListenerStanza, server: &Server) -> Option<Self> {
        let identity = server.certificate()?;
        let host = advertised_host(config, stanza);

        let folder = config.peer_directory.as_ref().map(PeerFolder::new);
        let tls = server.tls_settings()?;
        let files = tls.certificate.paths();
        let is_own = folder.as_ref().is_some_and(|it| files.contains(&&it.cert_file()));
        let ca_file = folder.filter(|_| is_own || host.is_some()).map(|it| it.ca_file());

        let subject = format!("Listener {}", server.address());
        Some(Self { subject, identity, host, ca_file, is_own })
    }

    /// Returns the problems of the certificate. An unusable certificate gets only that finding.
    fn conditions(&self, now: SystemTime) -> Vec<Finding> {
        // Without an authority and a host name, this call checks only the certificate itself.
        if let Err(rejection) = self.identity.verify_as_server(None, None) {
            return vec![Fault::CERTIFICATE.about(&self.subject, rejection.message)];
        }

        // With a certificate from elsewhere, clients may use other names and authorities.
        let mismatch = if self.is_own { Fault::CERTIFICATE } else { Fault::CERTIFICATE_MISMATCH };
        let mismatches = self.wrong_name().into_iter().chain(self.wrong_authority());
        let mut all: Vec<_> = mismatches.map(|why| mismatch.about(&self.subject, why)).collect();

        // The task that renews a certificate of the cluster's authority reports delays itself.
        if !self.is_own
            && let Some(why) = self.expiry(now)
        {
            all.push(Fault::CERTIFICATE_EXPIRY.about(&self.subject, why));
        }
        all
    }

    /// Returns the reason why the certificate does not fit the host of `api_addr`, if there is one.
    fn wrong_name(&self) -> Option<String> {
        let host = self.host.as_ref()?.trim_matches(['[', ']']);
        self.identity.verify_as_server(None, Some(host)).err().map(|rejection| rejection.message)
    }

    /// Returns the reason why clients that trust `ca_file` reject the certificate, if there is one.
    fn wrong_authority(&self) -> Option<String> {
        let file = self.ca_file.as_ref()?;
        let trust = authorities(file).ok()?;
        let rejection = self.identity.verify_as_server(Some(&trust), None).err()?;
        Some(format!(
            "clients with {} refuse the certificate: {}",
            file.display(),
            rejection.message
        ))
    }

    /// Returns a warning if a certificate of the chain expires soon.
    fn expiry(&self, now: SystemTime) -> Option<String> {
        let key = self.identity.certified_key();
        let soon = key.cert.iter().filter_map(|der| tls::validity(der)).filter(|period| {
            let life = period.end.duration_since(period.start).unwrap_or_default();
            period.end < now + VALIDITY_MIN.min(life / LAST_PART_DIVISOR)
        });
        let end = Timestamp::try_from(soon.map(|period| period.end).min()?).ok()?;
        Some(format!("the certificate or its chain is valid only until {end}"))
    }
}
