//! Finds out what opens a snapshot, before anything is changed: the selected seal, or keys.
//!
//! Keys let the selected seal replace the lost one. The server does that by itself if the stanza has
//! the right `name`: a new one for an auto-unseal, and that of the keys' seal for a Shamir seal.

use std::{fs::File, path::Path};

use client::Client;
use config::Config;
use crypto::Secret;
use offline::snapshot_keys::SnapshotKeys;
use serde_json::Value;
use terminal::{Outcome, pairs, pasted};

use super::{
    Wizard, access, configuration, dialog, emergency,
    local_node::LocalNode,
    plan::{SHAMIR, Selection},
    questions::{RESTORE, SEAL, SEAL_SETTING, UNSEAL_KEYS_FILE},
    unseal::{self, KeySet},
    wording::sentence,
};

/// The setting with the name of a seal.
const NAME: &str = "name";

/// Keys that open a snapshot, and their seal.
pub(super) struct ProvenKeys {
    /// Name of the Shamir seal.
    pub(super) seal: String,
    is_main: bool,
    pub(super) keys: KeySet,
}

/// Reads and checks a whole snapshot, and returns the records of its seals.
pub(super) fn read(wizard: &Wizard, path: &Path) -> Outcome<SnapshotKeys> {
    let refuse = |why: String| wizard.answers.refuse(RESTORE, format!("{}: {why}", path.display()));
    let file = File::open(path).map_err(|error| refuse(pairs::cause(&error)))?;

    let mut records = SnapshotKeys::default();
    let read = wizard.dialog.during("Checking the snapshot", |_| {
        snapshot::read(&file, |key, value| {
            records.add(&key, &value);
            Ok(())
        })
    });
    read.map(|_| records).map_err(|error| refuse(error.to_string()))
}

/// Checks that the selected seal or the operator's keys open the snapshot. In the second case, names
/// the seal so that it replaces the lost one.
pub(super) fn check(wizard: &Wizard, records: &SnapshotKeys, seal: &mut Selection) -> Outcome {
    let Wizard { answers, dialog, .. } = wizard;
    let has_keys = !records.shamir_seals().map_err(|it| answers.refuse(RESTORE, it))?.is_empty();

    let Err(problem) = open_with_seal(wizard, records, seal) else {
        if !has_keys && emergency::is_needed(&seal.kind) {
            dialog.warn(
                "The data has no emergency keys, so it is lost with the key of its seal. Run \
                 \"strongroom operator seals create emergency\" after the setup.",
            );
        }
        return Ok(());
    };
    if !has_keys {
        let remedy = "it has no emergency keys, so select the seal that protects it, and give the \
                      same key with -seal-setting (see \"operator snapshot inspect\")";
        return Err(answers.refuse(SEAL, format!("{problem}; {remedy}")));
    }
    // An operator who has only mistyped a setting need not call the key holders.
    if seal.kind != SHAMIR && !seal.creates_key_file {
        dialog.warn(&sentence(&problem));
    }

    let opened = prove_keys(wizard, records)?;
    if seal.kind == SHAMIR && opened.is_main {
        return Ok(());
    }

    let name = match seal.kind.as_str() {
        SHAMIR => opened.seal.clone(),
        kind => format!("{kind}-{}", jiff::Timestamp::now().strftime("%Y%m%d-%H%M%S")),
    };
    if seal.settings.insert(NAME.to_owned(), name).is_some() {
        let problem = "the command names a seal that replaces a lost one itself; remove name";
        return Err(answers.refuse(SEAL_SETTING, problem));
    }
    seal.replaces_lost_seal = true;
    Ok(())
}

/// Returns why the selected seal does not open the snapshot by itself.
fn open_with_seal(wizard: &Wizard, records: &SnapshotKeys, seal: &Selection) -> Result<(), String> {
    if seal.kind == SHAMIR {
        return Err("the snapshot has no unseal keys".to_owned());
    }
    if seal.creates_key_file {
        return Err("a new static key does not open the snapshot".to_owned());
    }

    let failed = |why: String| format!("the seal {} does not open the snapshot: {why}", seal.kind);
    let text = configuration::render_seal(seal);
    let loaded = Config::from_texts("the answers", &[&text], &plugin_api::variables::get);
    let config = loaded.map_err(|error| failed(error.to_string()))?.config;
    let opened = wizard
        .dialog
        .during("Opening the snapshot", |_| records.open_with_seals(&wizard.providers, &config));
    opened.map_err(|error| failed(error.to_string()))
}

/// Reads the keys or asks for them, and keeps those that open the snapshot for the rest of the run.
pub(super) fn prove_keys<'w>(
    wizard: &'w Wizard,
    records: &SnapshotKeys,
) -> Outcome<&'w ProvenKeys> {
    let Wizard { answers, dialog, .. } = wizard;
    let unreadable = |error: server::error::Error| answers.refuse(RESTORE, error);
    let seals = records.shamir_seals().map_err(unreadable)?;
    let Some(first) = seals.first() else {
        return Err(answers.refuse(RESTORE, "the snapshot has no keys; give the original file"));
    };
    let threshold = first.config.threshold;
    let kind = if first.is_main { "unseal" } else { "emergency" };

    let prove = |keys: &KeySet| -> Outcome<Option<ProvenKeys>> {
        for seal in &seals {
            if records.opens_with_keys(seal, keys).map_err(unreadable)? {
                let (name, is_main) = (seal.name.to_string(), seal.is_main);
                return Ok(Some(ProvenKeys { seal: name, is_main, keys: keys.clone() }));
            }
        }
        Ok(None)
    };
    let wrong = format!("the keys do not open the snapshot; give {threshold} of its {kind} keys");

    let proven = if unseal::asks_for_keys(wizard) {
        let most = seals.iter().map(|seal| seal.config.threshold).max().unwrap_or(threshold);
        let mut keys = KeySet::new();
        loop {
            let number = keys.len() + 1;
            keys.push(ask(wizard, &format!("{kind} key {number} of {}", threshold.max(number)))?);
            if let Some(proven) = prove(&keys)? {
                break proven;
            }
            if number >= most {
                dialog.reject(&sentence(&wrong));
                keys.clear();
            }
        }
    } else {
        let source = answers.text(UNSEAL_KEYS_FILE).ok_or_else(|| {
            let problem =
                format!("the command needs the {kind} keys of the snapshot; give their file");
            answers.refuse(UNSEAL_KEYS_FILE, problem)
        })?;
        let sets = unseal::read(source).map_err(|it| answers.refuse(UNSEAL_KEYS_FILE, it))?;
        let found = sets.iter().find_map(|keys| prove(keys).transpose());
        // Correct keys also fail if the file has notes or other keys between them.
        let form = "in the saved output of the first node, or one in each line and nothing else";
        found.ok_or_else(|| answers.refuse(UNSEAL_KEYS_FILE, format!("{wrong}, {form}")))??
    };

    dialog.step("The keys open the snapshot.");
    Ok(wizard.snapshot_keys.get_or_init(|| proven))
}

/// Asks for one key. An empty answer ends the run.
fn ask(wizard: &Wizard, key: &str) -> Outcome<Secret<String>> {
    let help = "The snapshot needs the keys that were valid when it was saved.";
    let typed = Secret::new(wizard.dialog.secret(&format!("Enter {key}"), help)?);

    match pasted::key(typed.expose()) {
        "" => Err(dialog::cancelled()),
        key => Ok(Secret::new(key.to_owned())),
    }
}

/// Waits until the selected seal has replaced the lost one, so that the node can restart.
pub(super) fn wait_for_replacement(
    wizard: &Wizard,
    seal: &Selection,
    node: &LocalNode<'_>,
    root: &Client,
) -> Outcome {
    let name = seal.settings.get(NAME).map_or("", String::as_str);
    let is_set = |seal: &Value, field: &str| seal.get(field) == Some(&Value::Bool(true));
    let is_kept = |seal: &Value| {
        is_set(seal, "configured") || seal.get("type").is_some_and(|kind| kind == SHAMIR)
    };
    // Returns the description of the new seal once the lost ones are removed.
    let replacement = || -> client::Result<Option<Value>> {
        let reply = wizard.runtime.block_on(root.read("sys/seals"))?;
        let stored = reply.as_ref().and_then(|it| it.data()?.get("key_info")?.as_object());
        Ok(stored.filter(|all| all.values().all(is_kept)).and_then(|all| all.get(name)).cloned())
    };
    let unfinished = |error: client::Error| access::unfinished(&error.summary());

    // The first request shows a missing permission at once.
    replacement().map_err(unfinished)?;
    node.wait_to("replace the lost seal", |_| matches!(replacement(), Ok(Some(_))))?;

    let is_main = replacement().map_err(unfinished)?.is_some_and(|seal| is_set(&seal, "main"));
    wizard.dialog.step(&match seal.kind.as_str() {
        SHAMIR if is_main => "The emergency keys are now the unseal keys.".to_owned(),
        SHAMIR => format!("After each start, run \"strongroom operator unseal -seal={name}\"."),
        _ => "The node now unseals itself. The same keys open its later snapshots.".to_owned(),
    });
    Ok(())
}
