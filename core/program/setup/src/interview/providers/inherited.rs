//! Gives a node that joins the providers of its cluster, each in the form that the active node has.

use server::{
    PluginCopy, ProviderInfo, ProviderKind, key_grant_settings,
    peer::{ClusterPlugins, Grant, Plugin, Provider},
};
use terminal::{Failure, Outcome};

use super::{LOCK_SLOT, LockRole, SEAL_SLOT, STORAGE_SLOT, Slot};
use crate::{
    configuration,
    interview::Interview,
    plan::{KeyGrant, Selection},
    questions::{HA_STORAGE, HA_STORAGE_SETTING},
    static_key,
    wording::sentence,
};

/// A provider of this machine, with the settings that it inherits.
struct Inheritance {
    provider: ProviderInfo,
    shared: Provider,
    key_grant: Option<KeyGrant>,
}

impl Interview<'_> {
    /// Returns the cluster's storage backend, with the settings for this node.
    pub(in crate::interview) fn inherited_storage(
        &self,
        shared: &Provider,
        plugins: &ClusterPlugins,
        has_other_lock: bool,
        node_id: &str,
    ) -> Outcome<Selection> {
        // The stored settings lack `ha_enabled` if an operator has added it to the configuration.
        let lock = if has_other_lock { LockRole::Elsewhere } else { LockRole::OwnOrBuilt };
        self.inherited(Slot { node_id, lock, ..STORAGE_SLOT }, shared, plugins.storage.as_ref())
    }

    pub(in crate::interview) fn inherited_lock(
        &self,
        shared: Option<&Provider>,
        plugins: &ClusterPlugins,
        node_id: &str,
    ) -> Outcome<Option<Selection>> {
        let Some(shared) = shared else {
            let problem = "the cluster has no separate HA lock; remove this answer";
            return self.answers.forbid(&[HA_STORAGE, HA_STORAGE_SETTING], problem).map(|()| None);
        };
        self.inherited(Slot { node_id, ..LOCK_SLOT }, shared, plugins.ha_storage.as_ref()).map(Some)
    }

    pub(in crate::interview) fn inherited_seal(
        &self,
        shared: &Provider,
        plugins: &ClusterPlugins,
        proven: Option<&Selection>,
    ) -> Outcome<Selection> {
        let shared = static_key::for_joining_node(self.wizard, shared);
        self.inherited(Slot { proven, ..SEAL_SLOT }, &shared, plugins.seal.as_ref())
    }

    /// Finds this machine's form of a provider of the cluster, and completes its settings. `plugin`
    /// is the file from which the active node loads the provider, if it uses one.
    fn inherited(
        &self,
        slot: Slot<'_>,
        shared: &Provider,
        plugin: Option<&Plugin>,
    ) -> Outcome<Selection> {
        // With `-join-address`, `-seal` only names the seal that proves the key.
        let is_proof = slot.proven.is_some();
        if !is_proof && self.answers.text(slot.question).is_some_and(|given| given != shared.kind) {
            let problem = format!("the cluster uses {:?}; remove this answer", shared.kind);
            return Err(self.answers.refuse(slot.question, problem));
        }

        let Inheritance { provider, mut shared, key_grant } = match plugin {
            Some(plugin) => self.with_plugin(slot.kind, shared, plugin)?,
            None => self.without_plugin(slot.kind, shared)?,
        };

        // The proven settings work on this machine, whose identity may differ from the other nodes'.
        if let Some(proven) = slot.proven.filter(|proven| proven.kind == shared.kind) {
            shared.settings.clone_from(&proven.settings);
            shared.secret_names.clear();
        }

        // If the bundled seal has proved the key, its settings for the key must not reach the
        // plugin's stanza.
        let is_bundled_proof = slot.proven.is_some_and(|proven| proven.plugin_stanza.is_none());
        let proof_names = match plugin {
            Some(plugin) if is_bundled_proof && key_grant.is_none() => {
                key_setting_names(&plugin.grants)
            }
            _ => Vec::new(),
        };

        let slot = Slot {
            inherited: Some(&shared),
            key_grant: key_grant.as_ref(),
            proof_names: &proof_names,
            ..slot
        };
        self.until_accepted(slot.question, || self.configure(slot, &provider))
    }

    /// Selects the bundled provider. Only a binary that lacks it uses a plugin of the same name.
    fn without_plugin(&self, kind: ProviderKind, shared: &Provider) -> Outcome<Inheritance> {
        let name = &shared.kind;
        let provider = self.of_kind(kind).find(|it| it.name == *name).ok_or_else(|| {
            Failure::Local(format!(
                "The cluster uses the {kind} {name:?}, which this machine lacks; give the folder of \
                 its plugin with -plugin-directory, or use the binary of the other nodes."
            ))
        })?;

        if provider.plugin_stanza.is_some() {
            self.dialog.step(&format!(
                "This binary lacks the {kind} {name:?}, so this node loads it from a plugin file."
            ));
        }
        Ok(Inheritance { provider: provider.clone(), shared: shared.clone(), key_grant: None })
    }

    /// Selects this machine's copy of the cluster's plugin, with the operator's grants or else the
    /// cluster's.
    fn with_plugin(
        &self,
        kind: ProviderKind,
        shared: &Provider,
        plugin: &Plugin,
    ) -> Outcome<Inheritance> {
        let PluginCopy { provider, grants_file, has_own_grants, other_build } =
            self.copy_of(kind, &shared.kind, plugin)?;
        if let Some(path) = other_build {
            self.dialog.warn(&format!(
                "This node loads the {kind} {:?} from {}, which is another build than the active \
                 node's file with the SHA-256 digest {}.",
                shared.kind,
                path.display(),
                plugin.sha256.escape_debug()
            ));
        }

        let mut inheritance = Inheritance { provider, shared: shared.clone(), key_grant: None };
        if kind == ProviderKind::Seal {
            inheritance.forget_stored_key(&plugin.grants);
        }
        if has_own_grants {
            return Ok(inheritance);
        }

        let subject = format!("The cluster's plugin for the {kind} {:?}", shared.kind);
        let grants_file = grants_file.display();
        if plugin.kind == Plugin::PROGRAM {
            return Err(Failure::Local(format!(
                "{subject} is a program; copy its plugin stanza's lines, except path and sha256, \
                 from another node into {grants_file}. The file may be empty."
            )));
        }

        let mut grants = plugin.grants.clone();
        if kind == ProviderKind::Seal {
            inheritance.take_only_key(&mut grants);
        }

        // Directories and variables belong to one machine, and may contain its secrets.
        let is_local = |grant: &Grant| matches!(grant.kind.as_str(), "dir" | "env");
        if grants.iter().any(|grant| is_local(grant) || !grant.secret_names.is_empty()) {
            return Err(Failure::Local(format!(
                "{subject} has grants with a directory, a variable or a secret, which only you can \
                 give; write these blocks into {grants_file}, with the values for this \
                 machine:\n{}",
                blocks(&plugin.grants, plugin).trim_end()
            )));
        }

        for grant in &mut grants {
            let resolved = self.resolve_paths(&[], &mut grant.settings);
            resolved.map_err(|problem| Failure::Local(sentence(&problem)))?;
        }

        if let Some(stanza) = &mut inheritance.provider.plugin_stanza {
            *stanza = configuration::with_blocks(stanza, &blocks(&grants, plugin));
        }
        Ok(inheritance)
    }

    /// Returns this machine's copy of a plugin, or an error that says how to provide one.
    fn copy_of(&self, kind: ProviderKind, name: &str, plugin: &Plugin) -> Outcome<PluginCopy> {
        let folder = self.plugin_directory.as_deref();
        if let Some(copy) = folder.and_then(|folder| PluginCopy::find(folder, kind, name, plugin)) {
            return Ok(copy);
        }

        let remedy = match folder {
            Some(folder) => {
                format!("{} has no file with this digest; copy the file there", folder.display())
            }
            None => "Copy the file to this machine, and give its directory with -plugin-directory"
                .to_owned(),
        };
        Err(Failure::Local(format!(
            "The cluster loads the {kind} {name:?} from the plugin file {:?}, whose SHA-256 digest \
             is {}. {remedy}.",
            plugin.path,
            plugin.sha256.escape_debug()
        )))
    }
}

impl Inheritance {
    /// Drops the cluster's stored settings that a key grant replaces. They date from the time when
    /// the cluster used the bundled seal.
    fn forget_stored_key(&mut self, grants: &[Grant]) {
        let replaced = key_setting_names(grants);
        self.shared.settings.retain(|name, _| !replaced.contains(name));
        self.shared.secret_names.retain(|name| !replaced.contains(name));
    }

    /// Removes a seal's only key grant from the list, and treats its settings as those of the seal.
    /// So the operator gives its secrets like those of the bundled seal.
    fn take_only_key(&mut self, grants: &mut Vec<Grant>) {
        let is_key = |grant: &Grant| key_grant_settings(&grant.kind).is_some();
        if grants.iter().filter(|grant| is_key(grant)).count() != 1 {
            return;
        }

        let Some(grant) = grants.extract_if(.., |grant| is_key(grant)).next() else { return };
        let Grant { kind, name, settings, secret_names } = grant;
        let declared = key_grant_settings(&kind).unwrap_or_default();

        let names = declared.iter().map(|setting| setting.name.to_string());
        let setting_names = names.chain(settings.keys().cloned()).collect();
        self.key_grant = Some(KeyGrant { kind, name, setting_names });

        // The list must be `'static`. The leak is small, and the wizard is a short-lived process.
        self.provider.settings = [declared, self.provider.settings].concat().leak();
        self.shared.settings.extend(settings);
        self.shared.secret_names.extend(secret_names);
    }
}

/// Returns the names of the settings that the key grants among these grants declare.
fn key_setting_names(grants: &[Grant]) -> Vec<String> {
    let declared = grants.iter().filter_map(|grant| key_grant_settings(&grant.kind)).flatten();
    declared.map(|setting| setting.name.to_string()).collect()
}

/// Returns the blocks of some grants, and of the limits of their plugin. Secrets are left empty.
fn blocks(grants: &[Grant], plugin: &Plugin) -> String {
    let mut text = String::new();
    for Grant { kind, name, settings, secret_names } in grants {
        let mut settings = settings.clone();
        settings.extend(secret_names.iter().map(|name| (name.clone(), String::new())));
        text += &configuration::grant_block(kind, name, &settings);
    }

    if !plugin.limits.is_empty() {
        text += &configuration::inner_block("limits", &plugin.limits);
    }
    text
}
