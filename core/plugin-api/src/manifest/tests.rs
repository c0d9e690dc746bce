//! Tests of the manifest parser.

use super::Manifest;

fn check(section: &str, want: Result<&str, &str>) {
    match (Manifest::parse(section.as_bytes()), want) {
        (Ok(manifest), Ok(name)) => assert_eq!(manifest.name, name),
        (Err(error), Err(words)) => {
            assert!(error.to_string().contains(words), "{section}: {error}");
        }
        (got, _) => panic!("{section}: {got:?}"),
    }
}

#[test]
fn sections() {
    check(r#"{"name":"a","version":"1","kinds":["storage"]}"#, Ok("a"));
    check("{\"name\":\"a\",\"version\":\"1\",\"kinds\":[]}\0\0\0", Ok("a"));
    check(r#"{"name":"a","version":"1","kinds":[],"of tomorrow":{"x":1}}"#, Ok("a"));
    check("", Err("EOF"));
    check("\0\0", Err("EOF"));
    check(r#"{"name":"a","kinds":[]}"#, Err("`version`"));
    check(r#"{"name":"a","version":1,"kinds":[]}"#, Err("expected a string"));
    check(&" ".repeat(70_000), Err("the limit is 65536"));
}

#[test]
fn fields_of_an_old_plugin_declare_nothing() {
    let text = r#"{"name":"a","version":"1","kinds":[],"declaration":1,"wrap_mode":"envelope",
        "settings":[{"name":"x","required":true}],"properties":{"placement":"clustered"}}"#;
    assert_eq!(Manifest::parse(text.as_bytes()).unwrap().leak_declaration(), None);
}

#[test]
fn declarations() {
    for (declaration, want) in [
        ("{}", Ok("a")),
        (r#"{"later":1,"settings":[{"name":"x","later":1}],"properties":{"later":1}}"#, Ok("a")),
        (r#"{"properties":{"placement":"clustered"}}"#, Ok("a")),
        (r#"{"properties":{"placement":"here"}}"#, Err("`shared`, `local`")),
        (r#"{"properties":{"subdirectory":".."}}"#, Err("no valid name")),
        (r#"{"properties":{"spare_directory":"/etc"}}"#, Err("no valid name")),
        (r#"{"wrap_mode":"anonymous"}"#, Ok("a")),
        (r#"{"wrap_mode":"whole"}"#, Err("`direct`, `envelope`, `anonymous`")),
        (r#"{"max_concurrent_calls":0}"#, Err("nonzero")),
        (r#"{"settings":[{"name":"a","type":"later"},{"name":"b","type":[1]}]}"#, Ok("a")),
        (r#"{"settings":[{"name":"a","resolve":true,"default":"file:///a"}]}"#, Err("remove it")),
        (r#"{"settings":[{"secret":true}]}"#, Err("`name`")),
        (r#"{"settings":[{"name":"a = 1"}]}"#, Err("no valid name")),
        (r#"{"settings":[{"name":"a","help":"\u001b"}]}"#, Err("control character")),
    ] {
        let start = r#""name":"a","version":"1","kinds":[]"#;
        check(&format!(r#"{{{start},"strongroom:declaration":{declaration}}}"#), want);
    }
}
