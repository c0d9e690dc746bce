//! The setting `ha_enabled` for providers that have no HA lock, or do not know the setting.
//!
//! Operators write `ha_enabled` to turn the HA lock of a stanza on or off, as in Vault. Some
//! plugins need the setting. Others refuse it, because they must refuse unknown settings.

mod undeclared;

use std::mem;

use plugin_api::{
    Error, ErrorKind, Existing, Opened, Properties, Provider, Result, Settings, settings::is_about,
};

pub(crate) use self::undeclared::Undeclared;

pub(crate) const NAME: &str = "ha_enabled";
const NO_LOCK: &str = "the setting \"ha_enabled\" needs a shared storage that can compare and swap a \
                       key; remove it, and add an ha_storage stanza";

/// Reports whether a stanza has `ha_enabled = true`.
pub(crate) fn is_set(settings: &Settings) -> bool {
    settings.clone().take_bool(NAME) == Ok(Some(true))
}

/// Builds an HA lock on a storage that has none, if its stanza asks for one and the storage allows it.
pub(crate) fn with_lock(mut opened: Opened, properties: Properties, settings: &Settings) -> Opened {
    if let Some(storage) = &opened.storage
        && opened.ha_lock.is_none()
        && is_set(settings)
    {
        opened.ha_lock = storage::lock_on(storage, properties);
    }
    opened
}

/// Opens a plugin, and applies `ha_enabled` on its behalf if it rejects the setting.
///
/// `lockless` is `Some` with the plugin's properties if the plugin implements no HA lock. The
/// server then builds a lock on the plugin's storage, if the stanza asks for one.
pub(crate) async fn open(
    plugin: &dyn Provider,
    lockless: Option<Properties>,
    settings: Settings,
) -> Result<Opened> {
    open_with(|settings| plugin.open(settings), lockless, settings).await
}

/// Calls a method that only examines settings, such as `inspect`. If the plugin rejects the
/// settings, calls it again without `ha_enabled`.
pub(crate) fn query<T>(
    method: impl Fn(Settings) -> Result<T>,
    mut settings: Settings,
) -> Result<T> {
    match method(settings.clone()) {
        Err(error) if error.kind == ErrorKind::ConfigInvalid && settings.take(NAME).is_some() => {
            method(settings)
        }
        answer => answer,
    }
}

/// Works like [`open`], with any method that opens a plugin.
pub(crate) async fn open_with<T: OpenOutcome, F: Future<Output = Result<T>>>(
    attempt: impl Fn(Settings) -> F,
    lockless: Option<Properties>,
    mut settings: Settings,
) -> Result<T> {
    let given = settings.clone();
    let with_server_lock = |outcome: T| add_server_lock(outcome, lockless, &given);

    // Some plugins need the setting, so the first attempt includes it.
    let first_error = match attempt(settings.clone()).await {
        Err(error) if error.kind == ErrorKind::ConfigInvalid => error,
        result => return result.map(with_server_lock),
    };

    // The second attempt leaves the setting out. If the stanza has no valid `ha_enabled`, there is
    // no second attempt.
    let Ok(Some(is_enabled)) = settings.take_bool(NAME) else { return Err(first_error) };
    let mut outcome = match attempt(settings).await {
        Ok(outcome) => with_server_lock(outcome),
        // The first error was about `ha_enabled`, so the second one names the real problem.
        Err(error) if is_about(&first_error, NAME) => return Err(error),
        // Only the first error describes the settings as the operator wrote them.
        Err(error) if error.kind == ErrorKind::ConfigInvalid => return Err(first_error),
        Err(error) => return Err(error),
    };

    // The plugin has not seen the setting, so the server applies it.
    match outcome.opened() {
        Some(opened) if !is_enabled => opened.ha_lock = None,
        // The stanza asks for an HA lock, but neither the plugin nor the server provides one.
        Some(Opened { ha_lock: None, storage, .. }) => {
            if let Some(storage) = storage {
                // The error about the settings is more useful than one from `close`.
                let _ = storage.close().await;
            }
            return Err(if lockless.is_some() { Error::config(NO_LOCK) } else { first_error });
        }
        _ => {}
    }
    Ok(outcome)
}

/// Applies [`with_lock`] to what a plugin without an HA lock has opened.
fn add_server_lock<T: OpenOutcome>(
    mut outcome: T,
    lockless: Option<Properties>,
    settings: &Settings,
) -> T {
    if let Some(opened) = outcome.opened()
        && let Some(properties) = lockless
    {
        *opened = with_lock(mem::take(opened), properties, settings);
    }
    outcome
}

/// The result of a method that opens a provider.
pub(crate) trait OpenOutcome {
    /// Returns the contracts of the instance, if one was opened.
    fn opened(&mut self) -> Option<&mut Opened>;
}

impl OpenOutcome for Opened {
    fn opened(&mut self) -> Option<&mut Opened> {
        Some(self)
    }
}

impl OpenOutcome for Existing {
    fn opened(&mut self) -> Option<&mut Opened> {
        match self {
            Self::Open(opened) => Some(opened),
            Self::NoTables(_) => None,
        }
    }
}

#[cfg(test)]
mod tests;
