//! The readiness check of a mount: whether this node can connect to the directory. It does not
//! bind.

use std::time::Duration;

use sdk::{Code, Dependency, Error, Result};

use crate::{config::Config, connection::connect_any, servers::servers};

/// Time for the answer of one server.
const SERVER_TIME_MAX: Duration = Duration::from_secs(5);

/// Returns the check. Nodes compare a digest of its `settings`, which therefore have no password.
pub(crate) fn directory(config: Config) -> Dependency {
    let certificates = (&config.certificate, config.client_tls_cert.expose());
    let versions = (&config.tls_min_version, &config.tls_max_version);
    let settings = (&config.url, config.starttls, config.insecure_tls, certificates, versions);
    let settings = format!("{settings:?}");
    Dependency::Resource {
        kind: sdk::ProbeKind::Ldap,
        path: "config".to_owned(),
        settings,
        check: Box::pin(reach_any(config)),
    }
}

async fn reach_any(config: Config) -> Result<()> {
    let all = servers(&config, "url", &config.url)?;
    let Err(causes) = connect_any(&all, SERVER_TIME_MAX).await else { return Ok(()) };

    let text = format!("cannot reach the LDAP server: {causes}; allow this node in the firewall");
    Err(Error::new(Code::Upstream, text))
}
