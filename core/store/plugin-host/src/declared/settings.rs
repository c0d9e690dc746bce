//! Checks and resolves the settings of a stanza as the declaration of its provider asks.

use plugin_api::{
    Declaration, Result, Setting, SettingType, Settings, settings::invalid, variables,
};

use crate::{ProviderKind, ha_enabled};

/// Keys that the server reads, and leaves in the stanza of a storage or an HA lock.
const SERVER_KEYS: [&str; 2] = ["advertise_addr", ha_enabled::NAME];

/// Returns the settings that the provider receives. Reads the files and variables that they name.
pub(crate) fn apply(
    declaration: Declaration,
    kind: ProviderKind,
    mut settings: Settings,
) -> Result<Settings> {
    respell(declaration, &mut settings);
    if declaration.reject_unknown_settings {
        reject_unknown(declaration, kind, &settings)?;
    }

    let given = settings.clone().into_values();
    for setting in declaration.settings {
        let Some(text) = given.get(&*setting.name) else { continue };
        match normalized_value(setting, text)? {
            Some(value) => settings.set(&setting.name, &value),
            None => drop(settings.take(&setting.name)),
        }
    }
    Ok(settings)
}

/// Gives the declared spelling to each setting that differs from it only in letter case.
fn respell(declaration: Declaration, settings: &mut Settings) {
    for (written, value) in settings.clone().into_values() {
        let mut names = declaration.settings.iter().map(|setting| &*setting.name);
        if declaration.setting(&written).is_none()
            && let Some(name) = names.find(|name| name.eq_ignore_ascii_case(&written))
        {
            settings.take(&written);
            settings.set(name, &value);
        }
    }
}

/// Fails if a setting is neither declared nor read by the server.
fn reject_unknown(declaration: Declaration, kind: ProviderKind, given: &Settings) -> Result<()> {
    // The settings of a block have names such as `block.0.key`.
    let is_in_known_block = |name: &str| {
        name.split_once('.').is_some_and(|(block, _)| declaration.setting(block).is_some())
    };
    let is_for_server = |name: &str| kind != ProviderKind::Seal && SERVER_KEYS.contains(&name);

    let mut values = given.clone().into_values();
    values.retain(|name, _| !is_in_known_block(name) && !is_for_server(name));

    // `finish` reports what is left after all declared names are taken, and suggests a similar
    // name.
    let mut unknown = Settings::new(values);
    for setting in declaration.settings {
        unknown.take(&setting.name);
    }
    unknown.finish()
}

/// Returns the value for the provider, or `None` if an empty value counts as missing.
fn normalized_value(setting: &Setting, given: &str) -> Result<Option<String>> {
    let text = if setting.is_resolved { resolve(&setting.name, given)? } else { given.to_owned() };

    let value_type = setting.value_type.unwrap_or_default();
    if text.is_empty() && value_type != SettingType::String {
        return Ok(None);
    }

    match value_type.normalize(&text) {
        Ok(value) => Ok(Some(value)),
        // The error must not quote a value that may be a secret.
        Err(problem) if setting.is_secret || setting.is_resolved => invalid(&setting.name, problem),
        Err(problem) => invalid(&setting.name, &format!("{problem}, not {text:?}")),
    }
}

/// Reads the file or variable that a value names with `file://` or `env://`.
fn resolve(name: &str, source: &str) -> Result<String> {
    let mut single = Settings::default();
    single.set(name, source);

    let text = single.take_secret(name, &variables::get)?;
    Ok(text.map(|text| text.expose().clone()).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use plugin_api::settings::optional;

    use super::*;

    const SETTINGS: &[Setting] = &[
        optional("tls", "").of_type(SettingType::Boolean),
        optional("port", "").of_type(SettingType::Integer),
        optional("timeout", "").of_type(SettingType::Duration),
        optional("cache", "").of_type(SettingType::Size),
        optional("pin", "").of_type(SettingType::Integer).secret().resolved(),
        optional("url", ""),
    ];

    fn check(name: &str, given: &str, want: Result<Option<&str>, &str>) {
        let declaration = Declaration::new("", SETTINGS).rejecting_unknown_settings();
        let settings = Settings::new([(name.to_owned(), given.to_owned())].into());

        match (apply(declaration, ProviderKind::Storage, settings), want) {
            (Ok(mut got), Ok(want)) => assert_eq!(got.take(name).as_deref(), want, "{name}"),
            (Err(error), Err(end)) => assert!(error.message.ends_with(end), "{error}"),
            (got, _) => panic!("{name} = {given}: {got:?}"),
        }
    }

    #[test]
    fn values_get_one_notation() {
        check("tls", "1", Ok(Some("true")));
        check("tls", "", Ok(None));
        check("tls", "yes", Err("must be true or false, not \"yes\""));
        check("port", "+080", Ok(Some("80")));
        check("timeout", "1m30s", Ok(Some("90000ms")));
        check("cache", "1KiB", Ok(Some("1024")));
        check("pin", "hunter2", Err("must be a whole number"));
    }

    #[test]
    fn only_declared_sources_are_resolved() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "1234\n").unwrap();
        let source = format!("file://{}", file.path().display());

        check("pin", &source, Ok(Some("1234")));
        check("url", &source, Ok(Some(&source)));
        check("pin", "env://NOT_SET", Err("the variable NOT_SET, which is not set"));
    }

    #[test]
    fn a_setting_gets_its_declared_spelling() {
        let declaration = Declaration::new("", SETTINGS).rejecting_unknown_settings();
        let settings = Settings::new([("TLS".to_owned(), "1".to_owned())].into());
        let got = apply(declaration, ProviderKind::Storage, settings).unwrap().into_values();
        assert_eq!(got, [("tls".to_owned(), "true".to_owned())].into());
    }

    #[test]
    fn unknown_settings_are_rejected() {
        check("timeuot", "1s", Err("remove it, or write \"timeout\""));
        check("url.0.host", "a", Ok(Some("a")));
        check("ha_enabled", "true", Ok(Some("true")));
    }
}
