//! Address templates, such as `https://{{ GetPrivateIP }}:8200`, which select an address of this
//! machine. The language is a part of that of go-sockaddr, which Vault uses.
//!
//! [`expand`] is the entry. `syntax.rs` splits a template into calls, and `pipeline.rs` runs them on
//! the addresses that `machine.rs` reads.
//!
//! These are templates of Go. The crate `gtmpl` is not used, because it has had no release since
//! 2021.

mod filter;
mod machine;
mod networks;
mod order;
mod pipeline;
mod syntax;
#[cfg(test)]
mod tests;

use std::net::Ipv6Addr;

use crate::{machine::Machine, syntax::Part};

/// Maximum length of a text with templates, in bytes.
pub const TEMPLATE_BYTES_MAX: usize = 4096;

/// Replaces each `{{ … }}` in a text by the address that it selects on this machine. An IPv6 address
/// gets brackets, unless the text has them.
///
/// Fails if a template is invalid or selects no address. An empty result would make a listener
/// accept connections on all interfaces.
pub fn expand(text: &str) -> Result<String, String> {
    expand_on(text, &Machine::read()?)
}

fn expand_on(text: &str, machine: &Machine) -> Result<String, String> {
    if text.len() > TEMPLATE_BYTES_MAX {
        return Err(format!("the template has more than {TEMPLATE_BYTES_MAX} bytes; shorten it"));
    }

    let invalid = |problem| format!("invalid address template: {problem}");
    let mut expanded = String::new();
    for part in syntax::parse(text).map_err(invalid)? {
        match part {
            Part::Text(text) => expanded.push_str(text),
            Part::Pipeline(calls) => {
                let values = pipeline::run(&calls, machine).map_err(invalid)?;
                push_address(&mut expanded, only_address(&values, machine)?);
            }
        }
    }
    Ok(expanded)
}

/// Returns the address that a template has selected. Fails if there is none, or more than one.
fn only_address<'a>(values: &'a [String], machine: &Machine) -> Result<&'a str, String> {
    match values {
        [one] => Ok(one),
        [] => Err(format!(
            "the template selects no address; change it, or start the server after the network is \
             up. This machine has: {machine}"
        )),
        several => {
            let count = several.len();
            Err(format!("the template selects {count} addresses; add `limit 1`"))
        }
    }
}

/// Appends an address. An IPv6 address gets brackets, unless the text ends in one.
fn push_address(text: &mut String, address: &str) {
    if address.parse::<Ipv6Addr>().is_ok() && !text.ends_with('[') {
        text.push_str(&format!("[{address}]"));
    } else {
        text.push_str(address);
    }
}
