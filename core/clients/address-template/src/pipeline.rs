//! Runs the calls of one `{{ … }}`. The first call produces addresses, and each further call gets
//! the result of the previous one.

use crate::{
    filter::{exclude, include},
    machine::{InterfaceAddress, Machine},
    networks::is_private,
    order::sort,
    syntax::Call,
};

/// The functions that can begin a pipeline, for error messages.
const SOURCES: &str = "GetPrivateIP, GetPublicIP, GetInterfaceIP \"NAME\", GetAllInterfaces, \
                       GetDefaultInterfaces, GetPrivateInterfaces or GetPublicInterfaces";
/// The functions that can follow, for error messages.
const STEPS: &str = "include \"SELECTOR\" \"VALUE\", exclude \"SELECTOR\" \"VALUE\", sort \"KEYS\", \
                     unique \"name\", limit NUMBER, offset NUMBER, attr \"address\" or join \
                     \"address\" \" \"";

/// The result of a call.
enum Value {
    Addresses(Vec<InterfaceAddress>),
    /// An attribute of each selected address.
    Texts(Vec<String>),
}

/// Returns the attributes of the addresses that the calls select.
pub(crate) fn run(calls: &[Call<'_>], machine: &Machine) -> Result<Vec<String>, String> {
    let mut value = None;
    for call in calls {
        let arguments: Vec<&str> = call.arguments.iter().map(String::as_str).collect();
        let function = call.function;
        value = Some(match value {
            None => run_source(function, &arguments, machine.0.clone())?,
            Some(Value::Addresses(addresses)) => run_step(function, &arguments, addresses)?,
            Some(Value::Texts(_)) => {
                return Err(format!(
                    "{function} needs a list of addresses, but gets a text; begin with \
                     GetAllInterfaces, and put attr last"
                ));
            }
        });
    }

    match value {
        Some(Value::Texts(texts)) => Ok(texts),
        _ => Err("the result is a list; end the template with | attr \"address\"".to_owned()),
    }
}

/// Runs the first call of a pipeline.
fn run_source(
    function: &str,
    arguments: &[&str],
    mut all: Vec<InterfaceAddress>,
) -> Result<Value, String> {
    Ok(match (function, arguments) {
        ("GetAllInterfaces" | ".", []) => Value::Addresses(all),
        ("GetDefaultInterfaces", []) => {
            all.retain(|address| address.is_default);
            Value::Addresses(all)
        }
        ("GetPrivateInterfaces", []) => Value::Addresses(usable(all, is_private)?),
        ("GetPublicInterfaces", []) => Value::Addresses(usable(all, |it| !is_private(it))?),
        ("GetPrivateIP", []) => attribute_of_first(&usable(all, is_private)?, "address")?,
        ("GetPublicIP", []) => attribute_of_first(&usable(all, |it| !is_private(it))?, "address")?,
        ("GetInterfaceIP", [name]) => {
            let named = include(include(all, "name", name)?, "flags", "forwardable")?;
            attribute_of_first(&sort(named, "type,size")?, "address")?
        }
        _ => return Err(format!("cannot begin with this call of {function}; use {SOURCES}")),
    })
}

/// Runs a call that gets a list of addresses.
fn run_step(
    function: &str,
    arguments: &[&str],
    mut addresses: Vec<InterfaceAddress>,
) -> Result<Value, String> {
    let not_a_number = |_| format!("{function} needs a number, such as 1");
    match (function, arguments) {
        ("include", [selector, value]) => addresses = include(addresses, selector, value)?,
        ("exclude", [selector, value]) => addresses = exclude(addresses, selector, value)?,
        ("sort", [keys]) => addresses = sort(addresses, keys)?,
        ("unique", ["name"]) => addresses.dedup_by(|a, b| a.name == b.name),
        ("unique", ["address"]) => addresses.dedup_by(|a, b| a.network == b.network),
        ("limit", [count]) => addresses.truncate(count.parse().map_err(not_a_number)?),
        ("offset", [count]) => addresses = offset(&addresses, count.parse().map_err(not_a_number)?),
        ("attr", [name]) => return attribute_of_first(&addresses, name),
        ("join", [name, _]) => {
            return Ok(Value::Texts(addresses.iter().map(attribute(name)?).collect()));
        }
        _ => return Err(format!("this call of {function} is not supported; use {STEPS}")),
    }
    Ok(Value::Addresses(addresses))
}

/// Skips the first `count` addresses. A negative `count` keeps that many from the end.
fn offset(addresses: &[InterfaceAddress], count: isize) -> Vec<InterfaceAddress> {
    let start = if count < 0 {
        addresses.len().checked_add_signed(count)
    } else {
        Some(count.unsigned_abs())
    };
    start.and_then(|start| addresses.get(start..)).unwrap_or_default().to_vec()
}

/// Returns the addresses that other machines can reach, with the best one first.
fn usable(
    all: Vec<InterfaceAddress>,
    is_wanted: fn(&ipnet::IpNet) -> bool,
) -> Result<Vec<InterfaceAddress>, String> {
    let mut usable = include(include(all, "flags", "forwardable")?, "flags", "up")?;
    usable.retain(|address| is_wanted(&address.network));
    sort(usable, "default,type,size")
}

/// Returns the attribute `name` of the first address, or no text if there is no address.
fn attribute_of_first(addresses: &[InterfaceAddress], name: &str) -> Result<Value, String> {
    Ok(Value::Texts(addresses.iter().take(1).map(attribute(name)?).collect()))
}

/// Returns the function that reads the attribute `name` of an address.
fn attribute(name: &str) -> Result<fn(&InterfaceAddress) -> String, String> {
    match name.to_ascii_lowercase().as_str() {
        "address" => Ok(|it| it.network.addr().to_string()),
        "name" => Ok(|it| it.name.clone()),
        _ => Err(format!("the attribute \"{name}\" is not supported; use \"address\" or \"name\"")),
    }
}
