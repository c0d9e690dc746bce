//! Tests of libpq's parameters, environment variables and files.

use std::{collections::HashMap, fs, sync::Arc, time::Duration};

use plugin_api::{ErrorKind, Result};
use tokio_postgres::config::{ChannelBinding, SslMode};

use super::Address;
use crate::environment::Environment;

fn parse(url: &str, variables: &[(&str, &str)]) -> Result<Address> {
    let variables: HashMap<String, String> =
        variables.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
    Address::parse(url, &Environment(Arc::new(move |name| variables.get(name).cloned())))
}

/// Returns `host:port:password` for each host.
fn hosts(address: &Address) -> Vec<String> {
    let text = |(index, host): (usize, &super::Host)| {
        let password = address.password(index).unwrap_or_default();
        let password = String::from_utf8_lossy(&password);
        format!("{}:{}:{password}", host.name, host.port)
    };
    address.hosts.iter().enumerate().map(text).collect()
}

#[test]
fn variables_set_what_the_url_leaves_out() {
    let variables = [
        ("PGHOST", "a,b"),
        ("PGPORT", "7"),
        ("PGUSER", "user"),
        ("PGPASSWORD", "secret"),
        ("PGDATABASE", "base"),
        ("PGSSLMODE", "require"),
        ("PGCHANNELBINDING", "require"),
        ("PGCONNECT_TIMEOUT", "9"),
        ("PGOPTIONS", "-c a=b"),
        ("PGAPPNAME", ""),
    ];
    let address = parse("postgres://", &variables).unwrap();
    let config = &address.config;
    assert_eq!(hosts(&address), ["a:7:secret", "b:7:secret"]);
    assert_eq!((config.get_user(), config.get_dbname()), (Some("user"), Some("base")));
    assert_eq!((config.get_options(), config.get_application_name()), (Some("-c a=b"), None));
    assert_eq!(config.get_channel_binding(), ChannelBinding::Require);
    assert_eq!(address.encryption.mode, SslMode::Require);
    assert_eq!(address.connect_time, Duration::from_secs(9));

    let address = parse("postgres://u:p@h/d?sslmode=disable", &variables).unwrap();
    assert_eq!(hosts(&address), ["h:7:p"]);
    assert_eq!((address.config.get_user(), address.config.get_dbname()), (Some("u"), Some("d")));
    assert_eq!(address.encryption.mode, SslMode::Disable);
    assert_eq!(
        parse("host=h", &[("PGREQUIRESSL", "1")]).unwrap().encryption.mode,
        SslMode::Require
    );
}

#[test]
fn the_service_file_and_the_password_file_are_read() {
    let home = tempfile::tempdir().unwrap();
    let services =
        "[other]\nport=1\n\n[main]\n# a comment\nhost=a,b,/run\nsslmode=require\n[x]\nport=2";
    fs::write(home.path().join(".pg_service.conf"), services).unwrap();
    let passwords =
        "#a:*:*:*:no\na:1:*:*:no\na:5432:d:u:one\\:\\\\\r\nlocalhost:*:*:u:3\nb:*:*:*:2";
    fs::write(home.path().join(".pgpass"), passwords).unwrap();
    let home = home.path().to_str().unwrap();
    let variables = [("HOME", home), ("PGSYSCONFDIR", home), ("PGSSLMODE", "disable")];

    let address = parse("service=main user=u dbname=d", &variables).unwrap();
    assert_eq!(hosts(&address), ["a:5432:one:\\", "b:5432:2", "/run:5432:3"]);
    assert_eq!(address.encryption.mode, SslMode::Require);
    assert_eq!(hosts(&parse("host=b password=p", &variables).unwrap()), ["b:5432:p"]);
    assert!(parse("service=none", &variables).err().unwrap().message.contains("[none]"));
}

#[test]
fn a_password_file_may_have_a_byte_order_mark() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let text = "\u{feff}a:*:*:*:pä \r\n";
    let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();

    for content in [text.as_bytes(), &utf16] {
        fs::write(file.path(), content).unwrap();
        let address = parse("host=a", &[("PGPASSFILE", file.path().to_str().unwrap())]).unwrap();
        assert_eq!(address.password(0).unwrap(), "pä ".as_bytes());
    }
}

#[test]
fn a_changed_password_file_counts_when_it_is_complete() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(file.path(), "*:*:*:*:old").unwrap();
    let address = parse("host=a", &[("PGPASSFILE", file.path().to_str().unwrap())]).unwrap();
    for (text, used) in
        [("", "old"), ("#\n", "old"), ("*:*:*:*:n", "old"), ("*:*:*:*:new\n", "new")]
    {
        fs::write(file.path(), text).unwrap();
        assert_eq!(address.password(0).unwrap(), used.as_bytes(), "{text}");
    }
}

#[test]
fn only_unknown_parameters_go_to_the_database() {
    let url = "postgres://h/d?target_session_attrs=primary&client_encoding=utf8&gssencmode=disable\
               &keepalives_count=2&sslsni=1&statement_cache_mode=describe&statement_timeout=5s\
               &fallback_application_name=a&load_balance_hosts=random&sslcompression=0";
    let address = parse(url, &[]).unwrap();
    assert_eq!(address.session, [("statement_timeout".to_owned(), "5s".to_owned())]);
    assert_eq!(address.config.get_keepalives_retries(), Some(2));
}

#[test]
fn a_protection_is_never_dropped_silently() {
    for (parameters, variable, words) in [
        ("gssencmode=require", ("", ""), "gssencmode"),
        ("", ("PGGSSENCMODE", "require"), "PGGSSENCMODE"),
        ("", ("PGREQUIREAUTH", "scram-sha-256"), "channel_binding=require"),
        ("sslcertmode=require", ("", ""), "sslcertmode"),
        ("host=/run", ("PGREQUIREPEER", "postgres"), "requirepeer"),
        ("", ("PGSSLMODE", "verify_full"), "verify-full"),
        ("ssl_max_protocol_version=TLSv1.1", ("", ""), "at least TLSv1.2"),
        ("sslnegotiation=direct", ("", ""), "require or stronger"),
    ] {
        let error = parse(&format!("postgres://h?{parameters}"), &[variable]).err().unwrap();
        assert!(error.kind == ErrorKind::ConfigInvalid && error.message.contains(words), "{error}");
    }
    parse("host=h require_auth=scram-sha-256 channel_binding=require", &[]).unwrap();
    let warnings = parse("host=h sslmode=prefer sslrootcert=ca.pem", &[]).unwrap().warnings;
    assert!(warnings.concat().contains("is not verified"), "{warnings:?}");
}

#[test]
fn public_authorities_without_a_check_of_the_name_cause_a_warning() {
    let warnings = |url: &str| parse(url, &[]).unwrap().warnings.concat();
    assert!(warnings("host=h sslmode=verify-ca").contains("every certificate of a public"));
    assert!(warnings("host=h sslmode=verify-ca sslrootcert=system").contains("replaces"));
    assert_eq!(warnings("host=h sslmode=verify-full"), "");
}

#[test]
fn the_loss_of_any_guarantee_of_tls_is_recognized() {
    let authority = testkit::authority::Authority::default();
    let own = format!("sslrootcert={}", authority.path("root.pem").display());
    let tls = |rest: &str| parse(&format!("host=h sslmode={rest}"), &[]).unwrap().encryption;
    let before = tls(&format!("verify-ca {own}"));
    for weaker in ["prefer", "require", "verify-ca", "verify-full"] {
        assert!(tls(weaker).is_weaker_than(&before), "{weaker}");
    }
    assert!(!tls(&format!("verify-full {own}")).is_weaker_than(&before));
}

#[test]
fn errors_contain_no_password() {
    for (url, words) in [
        ("password=hun zzz", "%XX"),
        ("postgres://u:hunzzz@h:zzz/d", "parameter port"),
        ("postgres://u:hunzzz@h/d?sslmode=zzz", "sslmode"),
    ] {
        let error = parse(url, &[]).err().unwrap().message;
        assert!(error.contains(words) && !error.contains("zzz"), "{url}: {error}");
    }
}
