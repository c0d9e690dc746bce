//! Registers a node as a service of its Consul agent: `service_registration "consul" { … }`.
//!
//! IDs, tags and the check have Vault's names, which existing queries and alerts select.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
    sync::Arc,
    time::{Duration, Instant},
};

use plugin_api::{Error, ErrorKind, Op, Result, Settings, settings::invalid};
use reqwest::{Method, Url};
use serde_json::{Value, json};

use crate::{
    agent::{Agent, quote},
    config::Config,
};

/// Time limit of a request to the agent.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);
/// Time after which an unchanged service is registered again, in case somebody has changed it.
const REGISTER_INTERVAL: Duration = Duration::from_secs(60);
/// Path of the API that removes a service, without the ID.
const DEREGISTER: &str = "agent/service/deregister/";
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);
const CHECK_TIMEOUTS: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_secs(3600);
/// Maximum length of the service's name, which is a label in DNS.
const NAME_BYTES_MAX: usize = 63;

/// The state of a node, as its service shows it.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum NodeState {
    /// The storage is not initialized.
    Uninitialized,
    /// The node is initialized and sealed.
    Sealed,
    /// The node is unsealed, and another node is active.
    Standby,
    /// The node is active.
    Active,
    /// The node is unsealed, but its cluster is a DR secondary and serves no clients.
    DrSecondary,
}

/// The service of one node.
pub struct Registration {
    config: Arc<Config>,
    /// The client, once its certificate and token files could be read.
    agent: Option<Agent>,
    service: Service,
    /// The state whose tags the agent has, and the time at which it got them.
    registered: Option<(NodeState, Instant)>,
}

/// The definition of the service.
struct Service {
    id: String,
    name: String,
    /// Address for clients. If it is empty, Consul uses the address of the agent's node.
    address: String,
    port: u16,
    tags: BTreeSet<String>,
    meta: BTreeMap<String, String>,
    /// Time without an update after which the check becomes critical.
    check_timeout: Duration,
}

impl Registration {
    /// Reads the settings of the stanza, and contacts nobody. Returns `None` if they disable the
    /// registration. `variable` returns an environment variable, and `duration` parses a duration.
    pub fn new(
        mut values: BTreeMap<String, String>,
        api_addr: Option<&str>,
        variable: &dyn Fn(&str) -> Option<String>,
        duration: fn(&str) -> Option<Duration>,
    ) -> Result<Option<Self>> {
        let meta = take_meta(&mut values)?;
        let mut settings = Settings::new(values).of_stanza(&[]);
        let service = match settings.take_bool("disable_registration")? {
            Some(true) => None,
            _ => Some(Service::from_settings(&mut settings, api_addr, meta, duration)?),
        };

        // The other settings are those of the storage, which must not warn about the registration.
        settings.set("disable_registration", "true");
        let config = Arc::new(Config::from_settings(settings, variable)?);
        Ok(service.map(|service| Self { config, agent: None, service, registered: None }))
    }

    /// Returns the warnings about the settings.
    pub fn warnings(&self) -> &[String] {
        &self.config.warnings
    }

    /// Returns the time after which [`update`](Self::update) must run again to keep the check alive.
    pub fn refresh_interval(&self) -> Duration {
        self.service.check_timeout / 3
    }

    /// Updates the tags of the service and its check.
    pub async fn update(&mut self, state: NodeState) -> Result<()> {
        // `take` clears the state until this call has succeeded. So after a failure the service is
        // registered again, because the agent may have lost it.
        let current = self.registered.take();
        let current = current.filter(|(of, at)| *of == state && at.elapsed() < REGISTER_INTERVAL);
        if current.is_none() {
            self.put("agent/service/register", &self.service.definition(state)).await?;
        }

        let CheckResult { status, output } = check_result(state);
        let path = format!("agent/check/update/{}", self.service.check_id());
        self.put(&path, &json!({"Status": status, "Output": output})).await?;

        self.registered = current.or_else(|| Some((state, Instant::now())));
        Ok(())
    }

    /// Removes the service and its check from the agent.
    pub async fn deregister(&mut self) -> Result<()> {
        self.registered = None;
        self.put(&format!("{DEREGISTER}{}", self.service.id), &json!({})).await
    }

    /// Sends a PUT request to the agent. Creates the client at the first call.
    async fn put(&mut self, path: &str, body: &Value) -> Result<()> {
        let agent = match self.agent.take() {
            Some(agent) => agent,
            // The requests of a registration never overlap, so the limit is 1.
            None => Agent::new(Arc::clone(&self.config), 1).await?,
        };
        let agent = self.agent.insert(agent);

        let op = Op::within(REQUEST_TIMEOUT);
        let body = body.to_string().into_bytes();
        let response = agent.send(op, Method::PUT, agent.url(path), body).await?;

        let text = quote(&String::from_utf8_lossy(&response.body));
        match response.status {
            200 if response.body.is_empty() => Ok(()),
            // The agent has lost the service, or has never accepted it.
            404 | 500 if path.starts_with(DEREGISTER) && text.contains("Unknown service") => Ok(()),
            400 if text.starts_with("Invalid") => Err(Error::config(format!(
                "Consul refused the service ({text}); check service_meta, service_address and \
                     api_addr"
            ))),
            _ if response.is_denial() => Err(Error::new(
                ErrorKind::PermissionDenied,
                format!(
                    "Consul at {} denied the registration; set a token whose policy has service \
                     {:?} {{ policy = \"write\" }}",
                    self.config.address.name(),
                    self.service.name
                ),
            )),
            _ => Err(agent.response_error(&response)),
        }
    }
}

impl Service {
    fn from_settings(
        settings: &mut Settings,
        api_addr: Option<&str>,
        meta: BTreeMap<String, String>,
        duration: fn(&str) -> Option<Duration>,
    ) -> Result<Self> {
        let url = api_addr.and_then(|text| Url::parse(text).ok());
        let parts = url.as_ref().and_then(|url| url.host_str().zip(url.port_or_known_default()));
        let Some((host, port)) = parts else {
            return invalid("api_addr", "is missing; set it to the URL of this node for clients");
        };
        let host = host.trim_matches(['[', ']']);

        let name = settings.take_filled("service").unwrap_or_else(|| "vault".to_owned());
        let is_in_name = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
        if name.len() > NAME_BYTES_MAX || !name.bytes().all(is_in_name) {
            return invalid("service", "must have at most 63 letters, digits and hyphens");
        }

        let timeout = |text: &str| duration(text).filter(|it| CHECK_TIMEOUTS.contains(it));
        let check_timeout = settings.take_parsed("check_timeout", "from 1s to 1h", timeout)?;
        let tags = settings.take("service_tags").unwrap_or_default();
        let tags = tags.split(',').map(str::trim).filter(|tag| !tag.is_empty());

        Ok(Self {
            id: format!("{name}:{host}:{port}"),
            name,
            address: settings.take("service_address").unwrap_or_else(|| host.to_owned()),
            port,
            tags: tags.map(str::to_owned).collect(),
            meta,
            check_timeout: check_timeout.unwrap_or(CHECK_TIMEOUT),
        })
    }

    fn check_id(&self) -> String {
        format!("{}:vault-sealed-check", self.id)
    }

    /// Returns the body of the request that registers the service and its check.
    fn definition(&self, state: NodeState) -> Value {
        let role = match state {
            NodeState::Active => "active",
            NodeState::DrSecondary => "dr-secondary",
            NodeState::Uninitialized | NodeState::Sealed | NodeState::Standby => "standby",
        };

        let mut tags: Vec<&str> = self.tags.iter().map(String::as_str).collect();
        tags.push(role);
        if state != NodeState::Uninitialized {
            tags.push("initialized");
        }

        json!({
            "ID": self.id, "Name": self.name, "Address": self.address, "Port": self.port,
            "Tags": tags, "Meta": self.meta,
            "Check": {
                "CheckID": self.check_id(),
                "Name": "Vault Sealed Status",
                "Notes": "The check passes while the node is unsealed.",
                "TTL": format!("{}ms", self.check_timeout.as_millis()),
                "Status": check_result(state).status,
            },
        })
    }
}

/// The result of the service's health check, as Consul shows it.
struct CheckResult {
    status: &'static str,
    output: &'static str,
}

fn check_result(state: NodeState) -> CheckResult {
    match state {
        NodeState::Uninitialized | NodeState::Sealed => {
            CheckResult { status: "critical", output: "Vault Sealed" }
        }
        NodeState::Standby | NodeState::Active | NodeState::DrSecondary => {
            CheckResult { status: "passing", output: "Vault Unsealed" }
        }
    }
}

/// Removes `service_meta`, which is a JSON text or a block. The keys of a block have the form
/// `service_meta.INDEX.NAME`.
fn take_meta(values: &mut BTreeMap<String, String>) -> Result<BTreeMap<String, String>> {
    let text = values.remove("service_meta").filter(|text| !text.is_empty());
    let mut meta: BTreeMap<String, String> = match text.map(|text| serde_json::from_str(&text)) {
        None => BTreeMap::new(),
        Some(Ok(meta)) => meta,
        Some(Err(_)) => return invalid("service_meta", "must be an object with strings"),
    };

    for (key, value) in values.extract_if(.., |key, _| key.starts_with("service_meta.")) {
        meta.extend(key.splitn(3, '.').nth(2).map(|name| (name.to_owned(), value)));
    }
    meta.insert("external-source".to_owned(), "vault".to_owned());
    Ok(meta)
}
