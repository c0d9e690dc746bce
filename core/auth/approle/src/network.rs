//! Networks that restrict logins and tokens.

use std::net::IpAddr;

use sdk::{Cidr, Error, JsonSchema, Result};
use serde::{Deserialize, Serialize, Serializer};

/// Maximum number of networks in one list.
const NETWORKS_MAX: usize = 1000;

/// A CIDR block. Responses always include the prefix length, as in Vault.
#[derive(Clone, Copy, Deserialize, JsonSchema)]
#[serde(transparent)]
pub(crate) struct Network(pub(crate) Cidr);

impl Serialize for Network {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&self.0.0)
    }
}

/// Reports whether a list allows an address. An empty list allows all addresses.
pub(crate) fn allows(networks: &[Network], address: IpAddr) -> bool {
    networks.is_empty() || networks.iter().any(|network| network.0.contains(address))
}

/// Checks the length of the list in the parameter `field`.
pub(crate) fn check_length(field: &str, networks: &[Network]) -> Result<()> {
    sdk::check_size(field, networks.len(), NETWORKS_MAX, "networks")
}

/// Checks that each network of a secret ID lies within a network of its role, if the role has any.
pub(crate) fn check_subset(field: &str, of_secret: &[Network], of_role: &[Cidr]) -> Result<()> {
    check_length(field, of_secret)?;
    if of_role.is_empty() {
        return Ok(());
    }

    match of_secret.iter().find(|network| !is_within(&network.0, of_role)) {
        Some(outside) => Err(Error::invalid(format!(
            "failed to verify subset relationship: {} in {field} is outside the networks of the \
             role; choose a part of them",
            outside.0.0
        ))),
        None => Ok(()),
    }
}

/// Returns the networks of the addresses that both lists allow. An empty list of the role allows
/// all addresses. The list of the secret ID must not be empty.
pub(crate) fn intersection(of_secret: &[Network], of_role: &[Cidr]) -> Vec<Cidr> {
    let mut common = Vec::new();
    for Network(network) in of_secret {
        if of_role.is_empty() || is_within(network, of_role) {
            common.push(*network);
        } else {
            common.extend(of_role.iter().filter(|inner| network.0.contains(&inner.0)));
        }
    }
    common
}

/// Reports whether one network of a list contains the whole network `inner`.
fn is_within(inner: &Cidr, networks: &[Cidr]) -> bool {
    networks.iter().any(|outer| outer.0.contains(&inner.0))
}
