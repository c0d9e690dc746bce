//! Shows the state of the node in the catalog of Consul.

use std::time::Duration;

use config::Config;
use node::HealthState;
use plugin_api::{Result, async_trait};
use storage_consul::{NodeState, Registration};

use crate::registry::Registry;

/// The service of this node in its Consul agent.
pub(crate) struct ConsulService(Registration);

impl ConsulService {
    /// Returns the service that the configuration asks for, and contacts nobody.
    pub(crate) fn of(config: &Config) -> crate::Result<Option<Self>> {
        let Some(stanza) = &config.consul_registration else { return Ok(None) };
        let variable = plugin_api::variables::get;
        let duration = |text: &str| hcl::units::duration(text).ok();
        match Registration::new(stanza.flat(), config.api_addr.as_deref(), &variable, duration) {
            Ok(registration) => Ok(registration.map(Self)),
            Err(error) => {
                let problem = format!("service_registration \"consul\": {}", error.message);
                Err(crate::Error::at(&stanza.location_of(&problem), problem))
            }
        }
    }

    /// Returns the warnings about the settings of the stanza.
    pub(crate) fn warnings(&self) -> impl Iterator<Item = String> {
        self.0.warnings().iter().map(|text| format!("service_registration \"consul\": {text}"))
    }
}

#[async_trait]
impl Registry for ConsulService {
    const STOP_TIMEOUT_MESSAGE: &'static str = "the Consul agent did not answer in time; the \
        service may stay in its catalog, where the check becomes critical";

    fn refresh_interval(&self) -> Duration {
        self.0.refresh_interval()
    }

    async fn update(&mut self, state: HealthState, is_dr_secondary: bool) -> Result<()> {
        let state = match state {
            HealthState::Uninitialized => NodeState::Uninitialized,
            HealthState::Sealed | HealthState::Removed => NodeState::Sealed,
            HealthState::Standby | HealthState::Active if is_dr_secondary => NodeState::DrSecondary,
            HealthState::Standby => NodeState::Standby,
            HealthState::Active => NodeState::Active,
        };
        self.0.update(state).await
    }

    async fn leave(&mut self, _last: HealthState) -> Result<()> {
        self.0.deregister().await
    }

    fn log(&self, error: Option<&str>) {
        match error {
            Some(error) => {
                tracing::warn!(%error, "cannot update the service in Consul; the server retries");
            }
            None => tracing::info!("the service in Consul is up to date again"),
        }
    }
}
