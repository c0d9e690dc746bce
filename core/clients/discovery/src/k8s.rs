//! `provider=k8s`: finds pods by their labels and fields.

use std::path::{Path, PathBuf};

use async_trait::async_trait;
use kubernetes::{Client, Pod, Resolver, Selectors};
use plugin_api::{Error, Result, units};

use crate::{
    keys::Keys,
    provider::{Peer, Provider, Session, Variables, blocking},
};

#[cfg(test)]
mod tests;

/// Annotation of a pod with the name or the number of its API port.
const PORT_ANNOTATION: &str = "consul.hashicorp.com/auto-join-port";

#[derive(Clone)]
pub(crate) struct K8s {
    kubeconfig: Option<PathBuf>,
    namespace: String,
    labels: String,
    fields: String,
    /// Whether the addresses and ports are those of the pods' hosts.
    host_network: bool,
    variables: Variables,
}

struct Connection {
    search: K8s,
    client: Client,
}

impl K8s {
    pub(crate) fn new(keys: &mut Keys, variables: Variables) -> Result<Self> {
        let host_network = keys.take("host_network").map_or(Some(false), |it| units::boolean(&it));
        Ok(Self {
            kubeconfig: keys.take("kubeconfig").map(PathBuf::from),
            namespace: keys.take("namespace").unwrap_or_else(|| "default".to_owned()),
            labels: keys.take("label_selector").unwrap_or_default(),
            fields: keys.take("field_selector").unwrap_or_default(),
            host_network: host_network
                .ok_or_else(|| Error::config("host_network must be true or false"))?,
            variables,
        })
    }

    /// Creates a client from the named file, the file of the user, or the pod's service account.
    fn client(&self) -> Result<Client> {
        let variable = |name: &str| self.variables.get(name).cloned();
        let listed = variable("KUBECONFIG").unwrap_or_default();
        let of_user = variable("HOME").map(|home| Path::new(&home).join(".kube/config"));
        let mut files = listed.split(':').map(PathBuf::from).chain(of_user);

        match self.kubeconfig.clone().or_else(|| files.find(|file| file.is_file())) {
            Some(file) => Client::from_kubeconfig(Resolver::Standard, &file, &variable),
            None if variable("KUBERNETES_SERVICE_HOST").is_some() => {
                Client::in_cluster(Resolver::Standard, &variable)
            }
            None => Err(Error::config(
                "the server does not run in a pod, and ~/.kube/config does not exist; add the key \
                 kubeconfig with the path of a file",
            )),
        }
    }
}

#[async_trait]
impl Provider for K8s {
    async fn connect(&self) -> Result<Box<dyn Session>> {
        let search = self.clone();
        Ok(Box::new(blocking(move || Ok(Connection { client: search.client()?, search })).await?))
    }
}

#[async_trait]
impl Session for Connection {
    async fn peers(&self) -> Result<Vec<Peer>> {
        let K8s { namespace, labels, fields, host_network, .. } = &self.search;
        let pods = self.client.list_pods(namespace, &Selectors { labels, fields }).await?;
        Ok(pods.iter().filter_map(|pod| peer(pod, *host_network)).collect())
    }
}

/// Returns the address of a pod, or `None` if the pod is not running and ready. A pod whose
/// annotation names an unknown port is skipped too.
fn peer(pod: &Pod, host_network: bool) -> Option<Peer> {
    if pod.phase != "Running" || pod.ready == Some(false) {
        return None;
    }

    let ip = if host_network { &pod.host_ip } else { &pod.pod_ip };
    let mut peer = Peer::parse(ip.as_deref()?)?;
    if let Some(name) = pod.annotations.get(PORT_ANNOTATION).filter(|name| !name.is_empty()) {
        let mut named = pod.ports.iter().filter(|port| port.name.as_ref() == Some(name));
        let port = named
            .find_map(|port| if host_network { port.host_port } else { Some(port.container_port) });
        peer.port = Some(port.or_else(|| name.parse().ok())?);
    }
    Some(peer)
}
