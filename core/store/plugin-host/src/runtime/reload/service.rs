//! Decides how much a reload must prove about the service behind a new storage backend or HA lock.

use std::collections::BTreeMap;

use plugin_api::Declaration;

use crate::runtime::{is_denial, source::Source};

/// Settings that belong to a login, although they are not secret. This list and [`CREDENTIALS`]
/// apply only to a provider that marks no setting as a credential.
const LOGIN: [&str; 5] =
    ["client_id", "credentials_file", "tls_cert_file", "tls_key_file", "username"];
/// Endings of the names of secret settings that hold only a credential. Others may hold an address.
const CREDENTIALS: [&str; 5] = ["credentials", "key", "password", "secret", "token"];

/// What is known about the service of a new instance before it opens.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum Service {
    /// Only credentials have changed, so the service and the data are the same.
    Same,
    /// The settings may select a copy of the data, or another lock service.
    MayDiffer,
    /// Both instances come from plugin files. These need not declare which settings are
    /// credentials, so any change may be the repair of a broken login.
    OfPlugin,
}

impl Service {
    /// Compares the source of a running instance with the source of its replacement.
    pub(super) fn between(old: &Source, new: &Source) -> Self {
        if old.plugin.is_some() && new.plugin.is_some() {
            Self::OfPlugin
        } else if without_credentials(old) == without_credentials(new) {
            Self::Same
        } else {
            Self::MayDiffer
        }
    }

    /// Decides whether a reload may continue although the old instance fails with `error`.
    ///
    /// Without a working old instance, no test can tell the real data from a copy made for a
    /// migration. So only rejected credentials may change, or any setting of a plugin file.
    pub(super) fn check_repair(self, error: &plugin_api::Error) -> Result<(), String> {
        if self == Self::OfPlugin || (self == Self::Same && is_denial(error)) {
            return Ok(());
        }
        Err(format!(
            "the old instance does not work, so the two cannot be compared, and only rejected \
             credentials may change: {error}"
        ))
    }
}

/// Returns the settings that may select a service or its data.
fn without_credentials(source: &Source) -> BTreeMap<String, String> {
    let declaration = source.provider.declaration();

    let mut settings = source.settings.clone().into_values();
    settings.retain(|name, _| !is_credential(declaration, name));
    settings.into_iter().map(|(name, value)| (name, without_password(&value))).collect()
}

/// Reports whether a setting holds only a credential. Decides by the setting's name if the provider
/// marks no setting as a credential.
fn is_credential(declaration: Declaration, name: &str) -> bool {
    let declared = declaration.setting(name);
    let marks_credentials = declaration.settings.iter().any(|setting| setting.is_credential);
    if marks_credentials {
        return declared.is_some_and(|setting| setting.is_credential);
    }

    let has_ending = CREDENTIALS.iter().any(|ending| name.to_lowercase().ends_with(ending));
    let is_secret = declared.is_some_and(|setting| setting.is_secret);
    LOGIN.contains(&name) || (has_ending && is_secret)
}

/// Removes the password from a URL or a list of parameters. The user stays, because it can select
/// a schema.
fn without_password(text: &str) -> String {
    let parameters = text.split_inclusive([' ', '?', '&', ';']);
    let mut kept: String = parameters.filter(|part| !part.starts_with("password=")).collect();

    if let Some(login) = login_of_url(text)
        && let Some((user, _password)) = login.split_once(':')
    {
        kept = kept.replacen(&format!("://{login}@"), &format!("://{user}@"), 1);
    }
    kept
}

/// Returns the part `user:password` or `user` of a URL. The password may contain `@`.
fn login_of_url(text: &str) -> Option<&str> {
    let (_scheme, rest) = text.split_once("://")?;
    let authority = rest.split(['/', '?']).next()?;
    let (login, _host) = authority.rsplit_once('@')?;
    Some(login)
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_the_password_is_removed() {
        for (text, kept) in [
            ("postgres://app:p@ss@db:5432/live", "postgres://app@db:5432/live"),
            ("postgres://db:5432/live?password=x&user=a@b", "postgres://db:5432/live?user=a@b"),
            ("host=db password=x dbname=live", "host=db dbname=live"),
        ] {
            assert_eq!(super::without_password(text), kept);
        }
    }
}
