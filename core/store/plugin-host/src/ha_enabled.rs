//! The setting `ha_enabled` for providers that have no HA lock, or do not know the setting.
//!
//! Operators write `ha_enabled` to turn the HA lock of a stanza on or off, as in Vault. Some
//! plugins need the setting. Others refuse it, because they must refuse unknown settings.

mod undeclared;

use plugin_api::{
    Error, ErrorKind, Opened, Properties, Provider, Result, Settings, settings::is_about,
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

/// Opens a plugin, and applies `ha_enabled` on its behalf if it refuses the setting. `lockless` has
/// the properties of a plugin that implements no HA lock.
pub(crate) async fn open(
    plugin: &dyn Provider,
    lockless: Option<Properties>,
    mut settings: Settings,
) -> Result<Opened> {
    let given = settings.clone();
    let complete = |opened| match lockless {
        Some(properties) => with_lock(opened, properties, &given),
        None => opened,
    };

    let refused = match plugin.open(settings.clone()).await {
        Err(error) if error.kind == ErrorKind::ConfigInvalid => error,
        result => return result.map(complete),
    };
    let Ok(Some(is_enabled)) = settings.take_bool(NAME) else { return Err(refused) };
    match plugin.open(settings).await.map(complete) {
        Ok(opened) if !is_enabled => Ok(Opened { ha_lock: None, ..opened }),
        Ok(opened) if opened.ha_lock.is_some() => Ok(opened),
        Ok(opened) => {
            if let Some(storage) = opened.storage {
                // The error about the settings is more useful than one from `close`.
                let _ = storage.close().await;
            }
            Err(if lockless.is_some() { Error::config(NO_LOCK) } else { refused })
        }
        Err(error) if is_about(&refused, NAME) => Err(error),
        Err(error) if error.kind == ErrorKind::ConfigInvalid => Err(refused),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests;
