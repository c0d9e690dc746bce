//! Shows the state of the node in the labels of its Kubernetes pod.

use std::{collections::BTreeMap, time::Duration};

use config::PodRegistration;
use kubernetes::{Client, Resolver};
use node::HealthState;
use plugin_api::{Error, ErrorKind, Result, async_trait};
use tokio::task::spawn_blocking;

use crate::{listeners::VERSION, registry::Registry};

/// Time after which unchanged labels are set again, in case somebody else has changed them.
const REFRESH_INTERVAL: Duration = Duration::from_secs(60);

/// Sends all labels of the pod to the API server.
pub(crate) struct PodLabels {
    pod: PodRegistration,
    /// Client of the last request, if that has succeeded. A new client reads the cluster's
    /// certificate again.
    client: Option<Client>,
}

impl PodLabels {
    pub(crate) fn new(pod: PodRegistration) -> Self {
        Self { pod, client: None }
    }
}

#[async_trait]
impl Registry for PodLabels {
    const STOP_TIMEOUT_MESSAGE: &'static str = "the Kubernetes API server did not answer in time; \
        the pod may keep its labels until the next start";

    fn refresh_interval(&self) -> Duration {
        REFRESH_INTERVAL
    }

    fn log(&self, error: Option<&str>) {
        let pod = self.pod.pod_name.as_str();
        match error {
            Some(error) => tracing::warn!(pod, %error, "cannot label the pod; the server retries"),
            None => tracing::info!(pod, "the labels of the pod are up to date again"),
        }
    }

    async fn leave(&mut self, last: HealthState) -> Result<()> {
        self.update(last, false).await
    }

    /// The labels ignore replication, because operators promote a DR secondary through its Service.
    async fn update(&mut self, state: HealthState, _is_dr_secondary: bool) -> Result<()> {
        // The client is put back only after a success, so a failure leads to a new one.
        let client = match self.client.take() {
            Some(client) => client,
            None => spawn_blocking(|| {
                Client::in_cluster(Resolver::Standard, &plugin_api::variables::get)
            })
            .await
            .map_err(|error| Error::new(ErrorKind::Internal, error.to_string()))??,
        };
        let namespace = self.pod.namespace.as_deref().or(client.namespace()).ok_or_else(|| {
            let text = "the namespace is unknown; set the variable STRONGROOM_K8S_NAMESPACE";
            Error::config(text)
        })?;

        client.set_pod_labels(namespace, &self.pod.pod_name, &labels(state)).await?;
        self.client = Some(client);
        Ok(())
    }
}

/// Returns the labels for a state. The Services of Vault's Helm chart select `vault-active`, and
/// those of OpenBao's chart select `openbao-active`, so each label has both names.
fn labels(state: HealthState) -> BTreeMap<&'static str, String> {
    let is_unsealed = matches!(state, HealthState::Active | HealthState::Standby);
    let labels = [
        (["vault-active", "openbao-active"], (state == HealthState::Active).to_string()),
        (
            ["vault-initialized", "openbao-initialized"],
            (state != HealthState::Uninitialized).to_string(),
        ),
        (["vault-sealed", "openbao-sealed"], (!is_unsealed).to_string()),
        (["vault-perf-standby", "openbao-perf-standby"], false.to_string()),
        // The value of a label cannot contain "+".
        (["vault-version", "openbao-version"], VERSION.replace('+', "-")),
    ];
    labels.into_iter().flat_map(|(names, value)| names.map(|name| (name, value.clone()))).collect()
}
