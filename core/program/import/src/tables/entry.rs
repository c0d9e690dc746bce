//! An entry of a table of the source: a mount or an audit device.

use std::collections::BTreeMap;

use logical::{Data, ROOT_NAMESPACE};
use mount::{IssuedTokens, Lockout, MountClass, MountConfig, MountRecord};

use crate::{Error, Result, old::decompress, part::Part, record::Record, shown};

/// The fields that all entries have, and the remaining ones.
pub(crate) struct TableEntry {
    /// Name of the table, such as `mounts`.
    pub(crate) table: String,
    pub(crate) path: String,
    pub(crate) kind: String,
    pub(crate) uuid: String,
    pub(crate) description: String,
    pub(crate) local: bool,
    pub(crate) options: Option<BTreeMap<String, String>>,
    pub(crate) namespace_id: String,
    /// The fields that only a mount has. [`Self::into_mount`] converts them.
    rest: Record,
}

/// The record of a mount in the result.
pub(super) struct ConvertedMount {
    pub(super) record: MountRecord,
    /// The reason why the mount cannot move, if there is one.
    pub(super) obstacle: Option<Error>,
}

/// Reads and accounts for a table. It is one entry at `key`, or a folder with one entry per mount.
pub(crate) fn read_table(system: &Part<'_>, key: &str) -> Result<Vec<TableEntry>> {
    let folder = format!("{key}/");
    system.covered(&[key, &folder]);

    read_entries(system, key, &folder).map_err(|error| {
        Error::fatal(format!("cannot read the table {}{key} of the source: {error}", system.from))
    })
}

fn read_entries(system: &Part<'_>, key: &str, folder: &str) -> Result<Vec<TableEntry>> {
    let mut entries = Vec::new();
    if let Some(mut table) = read_compressed(system, key)? {
        for fields in table.take::<Vec<Data>>("entries")? {
            entries.push(TableEntry::parse(Record::new(fields))?);
        }
    }

    for name in system.names(folder) {
        if let Some(record) = read_compressed(system, &format!("{folder}{}", name?))? {
            entries.push(TableEntry::parse(record)?);
        }
    }
    Ok(entries)
}

/// Reads a JSON entry that may be compressed.
fn read_compressed(system: &Part<'_>, key: &str) -> Result<Option<Record>> {
    let Some(value) = system.get(key)? else { return Ok(None) };
    Record::parse(&decompress(value)?).map(Some)
}

/// Reports whether a text can be the name of a folder in the storage.
pub(super) fn is_uuid(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_hexdigit() || byte == b'-';
    text.len() == 36 && text.bytes().all(is_allowed)
}

impl TableEntry {
    fn parse(mut record: Record) -> Result<Self> {
        let namespace_id: Option<String> = record.take("namespace_id")?;
        let namespace_id = namespace_id.filter(|id| !id.is_empty());
        let entry = Self {
            table: record.take("table")?,
            path: record.take("path")?,
            kind: record.take("type")?,
            uuid: record.take("uuid")?,
            description: record.take("description")?,
            local: record.take("local")?,
            options: record.take("options")?,
            namespace_id: namespace_id.unwrap_or_else(|| ROOT_NAMESPACE.to_owned()),
            rest: record,
        };

        if !is_uuid(&entry.uuid) || !entry.path.ends_with('/') {
            return Err(Error::item(format!(
                "its entry {} has an unknown format",
                shown(&entry.path)
            )));
        }
        Ok(entry)
    }

    /// Converts the entry of a mount.
    pub(super) fn into_mount(self, class: MountClass) -> Result<ConvertedMount> {
        let mut rest = self.rest;
        let mut config = rest.take_record("config")?;
        let plugin_name: String = config.take("plugin_name")?;
        // Old releases store a plugin's mount as `plugin`, and KV as `generic`. The built-in mounts
        // of a namespace have the prefix `ns_`.
        let kind = match self.kind.as_str() {
            "plugin" => plugin_name.as_str(),
            "generic" => "kv",
            "ns_cubbyhole" | "ns_identity" | "ns_system" | "ns_token" => {
                self.kind.trim_start_matches("ns_")
            }
            kind => kind,
        };

        let version: String = rest.take("plugin_version")?;
        let version = if version.contains("+builtin") { String::new() } else { version };
        let checksum: String = rest.take("running_sha256")?;
        let is_external = !checksum.is_empty() || !version.is_empty();

        let record = MountRecord {
            path: self.path,
            kind: kind.to_owned(),
            uuid: self.uuid,
            accessor: rest.take("accessor")?,
            description: self.description,
            config: MountConfig { plugin_version: version, ..mount_config(class, &mut config)? },
            options: self.options,
            local: self.local,
            seal_wrap: rest.take("seal_wrap")?,
            external_entropy_access: rest.take("external_entropy_access")?,
            former_paths: Vec::new(),
            moved_micros: None,
            is_external,
            is_held: false,
            plugin_uuid: rest.take("backend_aware_uuid")?,
        };
        Ok(ConvertedMount { record, obstacle: check_rest(rest, config).err() })
    }
}

/// Fails if the fields that a [`MountRecord`] lacks say that the mount cannot move.
fn check_rest(mut entry: Record, config: Record) -> Result {
    if entry.take("tainted")? {
        return Err(Error::item(
            "the server was disabling or moving this mount when it stopped; finish that in the source",
        ));
    }
    entry.ignore(&["running_plugin_version"]);
    entry.finish()?;
    config.finish().map(drop)
}

fn mount_config(class: MountClass, config: &mut Record) -> Result<MountConfig> {
    // The numbers are those of Vault's `TokenType`.
    let token_type = match config.take::<u8>("token_type")? {
        0 | 3 => IssuedTokens::DefaultService,
        1 => IssuedTokens::Service,
        2 => IssuedTokens::Batch,
        4 => IssuedTokens::DefaultBatch,
        _ => return Err(Error::item("a mount of the source has an unknown token_type")),
    };
    let user_lockout: Option<Data> = config.take("user_lockout_config")?;

    Ok(MountConfig {
        default_lease_ttl: config.take_seconds("default_lease_ttl")?,
        max_lease_ttl: config.take_seconds("max_lease_ttl")?,
        force_no_cache: config.take("force_no_cache")?,
        audit_non_hmac_request_keys: config.take("audit_non_hmac_request_keys")?,
        audit_non_hmac_response_keys: config.take("audit_non_hmac_response_keys")?,
        listing_visibility: config.take("listing_visibility")?,
        passthrough_request_headers: config.take("passthrough_request_headers")?,
        allowed_response_headers: config.take("allowed_response_headers")?,
        token_type: if class == MountClass::Auth { Some(token_type) } else { None },
        user_lockout: user_lockout.map(Record::new).map(lockout).transpose()?,
        plugin_version: String::new(),
    })
}

fn lockout(mut record: Record) -> Result<Lockout> {
    let lockout = Lockout {
        threshold: record.take("lockout_threshold")?,
        duration: record.take_seconds("lockout_duration")?,
        counter_reset: record.take_seconds("lockout_counter_reset")?,
        disable: record.take("disable_lockout")?,
    };
    record.finish().map(|_| lockout)
}
