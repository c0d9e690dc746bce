//! The `plugin` stanzas of the kinds `secret`, `auth`, `database` and `kms`.
//!
//! They declare external plugins: programs that run in a process of their own. The module `plugin`
//! reads the stanzas of all other kinds.

use std::{collections::BTreeSet, fmt, path::PathBuf, time::Duration};

use hcl::units;

use crate::{
    error::{Location, Result},
    section::Section,
};

/// The kinds of external plugins. The kind is the first label of a `plugin` stanza.
pub(crate) const KINDS: [&str; 4] = ["auth", "database", "kms", "secret"];

const MEMORY_BYTES_DEFAULT: u64 = 1 << 30;
const CALL_TIME_DEFAULT: Duration = Duration::from_secs(30);
const CALL_TIME_MAX: Duration = Duration::from_secs(3_600);
const LOG_LINES_PER_SECOND_DEFAULT: u64 = 100;

/// An external plugin, such as `plugin "secret" "ldap" { … }`.
#[derive(Clone, Eq, PartialEq)]
pub struct ProgramStanza {
    /// `secret`, `auth`, `database` or `kms`.
    pub kind: String,
    /// The type of the plugin's mounts, connections or seals.
    pub name: String,
    /// The version as it was written, or empty.
    pub version: String,
    /// Path and digest of the program. `None` if the stanza only permits registrations.
    pub file: Option<(String, String)>,
    /// Arguments of the process.
    pub args: Vec<String>,
    /// Environment variables of the process, as `NAME=VALUE`.
    pub env: Vec<String>,
    /// Whether clients may register programs of this kind and name, which get the same rights.
    pub api_registration: bool,
    /// What the process may use.
    pub rights: ProgramRights,
    /// Position of the stanza in the configuration files.
    pub location: Location,
}

/// What the process of an external plugin may use.
#[derive(Clone, Debug, Default, Eq, Hash, PartialEq)]
pub struct ProgramRights {
    /// Whether the process is not confined.
    pub is_trusted: bool,
    /// The TCP ports to which it may connect.
    pub ports: BTreeSet<u16>,
    /// Whether it may connect to all TCP ports.
    pub has_all_ports: bool,
    /// The folders that it may read, each with whether it may also write there.
    pub folders: Vec<(PathBuf, bool)>,
    /// Names of the server's environment variables that it gets.
    pub variables: Vec<String>,
    /// Maximum memory, in bytes.
    pub memory_bytes: u64,
    /// Maximum duration of a call.
    pub call_time: Duration,
    /// Maximum rate of its lines in the log.
    pub log_lines_per_second: u64,
}

/// Leaves out the arguments and variables, which may be secrets.
impl fmt::Debug for ProgramStanza {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { kind, name, file, rights, .. } = self;
        f.debug_tuple("ProgramStanza").field(kind).field(name).field(file).field(rights).finish()
    }
}

pub(crate) fn read(root: &mut Section<'_>) -> Result<Vec<ProgramStanza>> {
    let mut sections = root.sections("plugin", 2)?;
    sections.retain(|section| KINDS.contains(&section.label(0).as_str()));
    sections.iter_mut().map(program).collect()
}

fn program(section: &mut Section<'_>) -> Result<ProgramStanza> {
    if let Some(entry) = section.entry("image") {
        let remedy = "the server downloads nothing; put the program into plugin_directory, and \
                      name it in path";
        return Err(entry.error(remedy));
    }

    let api_registration = section.is_on("api_registration")?;
    let file = match (
        read_either_name(section, "path", "command")?,
        read_either_name(section, "sha256", "sha256sum")?,
    ) {
        (Some(path), Some(digest)) => Some((path, digest.to_ascii_lowercase())),
        (None, None) if api_registration => None,
        (None, _) => return Err(section.missing("path", "is missing; name the program's file")),
        (_, None) => return Err(section.missing("sha256", "is missing; sha256sum prints it")),
    };

    let stanza = ProgramStanza {
        kind: section.label(0),
        name: section.label(1),
        version: section.text("version")?.unwrap_or_default(),
        file,
        args: section.list("args")?,
        env: section.list("env")?,
        api_registration,
        rights: read_rights(section)?,
        location: section.location(),
    };
    if stanza.file.is_none() && !(stanza.args.is_empty() && stanza.env.is_empty()) {
        return Err(section.error("path", "is missing, but args and env apply only to that file"));
    }
    section.refuse_unknown().map(|()| stanza)
}

/// Reads a setting that has another name in OpenBao.
fn read_either_name(
    section: &mut Section<'_>,
    own: &'static str,
    other: &'static str,
) -> Result<Option<String>> {
    match (section.text(own)?, section.text(other)?) {
        (Some(_), Some(_)) => Err(section.error(other, format!("means {own}; remove one of them"))),
        (first, second) => Ok(first.or(second)),
    }
}

/// Reads `trust`, the `grant` blocks and the `limits` block.
fn read_rights(section: &mut Section<'_>) -> Result<ProgramRights> {
    let mut rights = ProgramRights {
        is_trusted: section.parsed("trust", full_trust)?.is_some(),
        memory_bytes: MEMORY_BYTES_DEFAULT,
        call_time: CALL_TIME_DEFAULT,
        log_lines_per_second: LOG_LINES_PER_SECOND_DEFAULT,
        ..ProgramRights::default()
    };

    for mut grant in section.sections("grant", 2)? {
        add_grant(&mut rights, &mut grant)?;
        grant.refuse_unknown()?;
    }
    if let Some(mut limits) = section.section("limits", 0)? {
        rights.memory_bytes = limits.parsed("memory", memory_size)?.unwrap_or(MEMORY_BYTES_DEFAULT);
        rights.call_time = limits.parsed("call_time", call_time)?.unwrap_or(CALL_TIME_DEFAULT);
        let lines = limits.count("log_lines_per_second")?;
        rights.log_lines_per_second = lines.unwrap_or(LOG_LINES_PER_SECOND_DEFAULT);
        limits.refuse_unknown()?;
    }
    Ok(rights)
}

fn full_trust(text: &str) -> Result<(), String> {
    match text {
        "full" => Ok(()),
        _ => Err("must be \"full\" or absent".to_owned()),
    }
}

fn memory_size(text: &str) -> Result<u64, String> {
    match units::size(text) {
        Ok(bytes) if bytes > 0 => Ok(bytes),
        _ => Err("must be a size like 512MiB".to_owned()),
    }
}

fn call_time(text: &str) -> Result<Duration, String> {
    match units::duration(text) {
        Ok(time) if !time.is_zero() && time <= CALL_TIME_MAX => Ok(time),
        _ => Err("must be a time like 30s, and at most an hour".to_owned()),
    }
}

/// Adds the right that one `grant` block gives. Of an address or an origin, only the port counts.
fn add_grant(rights: &mut ProgramRights, grant: &mut Section<'_>) -> Result<()> {
    match grant.label(0).as_str() {
        "tcp" => match grant.text("address")?.unwrap_or_default().as_str() {
            "*:*" => rights.has_all_ports = true,
            address => {
                let wrong = || grant.error("address", "must be like host:port, or *:* for all");
                rights.ports.insert(port_of_address(address).ok_or_else(wrong)?);
            }
        },
        "http" => {
            let ports: Option<Vec<u16>> =
                grant.list("origins")?.iter().map(|it| port_of_origin(it)).collect();
            let wrong = || grant.error("origins", "must be like [\"https://example.com:8443\"]");
            rights.ports.extend(ports.filter(|ports| !ports.is_empty()).ok_or_else(wrong)?);
        }
        "dir" => {
            let path = grant.path("path")?.filter(|path| path.is_absolute());
            let path = path.ok_or_else(|| grant.error("path", "must be an absolute path"))?;
            rights.folders.push((path, grant.is_on("writable")?));
        }
        "env" => rights.variables.push(grant.label(1)),
        other => return Err(grant.error(other, "is unknown; write http, tcp, dir or env")),
    }
    Ok(())
}

fn port_of_address(address: &str) -> Option<u16> {
    address.rsplit_once(':')?.1.parse().ok().filter(|port| *port != 0)
}

/// Returns the port of an origin.
fn port_of_origin(text: &str) -> Option<u16> {
    let (scheme, host) = text.trim_end_matches('/').split_once("://")?;
    let default = [("http", 80), ("https", 443)].into_iter().find(|it| it.0 == scheme)?.1;
    let has_port = host.rsplit(']').next().is_some_and(|end| end.contains(':'));
    match host.is_empty() || host.contains(['/', '@']) {
        true => None,
        false if has_port => port_of_address(host),
        false => Some(default),
    }
}
