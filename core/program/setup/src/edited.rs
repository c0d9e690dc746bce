//! Adapts the plan of a finished node to what its operator has changed in the configuration.

use config::{Config, Stanza};
use server::{Properties, providers::properties_before_loading};

use super::{
    Wizard, configuration,
    interview::addresses,
    plan::{NodeAddresses, Plan, SHAMIR, Selection},
    questions::ADDRESS,
};

/// Updates the plan with the storage, the HA lock and the way to unseal in the configuration, which
/// a migration may have changed.
///
/// A new `-address` is taken over only if the configuration has it too, and if the node
/// `can_enroll`. Only a new enrollment changes the node's certificate.
pub(super) fn follow(wizard: &Wizard, plan: &mut Plan, can_enroll: bool) {
    let path = configuration::node_file(&wizard.layout, plan).config;
    // The start of the server reports a configuration that does not load.
    let Ok(loaded) =
        Config::load_for(&[path], &|_| None, address_template::expand, &wizard.providers)
    else {
        return;
    };
    let config = loaded.config;

    let properties = properties_before_loading(&wizard.providers, &config);
    follow_stanza(&mut plan.storage, &config.storage, properties);

    let recorded_lock = plan.ha_storage.take();
    if let Some(stanza) = &config.ha_storage {
        let lock = plan.ha_storage.insert(recorded_lock.unwrap_or_default());
        follow_stanza(lock, stanza, wizard.providers.properties(&stanza.label));
    }

    if let Some(seal) = &mut plan.seal {
        let enabled = config.seals.iter().filter(|it| !it.disabled);
        let mut kinds = enabled.map(|it| it.stanza.label.as_str());
        replace_kind(seal, kinds.find(|kind| *kind != SHAMIR).unwrap_or(SHAMIR));
    }

    plan.unseal_from_peers = config.unseal_from_peers;

    let given = wizard.answers.text(ADDRESS).filter(|_| can_enroll);
    if let Some(node) = given.and_then(|text| new_addresses(&plan.node, text, &config)) {
        plan.node = node;
    }

    let known = plan.url();
    if let Some(url) = config.api_addr.filter(|url| url.trim_end_matches('/') != known) {
        wizard.dialog.warn(&format!(
            "The configuration has the api_addr {url}, but this command looks for the node at \
             {known}. If the node has moved, give -address, and -join with a join token from \
             \"operator peer create -node-id={}\".",
            plan.node.id
        ));
    }
}

/// Returns the properties of a recorded storage backend, whose node may have no configuration yet.
pub(super) fn recorded_properties(wizard: &Wizard, storage: &Selection) -> Properties {
    let loaded = storage.plugin_stanza.as_ref().and_then(|plugin| {
        let text = format!("storage {:?} {{}}\n{plugin}", storage.kind);
        Config::from_texts("the record", &[&text], &|_| None).ok()
    });

    match loaded {
        Some(loaded) => properties_before_loading(&wizard.providers, &loaded.config),
        None => wizard.providers.properties(&storage.kind),
    }
}

/// Takes over the type and the directory of a `storage` or `ha_storage` stanza.
fn follow_stanza(selection: &mut Selection, stanza: &Stanza, properties: Properties) {
    replace_kind(selection, &stanza.label);
    selection.properties = properties;

    if let Some(name) = selection.directory_setting()
        && let Some(path) = stanza.settings.get(name)
    {
        selection.settings.insert(name.to_owned(), path.clone());
    }
}

/// Resets a selection if the configuration has another type of provider, because the recorded
/// settings belong to the old type.
fn replace_kind(selection: &mut Selection, kind: &str) {
    if selection.kind != kind {
        *selection = Selection { kind: kind.to_owned(), ..Selection::default() };
    }
}

/// Returns the addresses in the configuration, if its `api_addr` is the `given` one and is new.
fn new_addresses(node: &NodeAddresses, given: &str, config: &Config) -> Option<NodeAddresses> {
    let api = addresses::parse(given, node.api.port).ok()?;
    let configured = addresses::parse(config.api_addr.as_deref()?, node.api.port).ok()?;
    let cluster = addresses::parse(config.cluster_addr.as_deref()?, node.cluster.port).ok()?;
    let is_new = api.advertised == configured.advertised && api.advertised != node.api.advertised;
    is_new.then(|| NodeAddresses { id: node.id.clone(), api, cluster })
}
