//! The names and addresses that a client can order.

use std::{fmt, net::IpAddr};

use serde::{Deserialize, Serialize};

use super::problem::{Cause, Result};
use crate::roles::{Requester, Role, is_host_name};

/// An identifier in its canonical spelling. Its JSON is that of RFC 8555 and RFC 8738.
#[derive(Clone, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
#[serde(tag = "type", content = "value", rename_all = "snake_case")]
pub(super) enum Identifier {
    /// A name in lower case, which may begin with `*.`.
    Dns(String),
    Ip(IpAddr),
}

/// An identifier as a client has sent it.
#[derive(Deserialize)]
pub(super) struct Requested {
    #[serde(rename = "type")]
    kind: String,
    value: String,
}

impl Requested {
    /// Returns the identifier if it is well-formed and the role allows it.
    pub(super) fn check(&self, role: &Role) -> Result<Identifier> {
        let value = &self.value;
        let identifier = match (self.kind.as_str(), Identifier::of_text(value)) {
            ("ip", address @ Identifier::Ip(_)) => address,
            ("dns", Identifier::Dns(name)) if is_domain(&name) => Identifier::Dns(name),
            ("ip", _) => return Cause::Malformed.fail(format!("{value:?} is no IP address")),
            ("dns", _) => {
                return Cause::Malformed.fail(format!(
                    "{value:?} is no DNS name; write it in ASCII, without a final dot, and with a \
                     wildcard only as the whole first label"
                ));
            }
            _ => {
                return Cause::UnsupportedIdentifier.fail("an identifier's type must be dns or ip");
            }
        };

        let is_allowed = match &identifier {
            Identifier::Dns(name) => role.allows_name(&Requester::default(), name),
            Identifier::Ip(address) => role.allows_ip(*address),
        };
        if !is_allowed {
            return Cause::RejectedIdentifier
                .fail(format!("the role will not issue certificate for name {identifier}"));
        }
        Ok(identifier)
    }
}

impl Identifier {
    /// Reads a text as an address, or else as a name. The form of a name is not checked.
    pub(super) fn of_text(text: &str) -> Self {
        match text.parse::<IpAddr>() {
            Ok(address) => Self::Ip(address.to_canonical()),
            Err(_) => Self::Dns(text.to_ascii_lowercase()),
        }
    }

    pub(super) fn is_wildcard(&self) -> bool {
        matches!(self, Self::Dns(name) if name.starts_with("*."))
    }

    /// Returns the identifier that a challenge verifies, which has no wildcard.
    pub(super) fn base(&self) -> Self {
        match self {
            Self::Dns(name) => Self::Dns(name.strip_prefix("*.").unwrap_or(name).to_owned()),
            Self::Ip(address) => Self::Ip(*address),
        }
    }
}

impl fmt::Display for Identifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Dns(name) => name.fmt(f),
            Self::Ip(address) => address.fmt(f),
        }
    }
}

/// Reports whether a name is a host name that a URL parser also reads as a name. For example, a URL
/// parser reads `10.1` as an IP address.
fn is_domain(name: &str) -> bool {
    let base = name.strip_prefix("*.").unwrap_or(name);
    is_host_name(name)
        && !base.contains('*')
        && !base.ends_with('.')
        && matches!(url::Host::parse(base), Ok(url::Host::Domain(parsed)) if parsed == base)
}
