//! `sys/plugins/runtime`: status of the providers and plugins that this server uses.
//! `sys/plugins/reload` restarts the external plugins of mounts.

use sdk::{
    Code, Context, Data, Error, Flag, JsonSchema, Keys, Nothing, PathAuth, Reply, Result, Routes,
    Writes,
};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::Services;

#[derive(Deserialize, JsonSchema)]
struct Selector {
    /// Label of the stanza in the configuration.
    name: String,
    /// A kind such as "storage", "seal", "secret" or "auth", if several plugins have this name.
    #[serde(default)]
    kind: String,
}

#[derive(JsonSchema, Serialize)]
struct PluginList {
    /// Status of each provider, with `kind`, `name` and the details that its runtime reports.
    plugins: Vec<Data>,
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
struct Reload {
    /// Paths of the mounts.
    mounts: Vec<String>,
    /// Type of the mounts, instead of their paths.
    plugin: String,
}

#[derive(Deserialize, JsonSchema)]
struct PluginName {
    /// "auth", "database", "secret" or "unknown". Plugins of all kinds are restarted in any case.
    #[serde(rename = "type")]
    _kind: String,
    /// Name of the plugin.
    name: String,
}

#[derive(JsonSchema, Serialize)]
struct Reloaded {
    /// ID of the request.
    reload_id: String,
}

pub(crate) fn routes(routes: &mut Routes<Services>) {
    routes
        .at("plugins/runtime", "Returns the status of all providers and plugins of this node.")
        .reaches(&["config/state/sanitized"])
        .flags(&[Flag::OnDrSecondaries])
        .auth(PathAuth::Sudo)
        .read(read_all)
        .list(names);

    let help = "Returns the file, permissions and call statistics of a provider.";
    routes
        .at("plugins/runtime/:name", help)
        .reaches(&["config/state/sanitized"])
        .flags(&[Flag::OnDrSecondaries])
        .auth(PathAuth::Sudo)
        .read(read_one);

    let help = "Restarts the external plugins of mounts. Built-in engines need no reload.";
    routes
        .at("plugins/reload/backend", help)
        .flags(&[Flag::InNamespaces])
        .write(reload)
        .lacks(&["scope"])
        .writes(Writes::Nothing)
        .changing_dependencies();
    routes
        .at("plugins/reload/:type/:name", "Restarts an external plugin in all namespaces.")
        .auth(PathAuth::Sudo)
        .write(reload_everywhere)
        .lacks(&["scope"])
        .writes(Writes::Nothing)
        .changing_dependencies();
}

async fn reload(sys: &Services, cx: Context<'_>, input: Reload) -> Result<Reply<Reloaded>> {
    if input.mounts.is_empty() == input.plugin.is_empty() {
        return Err(Error::invalid("set either plugin or mounts"));
    }

    let table = sys.mounts()?;
    let mut mounts = table.routes().all().to_vec();
    mounts.retain(|mount| mount.record.kind == input.plugin);
    mounts.extend(input.mounts.iter().filter_map(|path| table.at(path.trim_matches('/'))));
    let mut unknown = input.mounts.clone();
    unknown.retain(|path| table.at(path.trim_matches('/')).is_none());

    let reply = Reply::new(&Reloaded { reload_id: cx.request.id.clone() })?;
    if mounts.is_empty() && !restart_database(sys, &input.plugin) {
        return Ok(reply.with_warning(
            "Nothing was reloaded: no mount in this namespace matches. External database plugins \
             are reloaded in the root namespace, and KMS plugins by a restart.",
        ));
    }

    for mount in mounts {
        if let Some(plugin) = mount.backend.as_plugin() {
            plugin.reload().await?;
        }
    }

    if unknown.is_empty() {
        return Ok(reply);
    }
    Ok(reply.with_warning(format!(
        "These paths match no mount in this namespace: {unknown:?}. The other mounts were reloaded."
    )))
}

/// Restarts a database plugin, which has no mount and serves all namespaces. Reports whether there is one.
fn restart_database(sys: &Services, name: &str) -> bool {
    let Some(programs) = sys.control.programs() else { return false };
    if !sys.namespace.is_root() {
        return false;
    }

    let declared = programs.declared().into_iter().map(|it| (it.kind, it.name));
    let is_database = declared
        .chain(programs.registrable())
        .any(|(kind, known)| kind == logical::ProgramKind::Database && known == name);
    is_database && programs.restart(name)
}

async fn reload_everywhere(
    sys: &Services,
    cx: Context<'_>,
    input: PluginName,
) -> Result<Reply<Reloaded>> {
    if sys.control.programs().is_some_and(|programs| programs.restart(&input.name)) {
        // The mounts of other namespaces follow with their next call.
        let routes = sys.mounts()?.routes();
        let mounts = routes.all().iter().filter(|mount| mount.record.kind == input.name);
        for plugin in Vec::from_iter(mounts.filter_map(|mount| mount.backend.as_plugin())) {
            plugin.ready().await?;
        }
    }
    Reply::new(&Reloaded { reload_id: cx.request.id.clone() })
}

async fn read_all(sys: &Services, _: Context<'_>, _: Nothing) -> Result<Reply<PluginList>> {
    Reply::new(&PluginList { plugins: sys.control.plugins() })
}

async fn names(sys: &Services, _: Context<'_>, _: Nothing) -> Result<Reply<Keys>> {
    let mut keys: Vec<String> = sys.control.plugins().iter().map(name).collect();
    keys.sort();
    keys.dedup();
    Reply::new(&Keys { keys })
}

async fn read_one(sys: &Services, _: Context<'_>, input: Selector) -> Result<Reply<Data>> {
    let Selector { name: wanted, kind } = input;
    let is_requested =
        |plugin: &Data| name(plugin) == wanted && (kind.is_empty() || text(plugin, "kind") == kind);
    let found = sys.control.plugins().into_iter().find(is_requested);
    let not_found = || Error::new(Code::NotFound, format!("this node has no plugin \"{wanted}\""));
    found.map(Reply::data).ok_or_else(not_found)
}

fn name(plugin: &Data) -> String {
    text(plugin, "name").to_owned()
}

fn text<'d>(plugin: &'d Data, member: &str) -> &'d str {
    plugin.get(member).and_then(Value::as_str).unwrap_or_default()
}
