//! The `audit` stanza.

use std::{collections::BTreeMap, fmt};

use hcl::Value;

use crate::{
    error::{Location, Result},
    section::{Section, flag},
    stanza::{Keys, scalars},
};

/// An audit device, such as `audit "file" "main" { … }`.
#[derive(Clone, Eq, PartialEq)]
pub struct AuditStanza {
    /// Type of the audit device, for example `file`.
    pub kind: String,
    /// Name of the audit device, without a trailing slash.
    pub path: String,
    /// Operator's description of the audit device.
    pub description: String,
    /// Whether the audit device belongs to this node only.
    pub local: bool,
    /// Settings of the audit device, such as `file_path`.
    pub options: BTreeMap<String, String>,
    /// Position of the `audit` stanza in the configuration files.
    pub location: Location,
}

/// Prints the keys of the audit device's options without their values, which may be secrets.
impl fmt::Debug for AuditStanza {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AuditStanza")
            .field("kind", &self.kind)
            .field("path", &self.path)
            .field("local", &self.local)
            .field("options", &Keys(&self.options))
            .field("location", &self.location)
            .finish_non_exhaustive()
    }
}

/// Reads all `audit` stanzas. Each has two labels: the type and the path of the device.
pub(crate) fn read(root: &mut Section<'_>, warnings: &mut Vec<String>) -> Result<Vec<AuditStanza>> {
    let sections = root.sections("audit", 2)?;
    sections.into_iter().map(|mut section| read_device(&mut section, warnings)).collect()
}

fn read_device(section: &mut Section<'_>, warnings: &mut Vec<String>) -> Result<AuditStanza> {
    let options = read_options(section)?;
    check_filters(section, &options, warnings)?;

    let stanza = AuditStanza {
        kind: section.label(0),
        path: section.label(1).trim_matches('/').to_owned(),
        description: section.text("description")?.unwrap_or_default(),
        local: section.is_on("local")?,
        options,
        location: section.location(),
    };
    section.warn_unknown(warnings);
    Ok(stanza)
}

fn read_options(section: &mut Section<'_>) -> Result<BTreeMap<String, String>> {
    let Some(entry) = section.entry("options") else { return Ok(BTreeMap::new()) };
    match &entry.item.value {
        Value::Object(body) => scalars(entry, body),
        // In JSON, the options may be a list with one object.
        Value::List(values) => match values.as_slice() {
            [Value::Object(body)] => scalars(entry, body),
            _ => Err(entry.error("must be one object")),
        },
        other => Err(entry.error(format!("must be an object, not {}", other.kind()))),
    }
}

/// Warns that the options `filter` and `exclude` have no effect. Fails if `log_raw` is set too,
/// because the device would then log the secrets that the operator wants to leave out.
fn check_filters(
    section: &Section<'_>,
    options: &BTreeMap<String, String>,
    warnings: &mut Vec<String>,
) -> Result<()> {
    let is_raw = options.get("log_raw").is_some_and(|value| flag(value) == Ok(true));
    for name in ["filter", "exclude"] {
        if options.get(name).is_none_or(String::is_empty) {
            continue;
        }
        if is_raw {
            let why = "is not supported, so log_raw would log all secrets; remove one of the two";
            return Err(section.error(name, why));
        }
        let location = section.location();
        warnings.push(format!("{location}: {name} has no effect; the device logs everything"));
    }
    Ok(())
}
