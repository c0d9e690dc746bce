//! Types of parameters that have a format: durations, networks, policy names, secrets.

use std::{borrow::Cow, fmt, net::IpAddr, time::Duration};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use logical::network::{self, IpNet};
use plugin_api::Secret;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};
use serde_json::value::RawValue;

/// Implements `JsonSchema` with a fixed schema.
macro_rules! schema {
    ($type:ident, $schema:tt) => {
        impl JsonSchema for $type {
            fn schema_name() -> Cow<'static, str> {
                stringify!($type).into()
            }

            fn json_schema(_: &mut SchemaGenerator) -> Schema {
                json_schema!($schema)
            }
        }
    };
}

/// A duration. Clients send seconds or a text such as `1h30m`, and get seconds back.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
#[serde(transparent)]
pub struct Seconds(pub u64);

schema!(Seconds, { "type": "integer", "format": "duration" });

impl From<Seconds> for Duration {
    fn from(seconds: Seconds) -> Self {
        Self::from_secs(seconds.0)
    }
}

impl From<Duration> for Seconds {
    fn from(duration: Duration) -> Self {
        Self(duration.as_secs())
    }
}

/// A duration like [`Seconds`] that may be negative.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
#[serde(transparent)]
pub struct SignedSeconds(pub i64);

schema!(SignedSeconds, { "type": "integer", "format": "duration" });

impl SignedSeconds {
    /// Returns the duration, or zero if it is negative.
    pub fn or_zero(self) -> Duration {
        Duration::from_secs(u64::try_from(self.0).unwrap_or(0))
    }
}

/// A text that the handler parses as a duration itself. Policies compare it as a duration.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(transparent)]
pub struct DurationText(pub String);

schema!(DurationText, { "type": "string", "format": "duration" });

/// Names of policies: in lower case, sorted, and without repetitions.
#[derive(Clone, Debug, Default, Eq, PartialEq, Serialize)]
#[serde(transparent)]
pub struct PolicyNames(pub Vec<String>);

schema!(PolicyNames, { "type": "array", "items": { "type": "string" }, "format": "policy-names" });

impl<'de> Deserialize<'de> for PolicyNames {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let given = Vec::<String>::deserialize(deserializer)?;
        let mut names: Vec<String> = given.iter().map(|name| name.trim().to_lowercase()).collect();
        names.retain(|name| !name.is_empty());
        names.sort();
        names.dedup();
        Ok(Self(names))
    }
}

/// An IP network such as `10.0.0.0/8`, or a single address.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Cidr(pub IpNet);

schema!(Cidr, { "type": "string", "format": "cidr" });

impl Cidr {
    /// Reports whether the network contains an address. `::ffff:10.0.0.1` counts as IPv4.
    pub fn contains(&self, address: IpAddr) -> bool {
        network::any_contains(&[self.0], address)
    }
}

impl fmt::Display for Cidr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.prefix_len() == self.0.max_prefix_len() {
            true => self.0.addr().fmt(f),
            false => self.0.fmt(f),
        }
    }
}

impl Serialize for Cidr {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Cidr {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let parsed = network::parse(&String::deserialize(deserializer)?);
        parsed
            .map(Self)
            .map_err(|_| D::Error::custom("expected an address or a network like 10.0.0.0/8"))
    }
}

/// Bytes, which clients send and get in base64.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Base64(pub Vec<u8>);

schema!(Base64, { "type": "string", "format": "byte" });

impl Serialize for Base64 {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&BASE64_STANDARD.encode(&self.0))
    }
}

impl<'de> Deserialize<'de> for Base64 {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        crypto::base64::decode(text).map(Self).map_err(|_| D::Error::custom("expected base64"))
    }
}

/// A text such as a password, which is stored with its record but left out of every response.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq)]
#[serde(from = "String")]
pub struct Sensitive(Secret<String>);

schema!(Sensitive, { "type": "string", "writeOnly": true });

impl Sensitive {
    /// Returns the text.
    pub fn expose(&self) -> &str {
        self.0.expose()
    }
}

impl Default for Sensitive {
    fn default() -> Self {
        String::new().into()
    }
}

impl From<String> for Sensitive {
    fn from(text: String) -> Self {
        Self(text.into())
    }
}

impl Serialize for Sensitive {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.expose())
    }
}

/// A JSON object of the client as text, in which numbers keep all their digits. It cannot be a field
/// of a flattened struct. With `#[schemars(extend("format" = "parameters"))]`, policies check its
/// members like parameters.
#[derive(Clone, Deserialize, Serialize)]
#[serde(transparent)]
pub struct Object(pub Box<RawValue>);

schema!(Object, { "type": "object" });
