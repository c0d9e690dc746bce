//! A reload of one plugin, for the tests of both loaders.

use plugin_api::Settings;
use plugin_host::{Catalog, Change, PluginSpec, Reload, Runtime};

/// Reloads a plugin and the `storage` or `ha_storage` stanza that uses it. Each refusal is an error.
pub(crate) async fn reload(
    runtime: &Runtime,
    spec: PluginSpec,
    settings: Settings,
) -> Result<Change, String> {
    let mut reload = Reload::new(runtime, Catalog::default());
    let change = match reload.load(spec.clone()).await {
        Ok(()) => reload.backend(spec.kind, &spec.name, settings).await,
        Err(error) => Err(error),
    };
    let change = change.map_err(|it| it.to_string()).inspect_err(|why| reload.note_refusal(why))?;
    reload.commit();
    match change {
        Change::Refused(why) => Err(why),
        change => Ok(change),
    }
}
