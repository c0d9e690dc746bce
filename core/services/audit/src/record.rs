//! Configuration of audit devices.

use std::{collections::BTreeMap, sync::Arc};

use crypto::Hmac;
use logical::{Error, Result};
use serde::{Deserialize, Serialize};

use crate::{
    Device, DeviceRestrictions,
    entry::EntryFormat,
    file::{Destination, FileDevice, Location, parse_mode},
    remote,
};

/// Boolean options of an audit device, with their defaults.
const FLAGS: [(&str, bool); 3] =
    [("log_raw", false), ("hmac_accessor", true), ("elide_list_responses", false)];

/// Stored configuration of an audit device, at `core/audit/<uuid>`.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct DeviceRecord {
    /// Name of the audit device, with a trailing `/`.
    pub path: String,
    /// Type of the audit device: `file`, `socket`, `syslog` or `http`.
    pub kind: String,
    /// ID of the audit device in storage keys.
    pub uuid: String,
    /// Operator's description of the audit device.
    pub description: String,
    /// Whether the audit device is local data, which performance secondaries do not receive.
    pub local: bool,
    /// Options of the audit device type, such as `file_path`.
    pub options: BTreeMap<String, String>,
}

/// Options of a new audit device.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct DeviceOptions {
    /// Type of the audit device.
    pub kind: String,
    /// Operator's description of the audit device.
    pub description: String,
    /// Whether the audit device is local data, which performance secondaries do not receive.
    pub local: bool,
    /// Options of the audit device type, such as `file_path`.
    pub options: BTreeMap<String, String>,
}

/// Audit device that the server's configuration declares.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct DeclaredDevice {
    /// Name of the audit device.
    pub name: String,
    /// Options of the audit device.
    pub device: DeviceOptions,
}

impl DeclaredDevice {
    /// Checks that the audit device can be opened. Creates its file if it is missing, but does not
    /// connect to a receiver.
    pub fn check(&self) -> Result<()> {
        let record = self.record();
        let is_pipe = record.kind == "file" && record.destination(None)?.location.is_pipe();
        if is_pipe { Ok(()) } else { record.open(None).map(drop) }
    }

    /// Checks the options without creating anything. Returns the path of the device's file, if any.
    pub fn inspect(&self) -> Result<Option<std::path::PathBuf>> {
        let record = self.record();
        if record.kind != "file" {
            return record.open(None).map(|_| None);
        }

        match record.destination(None)?.location {
            Location::Anywhere(path) => Ok(Some(path)),
            _ => Ok(None),
        }
    }

    /// Describes what the audit device records, so that nodes can compare their devices. The text
    /// omits the path of the file, which may differ between nodes.
    pub fn summary(&self) -> String {
        let record = self.record();
        let mut parts = vec![record.kind.clone()];

        if matches!(Location::parse(record.file_path()), Location::Discard) {
            parts.push("file_path = discard".to_owned());
        }
        for (name, default) in FLAGS {
            if record.flag(name, default).is_ok_and(|value| value != default) {
                parts.push(format!("{name} = {}", !default));
            }
        }

        parts.join(", ")
    }

    /// Parses [summaries](Self::summary), and returns their options that weaken the audit log.
    pub fn weak_options<'a>(summaries: impl Iterator<Item = &'a String>) -> Vec<&'static str> {
        let options: Vec<&str> = summaries.flat_map(|summary| summary.split(", ")).collect();
        let weak = ["log_raw = true", "hmac_accessor = false", "file_path = discard"];
        weak.into_iter().filter(|option| options.contains(option)).collect()
    }

    /// Returns the record of the audit device. The UUID is derived from the name, so that hashes
    /// are the same after a restart and on every node.
    pub(crate) fn record(&self) -> DeviceRecord {
        let digest = crypto::sha256(format!("audit device {}", self.name).as_bytes());
        let id = digest.first_chunk::<16>().map_or(0, |head| u128::from_be_bytes(*head));
        DeviceRecord::new(format!("declared-{id:032x}"), &self.name, self.device.clone())
    }
}

impl DeviceRecord {
    pub(crate) fn new(uuid: String, path: &str, requested: DeviceOptions) -> Self {
        Self {
            path: format!("{}/", path.trim_matches('/')),
            kind: requested.kind,
            uuid,
            description: requested.description,
            local: requested.local,
            options: requested.options,
        }
    }

    /// Checks the options and opens the audit device. `limits` is `None` for a device that the
    /// configuration declares.
    pub(crate) fn open(&self, limits: Option<&DeviceRestrictions>) -> Result<Arc<dyn Device>> {
        if self.kind != "file" {
            self.check(limits)?;
            return remote::open(self, limits);
        }

        let Destination { location, mode } = self.destination(limits)?;
        match FileDevice::open(location, mode) {
            Ok(device) => Ok(Arc::new(device)),
            Err(error) => Err(Error::invalid(format!(
                "sanity check failed; unable to open \"{}\" for writing: {error}",
                self.file_path()
            ))),
        }
    }

    /// Checks the options. Returns where a `file` device writes, and the mode of its file.
    pub(crate) fn destination(&self, limits: Option<&DeviceRestrictions>) -> Result<Destination> {
        let path = self.file_path();
        if path.is_empty() {
            return Err(Error::invalid("file_path is required"));
        }
        self.check(limits)?;

        let mode = parse_mode(self.option("mode")).map_err(Error::invalid)?;
        let location = match limits {
            None => Location::parse(path),
            Some(limits) => limits.location(path)?,
        };
        Ok(Destination { location, mode })
    }

    fn file_path(&self) -> &str {
        match self.option("file_path") {
            "" => self.option("path"),
            path => path,
        }
    }

    /// Returns the entry format of the audit device. `salt` is the key for hashing. An invalid flag
    /// counts as not set here, because [`open`](Self::open) refuses such a device.
    pub(crate) fn format(&self, salt: &str) -> EntryFormat {
        let flag = |name, default| self.flag(name, default).unwrap_or(default);
        EntryFormat {
            hmac: Hmac::new(salt.as_bytes()),
            raw: flag("log_raw", false),
            hmac_accessor: flag("hmac_accessor", true),
            elide_lists: flag("elide_list_responses", false),
        }
    }

    /// Checks the options that all types of devices have.
    fn check(&self, limits: Option<&DeviceRestrictions>) -> Result<()> {
        if !self.option("prefix").is_empty() {
            return Err(Error::invalid("audit log prefixing is not allowed"));
        }

        match self.option("format") {
            "" | "json" => {}
            "jsonx" => return Err(Error::invalid("format type \"jsonx\" is not supported here")),
            other => return Err(Error::invalid(format!("unknown format type \"{other}\""))),
        }

        if limits.is_some_and(|limits| !limits.raw) && self.flag("log_raw", false)? {
            return Err(Error::invalid(
                "log_raw is not allowed for devices that are enabled through the API: set \
                 unsafe_allow_api_audit_log_raw in the configuration, or declare the device there",
            ));
        }

        FLAGS.into_iter().try_for_each(|(name, default)| self.flag(name, default).map(drop))
    }

    pub(crate) fn option(&self, name: &str) -> &str {
        self.options.get(name).map_or("", String::as_str)
    }

    fn flag(&self, name: &str, default: bool) -> Result<bool> {
        match self.option(name) {
            "" => Ok(default),
            text => logical::boolean(text).ok_or_else(|| {
                Error::invalid(format!("strconv.ParseBool: parsing \"{text}\": invalid syntax"))
            }),
        }
    }
}
