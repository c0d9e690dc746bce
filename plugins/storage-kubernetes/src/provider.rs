//! The settings of the stanza `ha_storage "kubernetes" { … }`, and the provider that reads them.

use std::{path::PathBuf, sync::Arc, time::Duration};

use kubernetes::{Client, Resolver};
use plugin_api::{
    Account, Declaration, EnvironmentLookup, Error, ErrorKind, Op, Opened, Provider, Result,
    Setting, Settings, async_trait,
    settings::{asked, invalid, optional},
};
use record_lock::{RecordLock, Records};
use tokio::task::spawn_blocking;

use crate::leases::{Leases, SERVER_LOCK};

/// Time limit for the first read of the Lease.
const OPEN_TIMEOUT: Duration = Duration::from_secs(15);
/// Maximum length of `lease_name`. The names of other locks add a suffix to it.
const NAME_BYTES_MAX: usize = 200;

pub(crate) const DECLARATION: Declaration =
    Declaration::new("A Kubernetes Lease object, as the HA lock only.", SETTINGS);

const SETTINGS: &[Setting] = &[
    asked("lease_name", "The name of the Lease; each cluster needs its own.").or("strongroom"),
    asked("namespace", "The Lease's namespace, if not the pod's or the kubeconfig context's."),
    asked("kubeconfig", "A kubeconfig file, if the server does not run in a pod."),
    optional("address", "The API server as `HOST:PORT`, if not the one in the pod's variables."),
];

/// Provider of the HA lock `kubernetes`.
pub struct KubernetesProvider {
    environment: EnvironmentLookup,
}

impl KubernetesProvider {
    /// Creates the provider. It reads the variables of the pod with `environment`.
    pub fn new(environment: EnvironmentLookup) -> Self {
        Self { environment }
    }

    /// Creates the client. `address` has the host and port that replace those of the pod.
    async fn client(
        &self,
        kubeconfig: Option<PathBuf>,
        address: Option<(String, u16)>,
    ) -> Result<Client> {
        let of_pod = Arc::clone(&self.environment);
        let environment: EnvironmentLookup = Arc::new(move |name: &str| match (name, &address) {
            ("KUBERNETES_SERVICE_HOST", Some((host, _))) => Some(host.clone()),
            ("KUBERNETES_SERVICE_PORT", Some((_, port))) => Some(port.to_string()),
            _ => of_pod(name),
        });

        let created = spawn_blocking(move || create_client(kubeconfig, &environment)).await;
        created.map_err(|error| Error::new(ErrorKind::Internal, error.to_string()))?
    }
}

#[async_trait]
impl Provider for KubernetesProvider {
    fn name(&self) -> &str {
        "kubernetes"
    }

    fn account(&self, _: Settings) -> Result<Option<Account>> {
        Ok(None)
    }

    fn declaration(&self) -> Declaration {
        DECLARATION
    }

    async fn open(&self, mut settings: Settings) -> Result<Opened> {
        settings.declare(SETTINGS);
        let name = settings.require_with("lease_name", take_name)?;
        let namespace = take_name(&mut settings, "namespace")?;
        let kubeconfig = settings.take_filled("kubeconfig").map(PathBuf::from);
        let address = settings.take_parsed("address", "HOST:PORT", host_and_port)?;
        if address.is_some() && kubeconfig.is_some() {
            return invalid("address", "has no effect with \"kubeconfig\"; remove one of them");
        }
        if settings.take_bool("ha_enabled")? == Some(false) {
            return invalid("ha_enabled", "must be true here; to use no lock, remove the stanza");
        }
        settings.finish()?;

        let client = self.client(kubeconfig, address).await?;
        let Some(namespace) = namespace.or_else(|| client.namespace().map(str::to_owned)) else {
            return invalid("namespace", "is missing, and the credentials name none; set it");
        };

        let leases = Leases { client, namespace, name };
        // A missing permission must show at the start, and not only after the node is unsealed.
        leases.read(Op::within(OPEN_TIMEOUT), SERVER_LOCK).await?;
        Ok(Opened { ha_lock: Some(Arc::new(RecordLock::new(leases))), ..Opened::default() })
    }
}

/// Creates the client from a kubeconfig file, or else from the pod's credentials. Blocks the thread.
fn create_client(kubeconfig: Option<PathBuf>, environment: &EnvironmentLookup) -> Result<Client> {
    match kubeconfig {
        Some(path) => Client::from_kubeconfig(Resolver::ForProviders, &path, &**environment),
        None => Client::in_cluster(Resolver::ForProviders, &**environment).map_err(|error| {
            let message = format!("{error}; outside a pod, set \"kubeconfig\"");
            Error { message, ..error }
        }),
    }
}

/// Splits `HOST:PORT`. Returns `None` for any other text, such as a URL.
fn host_and_port(text: &str) -> Option<(String, u16)> {
    let (host, port) = text.rsplit_once(':')?;
    let is_host = !host.is_empty() && !host.contains('/');
    is_host.then(|| host.to_owned()).zip(port.parse().ok())
}

/// Takes a setting that names an object in Kubernetes.
fn take_name(settings: &mut Settings, setting: &str) -> Result<Option<String>> {
    let expected = "a name of at most 200 lower-case letters, digits and \"-\"";
    settings.take_parsed(setting, expected, |text| is_name(text).then(|| text.to_owned()))
}

/// Reports whether Kubernetes accepts a text as the name of an object. Dots may separate its parts.
fn is_name(text: &str) -> bool {
    text.len() <= NAME_BYTES_MAX && text.split('.').all(is_label)
}

/// Reports whether a text is a valid part of a name between its dots.
fn is_label(label: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    label.starts_with(is_plain)
        && label.ends_with(is_plain)
        && label.chars().all(|c| is_plain(c) || c == '-')
}
