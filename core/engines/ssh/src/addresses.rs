//! The addresses of the hosts for which a role issues one-time passwords.

use std::net::IpAddr;

use logical::{PeekView, network::any_contains};
use sdk::{Context, Error, Item, JsonSchema, Nothing, Paging, Reply, Result, Routes, View, Writes};
use serde::{Deserialize, Serialize};

use crate::{
    Ssh,
    role::{self, Networks, ROLES, Role},
};

/// The roles that issue passwords for any address. The name refers to the network `0.0.0.0/0`.
pub(crate) const ZERO_ADDRESS: Item<ZeroAddress> = Item::new("config/zeroaddress");

/// Maximum number of roles in `config/zeroaddress`.
const ZERO_ADDRESS_ROLES_MAX: usize = 1000;

#[derive(Default, Deserialize, JsonSchema, Serialize)]
#[serde(default)]
pub(crate) struct ZeroAddress {
    /// Roles that may issue OTPs for any IP address, even outside their cidr_list.
    roles: Vec<String>,
}

#[derive(Deserialize, JsonSchema)]
struct Lookup {
    /// IP address of the host.
    #[serde(default)]
    ip: String,
}

#[derive(JsonSchema, Serialize)]
struct Found {
    /// Names of the roles, or null if there are none.
    roles: Option<Vec<String>>,
}

pub(crate) fn routes(routes: &mut Routes<Ssh>) {
    routes
        .at("config/zeroaddress", "Manages the roles that issue OTPs for any IP address.")
        .read(read)
        .write(write)
        .delete(delete);
    routes
        .at("lookup", "Returns the roles that issue OTPs for an IP address.")
        .write(lookup)
        .writes(Writes::Nothing);
}

impl ZeroAddress {
    /// Reports whether a role issues passwords for an address.
    pub(crate) fn allows(&self, name: &str, role: &Role, ip: IpAddr) -> Result<bool> {
        let Networks { included, excluded } = role.otp.networks()?;
        let is_included = self.roles.iter().any(|it| it == name) || any_contains(&included, ip);
        Ok(!role.is_ca() && is_included && !any_contains(&excluded, ip))
    }
}

/// Parses the parameter `ip`. An IPv4 address that is mapped to IPv6 becomes an IPv4 address.
pub(crate) fn parse_ip(text: &str) -> Result<IpAddr> {
    match text.trim().parse::<IpAddr>() {
        Ok(ip) => Ok(ip.to_canonical()),
        Err(_) if text.is_empty() => Err(Error::invalid("Missing ip")),
        Err(_) => Err(Error::invalid("Invalid IP: ip must be an address like 10.0.0.1")),
    }
}

/// Removes a role from `config/zeroaddress`, so that a new role with its name inherits nothing.
pub(crate) async fn forget_role(view: &dyn View, name: &str) -> Result<()> {
    let Some(mut config) = ZERO_ADDRESS.get(view).await? else { return Ok(()) };
    config.roles.retain(|role| role != name);
    ZERO_ADDRESS.put(view, &config)
}

async fn read(_: &Ssh, cx: Context<'_>, _: Nothing) -> Result<Reply<ZeroAddress>> {
    Reply::found(ZERO_ADDRESS.get(cx.view).await?)
}

async fn write(_: &Ssh, cx: Context<'_>, config: ZeroAddress) -> Result<Reply> {
    if !(1..=ZERO_ADDRESS_ROLES_MAX).contains(&config.roles.len()) {
        let text = format!("Missing roles: roles must have 1 to {ZERO_ADDRESS_ROLES_MAX} names");
        return Err(Error::invalid(text));
    }
    for name in &config.roles {
        if !ROLES.contains(&PeekView(cx.view), name).await? {
            return Err(Error::invalid(format!("Role {name:?} does not exist")));
        }
    }
    ZERO_ADDRESS.put(cx.view, &config)?;
    Ok(Reply::none())
}

async fn delete(_: &Ssh, cx: Context<'_>, _: Nothing) -> Result<Reply> {
    ZERO_ADDRESS.delete(cx.view)?;
    Ok(Reply::none())
}

async fn lookup(_: &Ssh, cx: Context<'_>, input: Lookup) -> Result<Reply<Found>> {
    let ip = parse_ip(&input.ip)?;
    let zero_address = ZERO_ADDRESS.get_or_default(cx.view).await?;

    let mut names = Vec::new();
    for (name, role) in role::page(cx.view, &Paging::default()).await? {
        if zero_address.allows(&name, &role, ip)? {
            names.push(name);
        }
    }
    Reply::new(&Found { roles: Some(names).filter(|names| !names.is_empty()) })
}
