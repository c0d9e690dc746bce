//! Typed parameters.
//!
//! The input of a handler is a struct that derives `Deserialize` and `JsonSchema`. `schema` reads
//! the names, types and descriptions of its fields. `values` converts what a client sends to these
//! types as leniently as Vault does, and serde then fills the struct.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

mod changes;
pub(crate) mod declared;
pub(crate) mod schema;
mod types;
mod unused;
mod values;

pub(crate) use self::values::{InvalidParameter, Values};
pub use self::{
    changes::{Change, Changes},
    types::{Base64, Cidr, DurationText, Object, PolicyNames, Seconds, Sensitive, SignedSeconds},
    unused::refuse_unused,
};

/// The parameters of a handler, including the named segments of the path.
///
/// The doc comment of a field is its help text. A field is required, unless it is an `Option` or has
/// `#[serde(default)]`.
///
/// `null` is the empty value of the type, with these exceptions:
///
/// - It counts as missing in a patch, and for durations, enums and required fields other than lists.
/// - With `"x-ignores-null" = true`, it always counts as missing.
/// - With `"x-null-resets" = true`, an enum gets its default.
/// - With `"x-keeps-null" = true`, an `Option` gets `None`.
/// - A [`Change`] tells `null` from a missing parameter.
///
/// A text that the handler splits needs `#[schemars(extend("format" = "comma-separated"))]`, so that
/// policies judge its items.
/// `#[serde(flatten)]` includes the fields of another struct, and
/// `#[schemars(extend("x-aliases" = ["old"]))]` accepts older names.
pub trait Input: DeserializeOwned + JsonSchema + Send + 'static {}

impl<T: DeserializeOwned + JsonSchema + Send + 'static> Input for T {}

/// No parameters, or no data.
#[derive(Clone, Copy, Debug, Default, Deserialize, JsonSchema, Serialize)]
pub struct Nothing {}

/// The parameters of a list that comes in pages.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Paging {
    /// Lists only the entries after this name, for pagination.
    pub after: String,
    /// Maximum number of entries to return. 0 or less means all.
    pub limit: i64,
}

impl Paging {
    /// Returns the maximum number of names, or 0 for all.
    pub fn limit(&self) -> usize {
        usize::try_from(self.limit).unwrap_or(0)
    }
}

/// Fails if `size` exceeds `max`. The error is "`what` can have at most `max` `unit`".
pub fn check_size(what: &str, size: usize, max: usize, unit: &str) -> logical::Result<()> {
    if size > max {
        return Err(logical::Error::invalid(format!("{what} can have at most {max} {unit}")));
    }
    Ok(())
}
