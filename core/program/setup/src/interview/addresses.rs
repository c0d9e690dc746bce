//! The questions for the addresses and the name of the node.

use std::net::IpAddr;

use config::Address;
use offline::checks;
use terminal::{Failure, Outcome};

use super::Interview;
use crate::{
    plan::{Endpoint, NodeAddresses},
    questions::{ADDRESS, CLUSTER_ADDRESS, NODE_ID},
};

const API_PORT: u16 = 8200;
/// Number of ports after the API port among which a free one is searched.
const PORTS_TRIED_MAX: u16 = 20;
const NODE_ID_BYTES_MAX: usize = 64;

impl Interview<'_> {
    /// Fails if all addresses of the cluster lead to this node, which would wait for itself.
    pub(super) fn refuse_own_address(&self, cluster: &[String]) -> Outcome {
        let default = (!self.dialog.asks()).then(default_address);
        let own = self.answers.text(ADDRESS).or(default.as_deref());
        let Some(Ok(own)) = own.map(|text| parse(text, API_PORT)) else { return Ok(()) };
        let is_own =
            |text: &String| parse(text, API_PORT).is_ok_and(|it| it.advertised == own.advertised);
        if !cluster.iter().all(is_own) {
            return Ok(());
        }
        Err(Failure::Local(format!(
            "{} is both the address of this node and the only address of the cluster; correct one \
             of them, or use -first for a new cluster.",
            own.advertised
        )))
    }

    /// Returns the addresses of the node. `others` are those of the cluster that it joins.
    pub(super) fn addresses(&self, others: &[String]) -> Outcome<NodeAddresses> {
        let is_local = |text: &String| {
            parse(&text.replace("http://", ""), API_PORT).is_ok_and(|it| is_loopback(&it.host))
        };
        // Nodes on other machines cannot reach a loopback address.
        let is_remote = !others.is_empty() && !others.iter().any(is_local);
        let check_endpoint = |endpoint: Endpoint| match is_remote && is_loopback(&endpoint.host) {
            true => Err(format!(
                "the cluster cannot reach {}; give an address of this machine in its network",
                endpoint.host
            )),
            false => check_bindable(endpoint),
        };

        let api = self.checked_answer(ADDRESS, &default_address(), |it| {
            check_endpoint(parse(it, API_PORT)?)
        })?;

        let next = next_free_port(&api);
        let cluster = self.checked_answer(CLUSTER_ADDRESS, &with_port(&api, next), |text| {
            match parse(text, next)? {
                same if same.port == api.port => {
                    Err("the port is that of the clients; choose another one".to_owned())
                }
                endpoint => check_endpoint(endpoint),
            }
        })?;

        let id = self.checked_answer(NODE_ID, &default_id(&api), parse_node_id)?;
        Ok(NodeAddresses { id, api, cluster })
    }
}

fn parse_node_id(text: &str) -> Result<String, String> {
    if (1..=NODE_ID_BYTES_MAX).contains(&text.len()) && text.chars().all(is_plain) {
        return Ok(text.to_owned());
    }
    Err(format!(
        "the name must have at most {NODE_ID_BYTES_MAX} letters, digits, dots, dashes and \
         underscores"
    ))
}

/// Parses `HOST:PORT`, a host alone, or a URL. The text may contain a template.
pub(crate) fn parse(text: &str, default_port: u16) -> Result<Endpoint, String> {
    if text.starts_with("http://") {
        return Err("the node uses TLS; write HOST:PORT without http://".to_owned());
    }
    let text = text.strip_prefix("https://").unwrap_or(text).trim_end_matches('/');
    let text = if text.contains("{{") { address_template::expand(text)? } else { text.to_owned() };

    let has_port = text.contains(':') && !text.ends_with(']');
    let bind = Address::parse(&if has_port { text } else { format!("{text}:{default_port}") })?;
    if bind.port == 0 {
        return Err("other machines need a fixed port; give one from 1 to 65535".to_owned());
    }

    // A listener on all interfaces advertises the private IP address of the machine.
    let mut host = bind.host.clone();
    if host.is_empty() || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified()) {
        let problem =
            "this machine has no private address to tell others; give one of its addresses";
        host = private_ip().ok_or(problem)?.trim_matches(['[', ']']).to_owned();
    }

    let advertised = Address { host: host.clone(), port: bind.port }.to_string();
    Ok(Endpoint { bind: bind.to_string(), advertised, host, port: bind.port })
}

fn default_address() -> String {
    format!("{}:{API_PORT}", private_ip().as_deref().unwrap_or("127.0.0.1"))
}

fn is_loopback(host: &str) -> bool {
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

fn private_ip() -> Option<String> {
    address_template::expand("{{ GetPrivateIP }}").ok()
}

/// Checks that the address belongs to this machine, and that its port is free.
fn check_bindable(endpoint: Endpoint) -> Result<Endpoint, String> {
    let outcome = checks::address(&endpoint.bind);
    if outcome.is_failure() { Err(outcome.message()) } else { Ok(endpoint) }
}

/// Returns the address on which `endpoint` listens, with another port.
fn with_port(endpoint: &Endpoint, port: u16) -> String {
    format!("{}:{port}", endpoint.bind.rsplit_once(':').unwrap_or_default().0)
}

/// Returns the first free port after that of the API. If there is none, its check reports that.
fn next_free_port(api: &Endpoint) -> u16 {
    let mut ports = (1..=PORTS_TRIED_MAX).filter_map(|step| api.port.checked_add(step));
    let free = ports.find(|port| !checks::address(&with_port(api, *port)).is_failure());
    free.unwrap_or(api.port.saturating_add(1))
}

/// Returns a name that is made from the address. Unlike a host name, the address differs on cloned
/// machines, and on nodes that share a machine.
fn default_id(api: &Endpoint) -> String {
    let mut id = match api.host.parse::<IpAddr>() {
        Ok(_) => format!("node-{}", api.host.replace(['.', ':'], "-")),
        // Six bytes remain for a dash and a port.
        Err(_) => api.host.chars().filter(|it| is_plain(*it)).take(NODE_ID_BYTES_MAX - 6).collect(),
    };
    if api.port != API_PORT {
        id.push_str(&format!("-{}", api.port));
    }
    id
}

fn is_plain(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || "._-".contains(letter)
}
