//! Check-and-set: KV version 2 writes that succeed only if the secret has the expected version.

use logical::{FieldType, Reason};
use sdk::{Change, Error, JsonSchema, Result};
use serde::Deserialize;
use serde_json::Value;

use crate::kv::v2::{config::Config, record::Record};

/// Options of a write.
#[derive(Deserialize, JsonSchema)]
pub(super) struct Options {
    /// Expected current version. The write fails if it does not match. 0 means that the secret must
    /// not exist.
    #[serde(default)]
    #[schemars(with = "i64")]
    cas: Change<Value>,
}

/// Returns the version that a write expects. `beside` is the parameter `cas` outside the options.
pub(super) fn expected(options: Option<Options>, beside: Option<u32>) -> Result<Option<i64>> {
    // Terraform's provider sends 0 there if its attribute is not set.
    let beside = beside.filter(|version| *version > 0).map(i64::from);
    let number = match options.map(|options| options.cas).unwrap_or_default() {
        Change::Keep => return Ok(beside),
        Change::Clear => None,
        Change::Set(cas) => FieldType::Int.convert(&cas).ok().and_then(|number| number.as_i64()),
    };

    match number {
        None => Err(Error::invalid("error parsing check-and-set parameter")),
        Some(_) if beside.is_some() && beside != number => {
            Err(Error::invalid("cas and options.cas differ; give only options.cas"))
        }
        Some(_) => Ok(number),
    }
}

/// Checks the secret version that a write to `data/` expects (check-and-set).
pub(super) fn check<D>(expected: Option<i64>, config: &Config, record: &Record<D>) -> Result<()> {
    match expected {
        None if config.cas_required || record.cas_required => {
            Err(Error::invalid("check-and-set parameter required for this call")
                .with_reason(Reason::CasRequired))
        }
        Some(number) if u64::try_from(number) != Ok(record.current) => {
            Err(Error::invalid("check-and-set parameter did not match the current version")
                .with_reason(Reason::CasMismatch))
        }
        None | Some(_) => Ok(()),
    }
}

/// Checks the check-and-set parameter of a write to a secret's metadata.
pub(super) fn check_metadata<D>(
    expected: Option<i64>,
    config: &Config,
    record: &Record<D>,
) -> Result<()> {
    match expected {
        None if config.metadata_cas_required || record.metadata_cas_required => {
            Err(Error::invalid("metadata check-and-set parameter required for this call")
                .with_reason(Reason::CasRequired))
        }
        Some(number) if u64::try_from(number) != Ok(record.metadata_version) => Err(
            Error::invalid("metadata check-and-set parameter does not match the current version")
                .with_reason(Reason::CasMismatch),
        ),
        None | Some(_) => Ok(()),
    }
}
