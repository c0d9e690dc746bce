//! Audit device that writes to the syslog daemon of this machine, in the format of RFC 3164.

use logical::{Error, Result};

use super::socket::{SocketDevice, Transport};
use crate::DeviceRecord;

/// Default of the option `socket_path`.
const SOCKET_PATH: &str = "/dev/log";
const TAG_BYTES_MAX: usize = 48;
/// The severity "informational".
const SEVERITY: u8 = 6;

const FACILITIES: [(&str, u8); 20] = [
    ("KERN", 0),
    ("USER", 1),
    ("MAIL", 2),
    ("DAEMON", 3),
    ("AUTH", 4),
    ("SYSLOG", 5),
    ("LPR", 6),
    ("NEWS", 7),
    ("UUCP", 8),
    ("CRON", 9),
    ("AUTHPRIV", 10),
    ("FTP", 11),
    ("LOCAL0", 16),
    ("LOCAL1", 17),
    ("LOCAL2", 18),
    ("LOCAL3", 19),
    ("LOCAL4", 20),
    ("LOCAL5", 21),
    ("LOCAL6", 22),
    ("LOCAL7", 23),
];

pub(super) fn from_options(record: &DeviceRecord) -> Result<SocketDevice> {
    let option = |name, default| match record.option(name) {
        "" => default,
        value => value,
    };

    let facility = option("facility", "AUTH");
    let Some((_, code)) = FACILITIES.iter().find(|(name, _)| name.eq_ignore_ascii_case(facility))
    else {
        return Err(Error::invalid("facility must be a syslog facility, such as AUTH or LOCAL0"));
    };

    // Other characters could forge a line or the header.
    let tag = option("tag", "vault");
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./".contains(&byte);
    if tag.len() > TAG_BYTES_MAX || !tag.bytes().all(is_allowed) {
        return Err(Error::invalid(format!(
            "tag must have at most {TAG_BYTES_MAX} letters, digits and the characters - _ . /"
        )));
    }

    let mut device = SocketDevice::new(Transport::AnyUnix, option("socket_path", SOCKET_PATH));
    // The number in angle brackets is the priority of RFC 3164: facility * 8 + severity.
    // The header has no time, so the daemon adds its local time.
    device.header = format!("<{}>{tag}[{}]: ", code * 8 + SEVERITY, std::process::id());
    Ok(device)
}
