//! The address of the database: the setting `connection_url`.
//!
//! The client library parses the URL. This file handles the parameters that the library does not
//! know: those of TLS, and `search_path`.

use std::time::Duration;

use percent_encoding::percent_decode_str;
use plugin_api::Result;
use tokio_postgres::config::{SslMode, TargetSessionAttrs};
use tokio_postgres_rustls::MakeRustlsConnect;

use crate::{
    error::invalid,
    tls::{self, TlsFiles, Verification},
};

/// Settings of all PostgreSQL sessions.
///
/// Reads must be serializable too: otherwise a new active node could read a value that a deposed
/// node replaces at this moment. The planner's settings enforce index scans, because a sequential
/// scan would conflict with every concurrent write. With TCP's keepalives, the server soon ends the
/// transactions of a machine that has disappeared.
const SESSION: &str = "-c default_transaction_isolation=serializable \
     -c enable_seqscan=off -c enable_bitmapscan=off -c jit=off \
     -c plan_cache_mode=force_generic_plan \
     -c tcp_keepalives_idle=5 -c tcp_keepalives_interval=5 -c tcp_keepalives_count=3";
/// Default timeout for connecting to one database host. It leaves time to try the next host.
const CONNECT_TIME: Duration = Duration::from_secs(3);
/// Idle time after which TCP sends keepalive probes on a database connection, unless the connection
/// URL sets another time.
const KEEPALIVE: Duration = Duration::from_secs(30);

/// Address of the database, and the settings of its connections.
#[derive(Clone)]
pub(crate) struct Address {
    pub(crate) config: tokio_postgres::Config,
    pub(crate) tls: MakeRustlsConnect,
}

impl Address {
    /// Parses a URL (`postgres://user:password@host/database?name=value`) or a list of parameters
    /// (`host=… user=…`). Reads the certificates that it names.
    pub(crate) fn parse(url: &str) -> Result<Self> {
        let mut url = url.to_owned();
        let sslmode = take_parameter(&mut url, "sslmode");
        let search_path = take_parameter(&mut url, "search_path");
        let files = TlsFiles {
            authorities: take_parameter(&mut url, "sslrootcert"),
            certificate: take_parameter(&mut url, "sslcert"),
            key: take_parameter(&mut url, "sslkey"),
        };
        let has_timeout = url.contains("connect_timeout=");
        let has_keepalive = url.contains("keepalives_idle=");
        let mut config: tokio_postgres::Config = url.parse().map_err(|error| malformed(&error))?;
        // The library has found a parameter that was not taken, so `mode` would replace its value.
        if config.get_ssl_mode() != SslMode::Prefer {
            return Err(invalid(
                "write the parameter sslmode of \"connection_url\" once, without spaces around \"=\"",
            ));
        }
        let (mode, verification) = match (sslmode.as_deref(), &files.authorities) {
            (Some("disable"), _) => (SslMode::Disable, Verification::Off),
            (None | Some("allow" | "prefer"), _) => (SslMode::Prefer, Verification::Off),
            (Some("require"), None) => (SslMode::Require, Verification::Off),
            // With sslrootcert, `require` means `verify-ca`, as in PostgreSQL's own clients.
            (Some("require"), Some(_)) | (Some("verify-ca"), _) => {
                (SslMode::Require, Verification::Authority)
            }
            (Some("verify-full"), _) => (SslMode::Require, Verification::Full),
            (Some(other), _) => {
                return Err(invalid(format!(
                    "the parameter sslmode of \"connection_url\" must be disable, prefer, require, \
                     verify-ca or verify-full, not \"{other}\""
                )));
            }
        };
        config.ssl_mode(mode);
        let mut options = config.get_options().unwrap_or_default().to_owned();
        if let Some(path) = search_path {
            options.push_str(&format!(" -c search_path={}", path.replace(' ', "\\ ")));
        }
        config.options(format!("{options} {SESSION}"));
        if config.get_hosts().len() > 1 {
            config.target_session_attrs(TargetSessionAttrs::ReadWrite);
        }
        if !has_timeout {
            config.connect_timeout(CONNECT_TIME);
        }
        if !has_keepalive {
            config.keepalives_idle(KEEPALIVE);
        }
        Ok(Self { config, tls: tls::connector(verification, &files)? })
    }
}

/// Removes a parameter from a URL or a list of parameters, and returns its value.
fn take_parameter(url: &mut String, name: &str) -> Option<String> {
    let is_url = url.contains("://");
    let separator = |letter: char| if is_url { letter == '&' } else { letter.is_whitespace() };
    let assignment = format!("{name}=");
    let follows_separator = |at: &usize| {
        let before = url.get(..*at).unwrap_or_default();
        before.is_empty() || before.ends_with(separator) || is_url && before.ends_with('?')
    };
    let start = url.match_indices(&assignment).map(|(at, _)| at).find(follows_separator)?;
    let rest = url.split_off(start);
    let (parameter, others) = rest.split_once(separator).unwrap_or((&rest, ""));
    url.push_str(others);
    let value = parameter.strip_prefix(&assignment).unwrap_or_default();
    Some(match is_url {
        true => percent_decode_str(value).decode_utf8_lossy().into_owned(),
        false => value.trim_matches('\'').to_owned(),
    })
}

/// Returns the error of a malformed URL. The library's message is repeated only if it names a known
/// parameter: an unknown one can be a part of a password that contains a special character.
fn malformed(error: &tokio_postgres::Error) -> plugin_api::Error {
    let cause = std::error::Error::source(error).map(ToString::to_string).unwrap_or_default();
    if cause.starts_with("invalid value for option") {
        return invalid(format!("the setting \"connection_url\" has an {cause}"));
    }
    invalid(
        "the setting \"connection_url\" is malformed or has an unknown parameter; write \
         postgres://USER:PASSWORD@HOST:5432/DATABASE, with special characters of the password as \
         %XX",
    )
}

#[cfg(test)]
mod tests {
    use tokio_postgres::config::SslMode;

    use super::{Address, take_parameter};

    #[test]
    fn parameters_are_taken() {
        for (url, value, rest) in [
            ("postgres://u:p@h/d", None, "postgres://u:p@h/d"),
            ("postgres://u:p@h/d?sslkey=a%2Fb", Some("a/b"), "postgres://u:p@h/d?"),
            ("postgres://h/d?sslkey=a&x=y", Some("a"), "postgres://h/d?x=y"),
            ("postgres://h/d?x=y&sslkey=a&z=z", Some("a"), "postgres://h/d?x=y&z=z"),
            ("postgres://h/d?nosslkey=a", None, "postgres://h/d?nosslkey=a"),
            ("host=h sslkey='a' user=u", Some("a"), "host=h user=u"),
        ] {
            let mut text = url.to_owned();
            assert_eq!(take_parameter(&mut text, "sslkey").as_deref(), value, "{url}");
            assert_eq!(text, rest, "{url}");
        }
    }

    #[test]
    fn urls_are_parsed() {
        let address = Address::parse("postgres://u:p@h/d?sslmode=require&search_path=a,b").unwrap();
        assert_eq!(address.config.get_ssl_mode(), SslMode::Require);
        let options = address.config.get_options().unwrap();
        assert!(options.starts_with(" -c search_path=a,b -c default_"), "{options}");
    }

    #[test]
    fn a_request_for_tls_is_never_ignored() {
        let address = Address::parse("host=h\nsslmode=require\nuser=u").unwrap();
        assert_eq!(address.config.get_ssl_mode(), SslMode::Require);
        let error = Address::parse("host=h sslmode = require").err().unwrap().message;
        assert!(error.contains("without spaces"), "{error}");
    }

    #[test]
    fn errors_contain_no_password() {
        for (url, words) in [
            ("postgres://u:hun@zzz?2=x", "%XX"),
            ("password=hun zzz=2", "%XX"),
            ("postgres://u:hunzzz@h:port/d", "invalid value for option `port`"),
            ("postgres://u:hunzzz@h/d?sslmode=on", "sslmode"),
        ] {
            let error = Address::parse(url).err().unwrap().message;
            assert!(error.contains(words) && !error.contains("zzz"), "{url}: {error}");
        }
    }
}
