//! Tests of unknown settings and of settings without effect.

use super::{Setting, Settings, nearest, optional, required, with_default_host};

const KNOWN: [&str; 5] = ["address", "path", "etcd_api", "ha_enabled", "tls_ca_file"];

fn settings(names: &[&str]) -> Settings {
    Settings::new(names.iter().map(|name| ((*name).to_owned(), "secret".to_owned())).collect())
}

fn read(mut settings: Settings) -> Result<(), String> {
    KNOWN.iter().for_each(|name| drop(settings.take(name)));
    settings.finish().map_err(|error| error.message)
}

#[test]
fn settings_without_effect_cause_a_warning() {
    let mut settings = settings(&["a"]);
    let warnings = settings.take_without_effect(&[("a", "it is fixed"), ("b", "it is unset")]);
    assert_eq!(warnings, ["the setting \"a\" has no effect: it is fixed"]);
    settings.finish().unwrap();
}

#[test]
fn unknown_settings_are_errors_by_default() {
    let error = |name| read(settings(&[name])).unwrap_err();
    assert_eq!(error("zone"), "the setting \"zone\" is not known here; remove it");
    assert_eq!(error("pth"), "the setting \"pth\" is not known here; remove it, or write \"path\"");
}

#[test]
fn one_error_names_all_unknown_settings() {
    assert_eq!(
        read(settings(&["zone", "pth"])).unwrap_err(),
        "the setting \"pth\" is not known here; remove it, or write \"path\"; \
         the setting \"zone\" is not known here; remove it"
    );
}

#[test]
fn a_shortened_name_counts_only_if_no_name_is_nearer() {
    let long = "tls_require_and_verify_client_cert";
    assert_eq!(nearest("tls_require_client_cert", [long]), Some(long));
    assert_eq!(nearest("tls_cert", [long, "tls_certs"]), Some("tls_certs"));
    assert_eq!(nearest("cert_tls", [long]), None);
    assert_eq!(nearest("client", [long]), None);
}

#[test]
fn the_keys_of_the_server_count_as_known() {
    let read = |name| read(settings(&[name]).of_stanza(&["retry_join"]));
    read("retry_join").unwrap();
    assert!(read("retry_joins.0.a").unwrap_err().ends_with("or write \"retry_join\""));
}

#[test]
fn the_settings_of_another_program_may_be_unknown() {
    read(settings(&["zone", "tls_ca_fiel"]).tolerating_unknown(&[], drop)).unwrap();
}

#[test]
fn the_nearest_name_is_found() {
    for (name, want) in [
        ("pth", Some("path")),
        ("ptah", Some("path")),
        ("Path", Some("path")),
        ("ha-enable", Some("ha_enabled")),
        ("api", Some("etcd_api")),
        ("data_path", Some("path")),
        ("node_id", None),
        ("path", None),
        ("", None),
    ] {
        assert_eq!(nearest(name, KNOWN), want, "{name}");
    }
}

#[test]
fn a_secret_in_a_file_may_have_a_byte_order_mark() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let read = |content: &[u8]| {
        std::fs::write(&file, content).unwrap();
        let source = format!("file://{}", file.path().display());
        Settings::new([("pin".to_owned(), source)].into()).take_secret("pin", &|_| None)
    };

    let text = "\u{feff}12ä4\r\n";
    let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for content in [text.as_bytes(), &utf16] {
        assert_eq!(read(content).unwrap().unwrap().expose(), "12ä4");
    }

    let error = read(b"12\xe44").unwrap_err().message;
    assert!(error.contains("line 1 is not valid UTF-8 text; save the file as UTF-8"), "{error}");
}

#[test]
fn a_secret_may_begin_like_a_source() {
    let mut settings = Settings::new([("pin".to_owned(), "string://env://A".to_owned())].into());
    assert_eq!(settings.take_secret("pin", &|_| None).unwrap().unwrap().expose(), "env://A");
}

#[test]
fn debug_output_has_no_values() {
    assert_eq!(format!("{:?}", settings(&["pin"])), "{\"pin\"}");
}

#[test]
fn only_a_port_without_a_host_gets_the_default_host() {
    assert_eq!(with_default_host(":3306"), "127.0.0.1:3306");
    assert_eq!(with_default_host("http://:1/a"), "http://127.0.0.1:1/a");
    for address in ["", ":", "a:1", "::1", "[::1]:1", "http://:1@a", "unix:///a:1"] {
        assert_eq!(with_default_host(address), address);
    }
}

#[test]
fn empty_values_and_limits_below_1_select_the_default() {
    let with = |value: &str| Settings::new([("limit".to_owned(), value.to_owned())].into());
    for (value, want) in [("-1", None), ("0", None), ("1", Some(1))] {
        assert_eq!(with(value).take_limit("limit").unwrap(), want);
    }
    assert_eq!(with("").of_stanza(&[]).take_limit("limit").unwrap(), None);
    with("").take_limit("limit").unwrap_err();
    with("x").of_stanza(&[]).take_limit("limit").unwrap_err();
}

const DECLARED: &[Setting] =
    &[required("path", "The data directory."), optional("tls_depth", "A limit.").or("8")];

fn declared(name: &str, value: &str) -> Settings {
    let mut settings = Settings::default().of_stanza(&[]);
    settings.set(name, value);
    settings.declare(DECLARED);
    settings
}

#[test]
fn the_declaration_supplies_defaults_and_remedies() {
    for (value, want) in [("", 8), ("0", 8), ("3", 3)] {
        let limit = declared("tls_depth", value).require_with("tls_depth", Settings::take_limit);
        assert_eq!(limit.unwrap(), want);
    }
    assert_eq!(declared("tls_depth", "").require("tls_depth").unwrap(), "");

    let error = declared("path", "").require_filled("path").unwrap_err();
    assert_eq!(error.message, "the setting \"path\" is missing; set it to the data directory");
}

#[cfg(debug_assertions)]
#[test]
#[should_panic = "declares \"path\""]
fn a_declared_setting_must_be_read() {
    declared("path", "a").finish().unwrap();
}
