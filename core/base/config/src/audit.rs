//! The `audit` stanza.

use std::{collections::BTreeMap, fmt};

use hcl::{Body, Value};

use crate::{
    error::{Location, Result},
    section::{Entry, Section},
    stanza::{Keys, scalars},
};

/// The options of all types of devices.
const COMMON_OPTIONS: &str = "elide_list_responses exclude fallback filter format hmac_accessor \
                              log_raw prefix skip_test";
/// The further options of each type of device.
const OPTIONS: [(&str, &str); 4] = [
    ("file", "file_path mode path"),
    ("http", "ca_pem headers uri write_timeout"),
    ("socket", "address socket_type write_timeout"),
    ("syslog", "facility socket_path tag write_timeout"),
];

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
    let options = read_options(section, warnings)?;

    let stanza = AuditStanza {
        kind: section.label(0),
        path: section.label(1).trim_matches('/').to_owned(),
        description: section.text("description")?.unwrap_or_default(),
        local: section.is_on("local")?,
        options,
        location: section.location(),
    };
    section.refuse_unknown()?;
    Ok(stanza)
}

/// Reads the block `options`, with its keys in lower case.
fn read_options(
    section: &mut Section<'_>,
    warnings: &mut Vec<String>,
) -> Result<BTreeMap<String, String>> {
    let Some(entry) = section.entry("options") else { return Ok(BTreeMap::new()) };
    let body = match &entry.item.value {
        Value::Object(body) => body,
        // In JSON, the options may be a list with one object.
        Value::List(values) => match values.as_slice() {
            [Value::Object(body)] => body,
            _ => return Err(entry.error("must be one object")),
        },
        other => return Err(entry.error(format!("must be an object, not {}", other.kind()))),
    };
    check_options(&section.label(0), entry, body, warnings)?;

    let written = scalars(entry, body)?.into_iter();
    Ok(written.map(|(key, value)| (key.to_ascii_lowercase(), value)).collect())
}

/// Refuses unknown options. Also refuses `filter` and `exclude`, because the device would log what
/// the operator wants to leave out.
fn check_options(
    kind: &str,
    entry: Entry<'_>,
    body: &Body,
    warnings: &mut Vec<String>,
) -> Result<()> {
    let mut options = Section::of_object(entry, body);
    for name in ["filter", "exclude"] {
        if let Some((option, _)) = options.scalar(name)? {
            return Err(option.error("is not supported; remove it, and the device logs everything"));
        }
    }
    options.warn_without_effect(&["fallback"], warnings);

    // The audit service refuses an unknown type.
    let Some(known) = audit_options(kind) else { return Ok(()) };
    options.allow(&known);
    options.refuse_unknown()
}

/// Returns the names of the options of an audit device, or `None` for an unknown type.
pub fn audit_options(kind: &str) -> Option<Vec<&'static str>> {
    let (_, own) = OPTIONS.iter().find(|(name, _)| *name == kind)?;
    Some(COMMON_OPTIONS.split(' ').chain(own.split(' ')).collect())
}
