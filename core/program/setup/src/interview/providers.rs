//! The questions for the storage, the HA lock and the seal.

mod inherited;
mod tang;

use std::path::Path;

use offline::checks;
use plugin_api::WrapMode;
use server::{Placement, ProviderInfo, ProviderKind, Setting, SettingType, peer::Provider};
use terminal::{Failure, Outcome};

use super::Interview;
use crate::{
    configuration,
    dialog::Choice,
    layout,
    plan::{KeyGrant, SHAMIR, Selection, Settings, Topology},
    questions::{
        HA_STORAGE, HA_STORAGE_SETTING, NODES, PAIR, Question, SEAL, SEAL_SETTING, STORAGE,
        STORAGE_SETTING,
    },
    static_key,
    wording::sentence,
};

/// Answer to the question for the HA lock that selects the lock of the storage.
const OWN_LOCK: &str = "storage";
/// The setting that makes a provider offer its HA lock.
const HA_ENABLED: &str = "ha_enabled";

/// What a provider has to do with the HA lock.
#[derive(Clone, Copy, Eq, PartialEq)]
enum LockRole {
    /// The provider has nothing to do with the lock, as with a seal.
    None,
    /// The provider offers its own lock, if it has one.
    Own,
    /// The provider offers its own lock, or else the one that the server can build on it.
    OwnOrBuilt,
    /// The provider is the storage of a cluster whose lock is another provider.
    Elsewhere,
}

/// The stanza for which a provider is selected.
#[derive(Clone, Copy)]
struct Slot<'a> {
    kind: ProviderKind,
    /// The question for the provider.
    question: &'static Question,
    /// The question for its settings.
    settings: &'static Question,
    node_id: &'a str,
    lock: LockRole,
    /// What the cluster uses, if this node joins one. Or the defaults of a first node's static seal.
    inherited: Option<&'a Provider>,
    key_grant: Option<&'a KeyGrant>,
    /// The seal with which this node has proved the cluster's key.
    proven: Option<&'a Selection>,
    /// See [`Selection::proof_names`].
    proof_names: &'a [String],
}

const STORAGE_SLOT: Slot<'static> = Slot {
    kind: ProviderKind::Storage,
    question: STORAGE,
    settings: STORAGE_SETTING,
    node_id: "",
    lock: LockRole::None,
    inherited: None,
    key_grant: None,
    proven: None,
    proof_names: &[],
};
const LOCK_SLOT: Slot<'static> = Slot {
    kind: ProviderKind::HaLock,
    question: HA_STORAGE,
    settings: HA_STORAGE_SETTING,
    lock: LockRole::Own,
    ..STORAGE_SLOT
};
const SEAL_SLOT: Slot<'static> =
    Slot { kind: ProviderKind::Seal, question: SEAL, settings: SEAL_SETTING, ..STORAGE_SLOT };

impl Interview<'_> {
    /// Returns the storage of a new cluster, and its HA lock if that is another provider.
    pub(super) fn storages(
        &self,
        topology: Topology,
        node_id: &str,
    ) -> Outcome<(Selection, Option<Selection>)> {
        // `-storage` alone may name any backend. With `-nodes` or `-pair`, the backend must fit
        // that topology.
        let is_size_given = self.answers.has(NODES) || self.answers.has(PAIR);
        let allows_any_storage = self.answers.has(STORAGE) && !is_size_given;
        // A lock that the server builds on the backend slows down each start. So only an operator
        // who asks for several nodes gets one.
        let wants_cluster = topology != Topology::Single && (is_size_given || self.dialog.asks());

        let fits = |storage: &ProviderInfo| match topology {
            _ if allows_any_storage => true,
            Topology::Single => true,
            Topology::PairWithWitness | Topology::PairWithTakeOver => {
                storage.properties.placement == Placement::Clustered
            }
            Topology::PairWithSharedStorage => storage.properties.placement == Placement::Shared,
            Topology::ThreeOrMore => storage.properties.placement != Placement::Local,
        };
        self.until_accepted(STORAGE, || {
            let storage = self.provider(STORAGE_SLOT, &fits)?;
            let lock = self.lock_of(storage, wants_cluster)?;
            let role = match lock {
                Some(_) => LockRole::Elsewhere,
                None if wants_cluster => LockRole::OwnOrBuilt,
                None => LockRole::Own,
            };

            let slot = Slot { node_id, lock: role, ..STORAGE_SLOT };
            let Some(storage) = self.configure(slot, storage)? else { return Ok(None) };
            let Some(lock) = lock else { return Ok(Some((storage, None))) };

            let lock = self.configure(Slot { node_id, ..LOCK_SLOT }, lock)?;
            Ok(lock.map(|lock| (storage, Some(lock))))
        })
    }

    /// Reports whether the answers name a storage that all nodes share.
    pub(super) fn is_shared_storage_given(&self) -> bool {
        let given = self.answers.text(STORAGE);
        let storage = self.of_kind(ProviderKind::Storage).find(|it| Some(&*it.name) == given);
        storage.is_some_and(|it| it.properties.placement == Placement::Shared)
    }

    /// Returns the provider for `ha_storage`. Returns `None` if the cluster uses the lock of its
    /// storage backend, or needs no lock.
    fn lock_of(
        &self,
        storage: &ProviderInfo,
        wants_cluster: bool,
    ) -> Outcome<Option<&ProviderInfo>> {
        if storage.properties.placement != Placement::Shared {
            let problem =
                format!("the storage {} takes no other lock; remove this answer", storage.name);
            return self.answers.forbid(&[HA_STORAGE, HA_STORAGE_SETTING], &problem).map(|()| None);
        }

        let label = match (storage.has_lock, wants_cluster) {
            (true, _) => "The storage backend's own lock",
            (false, false) => "None: a single node",
            (false, true) if storage.properties.own_key_checks => "A lock in the storage backend",
            (false, true) => "A lock in the storage backend, if it can compare and swap a key",
        };
        let mut choices = vec![Choice { value: OWN_LOCK, label, hint: "" }];
        choices.extend(self.of_kind(ProviderKind::HaLock).map(choice));
        let name = self.select(HA_STORAGE, &choices, OWN_LOCK)?;
        if name == OWN_LOCK {
            self.answers.forbid(&[HA_STORAGE_SETTING], "needs -ha-storage; give both or none")?;
        }
        Ok(self.of_kind(ProviderKind::HaLock).find(|lock| lock.name == name))
    }

    /// Returns the seal of a new cluster.
    pub(super) fn seal(&self) -> Outcome<Selection> {
        self.until_accepted(SEAL, || {
            let provider = self.provider(SEAL_SLOT, &|_| true)?;
            static_key::for_first_node(self.wizard, &provider.name, |inherited| {
                self.configure(Slot { inherited, ..SEAL_SLOT }, provider)
            })
        })
    }

    /// Returns the seal whose key this node proves to the cluster.
    pub(super) fn seal_with_key(&self) -> Outcome<Selection> {
        if self.answers.text(SEAL).map_or(!self.dialog.asks(), |name| name == SHAMIR) {
            let problem = "-join-address needs the KMS seal of the cluster; give it, or use \
                           -join=JOIN_TOKEN";
            return Err(self.answers.refuse(SEAL, problem));
        }

        let is_anonymous = |seal: &ProviderInfo| seal.wrap_mode == WrapMode::Anonymous;
        let mut anonymous = self.of_kind(ProviderKind::Seal).filter(|it| is_anonymous(it));
        if anonymous.any(|seal| self.answers.text(SEAL) == Some(&seal.name)) {
            let problem = "this seal authenticates nobody, so it cannot admit a node; replace \
                           -join-address with -join=JOIN_TOKEN";
            return Err(self.answers.refuse(SEAL, problem));
        }

        let has_key = |seal: &ProviderInfo| seal.name != SHAMIR && !is_anonymous(seal);
        self.until_accepted(SEAL, || self.configure(SEAL_SLOT, self.provider(SEAL_SLOT, &has_key)?))
    }

    /// Repeats questions until their answers pass the check. `attempt` returns `None` after it has
    /// shown a problem that other typed answers can solve.
    ///
    /// If an attempt has asked no question, a repetition would fail in the same way, so the call
    /// fails.
    pub(super) fn until_accepted<T>(
        &self,
        question: &Question,
        attempt: impl Fn() -> Outcome<Option<T>>,
    ) -> Outcome<T> {
        loop {
            let asked_before = self.dialog.questions_asked();
            if let Some(value) = attempt()? {
                return Ok(value);
            }
            if self.dialog.questions_asked() == asked_before {
                return Err(self.answers.refuse(question, "correct the given answers"));
            }
        }
    }

    /// Passes on the problem of a check: as an error, or as a message before the questions repeat.
    pub(super) fn reject<T>(&self, question: &Question, problem: &str) -> Outcome<Option<T>> {
        if !self.dialog.asks() {
            return Err(self.answers.refuse(question, problem));
        }
        self.dialog.reject(&sentence(problem));
        Ok(None)
    }

    fn of_kind(&self, kind: ProviderKind) -> impl Iterator<Item = &ProviderInfo> {
        self.providers.iter().filter(move |provider| provider.kind == kind)
    }

    /// Selects one of the providers that fit. The first one is the default.
    fn provider(
        &self,
        slot: Slot<'_>,
        fits: &dyn Fn(&ProviderInfo) -> bool,
    ) -> Outcome<&ProviderInfo> {
        let choices: Vec<_> = self.of_kind(slot.kind).filter(|it| fits(it)).map(choice).collect();
        let default = choices.first().map(|choice| choice.value).unwrap_or_default();
        let name = self.select(slot.question, &choices, default)?;
        let found = self.of_kind(slot.kind).find(|provider| provider.name == name);
        found.ok_or_else(|| self.answers.refuse(slot.question, "this machine has no such provider"))
    }

    /// Completes the settings of a provider, and checks that it works with them. Returns `None` if
    /// the questions must be repeated; see [`Self::until_accepted`].
    fn configure(&self, slot: Slot<'_>, provider: &ProviderInfo) -> Outcome<Option<Selection>> {
        let mut selection = Selection {
            kind: provider.name.clone(),
            plugin_stanza: provider.plugin_stanza.clone(),
            key_grant: slot.key_grant.cloned(),
            proof_names: slot.proof_names.to_vec(),
            properties: provider.properties,
            is_anonymous: provider.wrap_mode == WrapMode::Anonymous,
            ..Selection::default()
        };

        let is_local = slot.kind != ProviderKind::Seal && selection.is_local();
        // The wizard sets the directory and the node ID of a local storage itself.
        let given = self.answers.map(slot.settings);
        let mut of_node = selection.directory_setting().into_iter().chain(["node_id"]);
        if let Some(name) = of_node.find(|it| is_local && given.contains_key(*it)) {
            let problem = format!("the command sets {name} itself; use -dir and -node-id instead");
            return Err(self.answers.refuse(slot.settings, problem));
        }
        if provider.name == SHAMIR {
            let problem = "the seal shamir has no settings; select another one with -seal";
            return self.answers.forbid(&[SEAL_SETTING], problem).map(|()| Some(selection));
        }

        let mut known = provider.settings.to_vec();
        known.retain(|it| !is_local || selection.directory_setting() != Some(&*it.name));
        known.retain(|it| !tang::is_thumbprint(provider, it));
        selection.settings = self.settings(slot.settings, &known, slot.inherited)?;
        if self.pin_tang_server(provider, &mut selection.settings)?.is_none() {
            return Ok(None);
        }
        if provider.settings.is_empty() && slot.inherited.is_none() && given.is_empty() {
            self.ask_free_settings(&provider.name, &mut selection.settings)?;
        }
        if let Err(problem) = self.resolve_paths(provider.settings, &mut selection.settings) {
            return self.reject(slot.settings, &problem);
        }

        let text = format!("Checking the {} {}", slot.kind, provider.name);
        let outcome = self.dialog.during(&text, |_| {
            if !is_local {
                self.enable_lock(slot.lock, provider, &mut selection.settings);
            }
            self.check(slot, provider, &selection)
        });
        // For a local storage, only a failure is shown.
        if (!is_local || outcome.is_failure())
            && let Err(problem) = self.report(outcome)
        {
            return self.reject(slot.settings, &problem);
        }

        let is_secret = |name: &&String| provider.is_secret(name);
        selection.secret_names = selection.settings.keys().filter(is_secret).cloned().collect();
        Ok(Some(selection))
    }

    /// Adds `ha_enabled` to the settings of a provider that must offer an HA lock, and can.
    fn enable_lock(&self, role: LockRole, provider: &ProviderInfo, settings: &mut Settings) {
        if settings.contains_key(HA_ENABLED) {
            return;
        }

        let mut enabled = settings.clone();
        enabled.insert(HA_ENABLED.to_owned(), "true".to_owned());
        let offers_lock = match role {
            LockRole::None | LockRole::Elsewhere => false,
            LockRole::Own => provider.has_lock,
            LockRole::OwnOrBuilt if provider.has_lock || provider.properties.own_key_checks => true,
            // Only an open storage reports whether it has checks.
            LockRole::OwnOrBuilt => checks::offers_lock(&self.wizard.providers, provider, &enabled),
        };
        if offers_lock {
            *settings = enabled;
        }
    }

    /// Checks a provider with the settings that the server of this node would give it.
    fn check(
        &self,
        slot: Slot<'_>,
        provider: &ProviderInfo,
        selection: &Selection,
    ) -> checks::Finding {
        let settings = match slot.kind {
            ProviderKind::Seal => selection.split_settings().1,
            _ => configuration::storage_settings(self.layout, selection, slot.node_id),
        };

        let plugin_stanza = configuration::plugin_stanza(selection);
        let provider = &ProviderInfo { plugin_stanza, ..provider.clone() };

        let catalog = &self.wizard.providers;
        match slot.lock {
            LockRole::Elsewhere => checks::storage_beside_lock(catalog, provider, &settings),
            _ => checks::provider(catalog, provider, &settings),
        }
    }

    /// Returns the inherited settings, the given ones, and those that the user types.
    pub(super) fn settings(
        &self,
        question: &Question,
        known: &[Setting],
        inherited: Option<&Provider>,
    ) -> Outcome<Settings> {
        let mut settings = inherited.map(|shared| shared.settings.clone()).unwrap_or_default();
        settings.extend(self.answers.map(question));

        // A node that joins lacks only the cluster's secrets. Any other node asks for its settings.
        if let Some(shared) = inherited.filter(|shared| !has_only_type(shared)) {
            for name in &shared.secret_names {
                if !settings.contains_key(name) {
                    settings.insert(name.clone(), self.missing_secret(question, known, name)?);
                }
            }
        } else if self.dialog.asks() {
            // Whoever gives settings as flags is asked only for those that must not be missing.
            let is_asked = |it: &&Setting| match self.answers.has(question) {
                true => it.is_required,
                false => it.is_asked || it.is_required,
            };
            for setting in known.iter().filter(is_asked) {
                if !settings.contains_key(&*setting.name) {
                    let value = self.ask_setting(setting)?;
                    settings.extend(value.map(|value| (setting.name.to_string(), value)));
                }
            }
        }
        Ok(settings)
    }

    fn ask_setting(&self, setting: &Setting) -> Outcome<Option<String>> {
        let is_optional = !setting.is_required && setting.default.is_none();
        let question = format!("{}{}", setting.name, if is_optional { " (optional)" } else { "" });
        let default = setting.default.as_deref().unwrap_or_default();
        let value = match setting.is_secret {
            true => self.dialog.secret(&question, &setting.help)?,
            false => self.dialog.text(&question, &setting.help, default)?,
        };
        Ok(Some(value).filter(|value| !value.is_empty()))
    }

    /// Asks for a secret setting, which the cluster never hands out.
    fn missing_secret(
        &self,
        question: &Question,
        known: &[Setting],
        name: &str,
    ) -> Outcome<String> {
        if !self.dialog.asks() {
            let name = name.escape_debug();
            let flag = question.flag;
            return Err(Failure::Local(format!(
                "The cluster does not hand out its secret setting {name}; give it with \
                 -{flag}={name}=VALUE."
            )));
        }
        let help = known.iter().find(|it| it.name == name).map_or("", |it| &*it.help);
        let help = format!("The cluster does not share this secret. {help}");
        self.dialog.secret(name, help.trim_end())
    }

    /// Asks for the settings of a plugin that does not declare them.
    fn ask_free_settings(&self, plugin: &str, settings: &mut Settings) -> Outcome {
        while self.dialog.asks() {
            let question = format!("Setting name for {plugin}");
            let name = self.dialog.text(&question, "Leave empty to finish.", "")?;
            if name.is_empty() {
                break;
            }
            let value = self.dialog.secret(&name, "The value is hidden, as it may be a secret.")?;
            settings.insert(name, value);
        }
        Ok(())
    }

    /// Makes the paths in settings absolute, and checks that the server can read their files.
    pub(super) fn resolve_paths(
        &self,
        known: &[Setting],
        settings: &mut Settings,
    ) -> Result<(), String> {
        for (name, value) in settings {
            let is_file = names_file(known, name);
            *value = with_absolute_path(name, value, is_file)?;

            let path = value.strip_prefix("file://").or(is_file.then_some(value.as_str()));
            if let Some(path) = path {
                self.layout.check_readable(Path::new(path))?;
            }
        }
        Ok(())
    }
}

/// Returns the value of a setting. If it names a file, the path becomes absolute.
pub(crate) fn with_absolute_path(name: &str, value: &str, is_file: bool) -> Result<String, String> {
    let absolute = |path| layout::absolute(path).map_err(|problem| format!("{name}: {problem}"));
    Ok(match value.strip_prefix("file://") {
        Some(path) => format!("file://{}", absolute(path)?.display()),
        None if is_file && !value.starts_with("env://") => absolute(value)?.display().to_string(),
        None => value.to_owned(),
    })
}

/// Reports whether a setting is the path of a file. Its name decides only if it has no declared type.
fn names_file(known: &[Setting], name: &str) -> bool {
    match known.iter().find(|it| it.name == name).and_then(|it| it.value_type) {
        Some(declared) => declared == SettingType::File,
        None => name.ends_with("_file") || name.ends_with("_filename") || name == "cert_path",
    }
}

/// Reports whether a cluster has told only the type of a provider, as it does without stored settings.
fn has_only_type(shared: &Provider) -> bool {
    shared.settings.is_empty() && shared.secret_names.is_empty()
}

fn choice(provider: &ProviderInfo) -> Choice<'_> {
    let hint = provider.description.trim_end_matches('.');
    Choice { value: &provider.name, label: &provider.name, hint }
}
