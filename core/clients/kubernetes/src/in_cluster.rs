//! The settings that Kubernetes gives to each pod.

use std::{
    net::Ipv6Addr,
    path::{Path, PathBuf},
};

use plugin_api::{Error, Result};
use tls::Trust;
use watched::Files;

use crate::settings::{Environment, Settings, read, read_text, watch_token};

/// Folder in which the kubelet mounts `token`, `ca.crt` and `namespace`.
const DIRECTORY: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
/// Variable that names another folder with these files, such as a projected volume.
const DIRECTORY_VARIABLE: &str = "STRONGROOM_K8S_SERVICE_ACCOUNT_DIRECTORY";

/// Returns the folder with the files `token`, `ca.crt` and `namespace` of the pod's service account.
pub fn service_account_directory(environment: Environment<'_>) -> PathBuf {
    let given = environment(DIRECTORY_VARIABLE).filter(|value| !value.is_empty());
    PathBuf::from(given.unwrap_or_else(|| DIRECTORY.into()))
}

/// Returns the URL of the API server from the variables of the pod.
pub(crate) fn server(environment: Environment<'_>) -> Result<String> {
    let host = required_variable(environment, "KUBERNETES_SERVICE_HOST")?;
    let port = required_variable(environment, "KUBERNETES_SERVICE_PORT")?;

    let port: u16 = port.parse().map_err(|_| {
        Error::config(format!("KUBERNETES_SERVICE_PORT must be a port number, not {port:?}"))
    })?;
    let host = if host.parse::<Ipv6Addr>().is_ok() { format!("[{host}]") } else { host };
    Ok(format!("https://{host}:{port}"))
}

fn required_variable(environment: Environment<'_>, name: &str) -> Result<String> {
    environment(name).filter(|value| !value.is_empty()).ok_or_else(|| {
        Error::config(format!("the server does not run in a Kubernetes pod: {name} is not set"))
    })
}

/// Reads the files of the pod's service account. Blocks the thread.
pub(crate) fn settings(files: &mut Files, server: &str, directory: &Path) -> Result<Settings> {
    let ca_file = directory.join("ca.crt");
    let authority = read(files, &ca_file, "certificate of the cluster").map_err(|error| {
        Error::config(format!("{}; set automountServiceAccountToken in the pod", error.message))
    })?;
    let trust = Trust::from_pem(authority.expose())
        .map_err(|error| Error::config(format!("{}: {error}", ca_file.display())))?;

    // This file is read without `files`, so that it is not watched.
    let namespace =
        read_text(&mut Files::default(), &directory.join("namespace"), "namespace").ok();
    let namespace = namespace.map(|name| name.expose().trim().to_owned());
    Ok(Settings {
        server: server.to_owned(),
        trust,
        trusts_system: false,
        identity: None,
        token: Some(watch_token(directory.join("token"))?),
        proxy: None,
        namespace: namespace.filter(|name| !name.is_empty()),
    })
}
