//! Checks that a node reaches the directory of a mount, without a bind.

use std::time::Duration;

use sdk::{Code, Dependency, Error, Result};

use crate::{config::Config, servers::servers, wire};

/// Time for the answer of one server.
const SERVER_TIME_MAX: Duration = Duration::from_secs(5);

pub(crate) fn directory(config: Config) -> Dependency {
    let certificates = (&config.certificate, config.client_tls_cert.expose());
    let versions = (&config.tls_min_version, &config.tls_max_version);
    let settings = (&config.url, config.starttls, config.insecure_tls, certificates, versions);
    let settings = format!("{settings:?}");
    Dependency::Resource {
        kind: "ldap",
        path: "config".to_owned(),
        settings,
        check: Box::pin(reach_any(config)),
    }
}

async fn reach_any(config: Config) -> Result<()> {
    let (all, mut causes) = (servers(&config, "url", &config.url)?, Vec::new());
    for server in &all {
        let cause = match dial::timeout(SERVER_TIME_MAX, wire::connect(server)).await {
            Ok(Ok(_)) => return Ok(()),
            Ok(Err(cause)) => cause,
            Err(_) => format!("no answer within {SERVER_TIME_MAX:?}"),
        };
        causes.push(format!("{}: {cause}", server.address));
    }
    let causes = causes.join("; ");
    let text = format!("cannot reach the LDAP server: {causes}; allow this node in the firewall");
    Err(Error::new(Code::Upstream, text))
}
