//! Selects the values of settings that the conformance suite searches for in errors and log lines.

use std::collections::BTreeMap;

use plugin_api::{Declaration, Settings, variables};

use crate::service::ServiceAddress;

/// Minimum length of a secret. Shorter ones occur in messages by chance.
const BYTES_MIN: usize = 8;
/// Parts of the names of secret settings.
const SECRET_WORDS: [&str; 7] =
    ["key", "secret", "password", "passwd", "passphrase", "token", "credential"];
/// Endings of settings that name a key or a place, which errors and key IDs must show.
const PUBLIC_ENDINGS: [&str; 10] = [
    "_id",
    "_name",
    "_label",
    "_prefix",
    "file",
    "path",
    "sslkey",
    "keyspace",
    "key_ring",
    "crypto_key",
];

/// Returns the values of the secret settings, and the passwords within any setting. Each pair has a
/// description for reports, and then the secret.
pub(crate) fn of(
    settings: &BTreeMap<String, String>,
    declaration: Declaration,
    password_setting: Option<&str>,
) -> Vec<(String, String)> {
    let mut secrets = Vec::new();
    for (name, value) in settings {
        let value = &resolved(declaration, name, value).unwrap_or_else(|| value.clone());
        let is_secret =
            declaration.setting(name).map_or_else(|| sounds_secret(name), |it| it.is_secret);
        if is_secret || password_setting == Some(name.as_str()) {
            secrets.push((format!("the value of the setting {name:?}"), value.clone()));
        }

        // A password may equal a public setting, such as the name of the test database.
        for password in passwords_in(value).filter(|it| settings.values().all(|other| other != it))
        {
            secrets.push((format!("the password in the setting {name:?}"), password.to_owned()));
        }
    }

    secrets.retain(|(_, secret)| secret.len() >= BYTES_MIN);
    secrets
}

/// Returns the text that the provider receives, if the server resolves a reference such as
/// `env://NAME` in this setting.
fn resolved(declaration: Declaration, name: &str, value: &str) -> Option<String> {
    declaration.setting(name).filter(|setting| setting.is_resolved)?;

    let mut single = Settings::default();
    single.set(name, value);
    let text = single.take_secret(name, &variables::get).ok()??;
    Some(text.expose().clone())
}

/// Reports whether the name of a setting suggests a secret value.
pub(crate) fn sounds_secret(name: &str) -> bool {
    let name = name.to_lowercase();
    let has_word = SECRET_WORDS.iter().any(|word| name.contains(word))
        || name.split('_').any(|word| matches!(word, "pin" | "pass" | "pwd"));
    has_word && !PUBLIC_ENDINGS.iter().any(|ending| name.ends_with(ending))
}

/// Returns the passwords in a URL or a connection string.
fn passwords_in(value: &str) -> impl Iterator<Item = &str> {
    let parameters = value.split(['?', '&', ';', ' ']).filter_map(|it| it.split_once('='));
    let named = parameters.filter(|(name, _)| sounds_secret(name)).map(|(_, password)| password);
    // A parameter such as `tls_key` can name a file.
    let passwords =
        named.filter(|it| !it.starts_with('/')).chain(ServiceAddress::parse(value).password());

    // The password of a test service is often also its user name, which an error may show.
    passwords.filter(move |password| value.matches(password).count() == 1)
}

#[cfg(test)]
mod tests {
    use plugin_api::{
        Declaration,
        settings::{Setting, optional},
    };

    #[test]
    fn secrets_are_declared_or_recognized() {
        const SETTINGS: &[Setting] =
            &[optional("login", "").secret().resolved(), optional("key", "")];
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "hunter2!\n").unwrap();
        let source = format!("file://{}", file.path().display());

        for (name, value, is_found) in [
            ("login", "hunter2!", true),
            ("login", source.as_str(), true),
            ("key", "hunter2!", false),
            ("flagged", "hunter2!", true),
            ("api_token", "hunter2!", true),
            ("api_token", "short", false),
            ("user_pin", "hunter2!", true),
            ("mapping", "hunter2!", false),
            ("key_name", "hunter2!", false),
            ("uri", "mongodb://root:hunter2!@db/x", true),
            ("uri", "https://db/x?a=b&token=hunter2!", true),
            ("dsn", "host=db password=hunter2! sslkey=client.key tls_key=/etc/db.key", true),
            ("uri", "pg://postgres:postgres@db", false),
        ] {
            let settings = [(name.to_owned(), value.to_owned())].into();
            let found = super::of(&settings, Declaration::new("", SETTINGS), Some("flagged"));
            assert!(found.iter().all(|(shown, _)| shown.contains(name)));
            let found = Vec::from_iter(found.into_iter().map(|(_, secret)| secret));
            assert_eq!(found, Vec::from_iter(is_found.then_some("hunter2!")), "{name} {value}");
        }
    }
}
