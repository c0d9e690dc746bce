//! The setting `ha_enabled` for plugins that do not know it.
//!
//! Operators write `ha_enabled` to turn the HA lock of a stanza on or off, as in Vault. Some
//! plugins need the setting. Others refuse it, because they must refuse unknown settings.

use plugin_api::{ErrorKind, Opened, Provider, Result, Settings, settings::is_about};

const NAME: &str = "ha_enabled";

/// Reports whether a stanza has `ha_enabled = true`.
pub(crate) fn is_set(settings: &Settings) -> bool {
    settings.clone().take_bool(NAME) == Ok(Some(true))
}

/// Opens a plugin, and applies `ha_enabled` on its behalf if it refuses the setting.
pub(crate) async fn open(plugin: &dyn Provider, mut settings: Settings) -> Result<Opened> {
    let refused = match plugin.open(settings.clone()).await {
        Err(error) if error.kind == ErrorKind::ConfigInvalid => error,
        result => return result,
    };
    let Ok(Some(is_enabled)) = settings.take_bool(NAME) else { return Err(refused) };
    match plugin.open(settings).await {
        Ok(opened) if !is_enabled => Ok(Opened { ha_lock: None, ..opened }),
        Ok(opened) if opened.ha_lock.is_some() => Ok(opened),
        Ok(opened) => {
            if let Some(storage) = opened.storage {
                // The error about the settings is more useful than one from `close`.
                let _ = storage.close().await;
            }
            Err(refused)
        }
        Err(error) if is_about(&refused, NAME) => Err(error),
        Err(error) if error.kind == ErrorKind::ConfigInvalid => Err(refused),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests;
