//! The `Declaration`, through the manifest of a plugin file.

use plugin_api::{
    Declaration, Manifest, Placement, Properties, Setting, SettingType, WrapMode, manifest::Writer,
    settings::optional,
};
use plugin_host::{Loader, ProviderKind};

use crate::{
    pair::{Round, load, rounds},
    provider::DECLARATION,
    values::Values,
};

const MANIFEST: &str = r#"{"name":"a","version":"1","kinds":["storage"],"description":"A."}"#;

#[test]
fn of_a_file() {
    let declaration = |loader| load(loader, ProviderKind::Storage).provider.declaration();
    assert_eq!(declaration(Loader::Native), DECLARATION);

    // The directory of a component is the name of a grant, and no path of this machine.
    let mut in_sandbox = DECLARATION;
    in_sandbox.properties.directory_setting = None;
    assert_eq!(declaration(Loader::Wasm), in_sandbox);
}

/// A file has only one declaration. So this test runs the writer of `export!` itself.
#[test]
fn of_any_manifest() {
    for Round { mut values, .. } in rounds() {
        let declaration = declaration(&mut values);
        let written = Writer::<4096>::new(MANIFEST, Some(declaration));

        let manifest = Manifest::parse(written.bytes.get(..written.length).unwrap()).unwrap();
        assert_eq!(manifest.leak_declaration(), Some(declaration));
    }
}

fn declaration(values: &mut Values) -> Declaration {
    let mut declaration = Declaration::new("A.", values.list(setting).leak())
        .with_properties(properties(values))
        .with_wrap_mode(values.pick(&[WrapMode::Direct, WrapMode::Envelope]));
    declaration.reject_unknown_settings = values.flag();
    declaration.retry_rejected_credentials = values.maybe(Values::flag);

    if declaration.properties.placement == Placement::Clustered {
        return declaration;
    }
    declaration.with_max_concurrent_calls(values.pick(&[0, 1, 10, u32::MAX]))
}

fn properties(values: &mut Values) -> Properties {
    let placements = [Placement::Shared, Placement::Local, Placement::Clustered, Placement::Memory];
    let mut properties = Properties::new(values.pick(&placements));

    properties.directory_setting = values.maybe(|_| "path");
    properties.subdirectory = values.maybe(|it| it.pick(&["", "data"]));
    properties.spare_directory = values.maybe(|it| it.pick(&["", "spare"]));
    properties.group_commit = values.flag();
    properties.lock_by_default = values.flag();
    properties.own_key_checks = values.flag();
    properties
}

fn setting(values: &mut Values) -> Setting {
    use SettingType::{Boolean, Duration, File, Integer, Size, String};

    let mut setting = optional(values.pick(&["a", "A-b_c.0"]), values.line().leak());
    setting.default = values.maybe(|it| (&*it.line().leak()).into());
    setting.value_type =
        values.maybe(|it| it.pick(&[String, Boolean, Integer, Duration, Size, File]));

    setting.is_required = values.flag();
    setting.is_asked = values.flag();
    setting.is_secret = values.flag();
    setting.is_credential = values.flag();
    setting.is_resolved = values.flag();
    setting
}
