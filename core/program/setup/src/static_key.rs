//! The key file of the `static` seal. A node uses it unless the operator gives another key, and the
//! first node creates it.

use base64::{Engine, prelude::BASE64_STANDARD};
use crypto::{Secret, random};
use server::peer::Provider;
use terminal::{Outcome, pasted};

use super::{
    Wizard, files,
    layout::{Layout, SERVICE},
    plan::{Plan, Selection, Settings},
    questions::{IMPORTED, SEAL_SETTING},
};

pub(super) const STATIC: &str = "static";
const KEY: &str = "current_key";
const KEY_ID: &str = "current_key_id";
const KEY_BYTES: usize = 32;

/// Reports whether this is a static seal for which neither an answer nor a variable has a key.
fn lacks_key(wizard: &Wizard, kind: &str) -> bool {
    kind == STATIC
        && !wizard.answers.map(SEAL_SETTING).contains_key(KEY)
        && pasted::variable("STATIC_SEAL_CURRENT_KEY").is_none()
}

/// Returns the value of the setting that names the key file.
fn reference(layout: &Layout) -> String {
    format!("file://{}", layout.seal_key_file().display())
}

fn generate() -> Secret<String> {
    Secret::new(BASE64_STANDARD.encode(random::secret(KEY_BYTES).expose()))
}

/// Returns the seal of a first node, as `configure` completes and checks it. A static seal without a
/// key passes its default settings to `configure`.
pub(super) fn for_first_node(
    wizard: &Wizard,
    kind: &str,
    configure: impl FnOnce(Option<&Provider>) -> Outcome<Option<Selection>>,
) -> Outcome<Option<Selection>> {
    let layout = &wizard.layout;
    let is_missing = layout.seal_key_file().symlink_metadata().is_err();
    // No new key opens imported data.
    if !lacks_key(wizard, kind) || (is_missing && wizard.answers.is(IMPORTED)) {
        return configure(None);
    }

    // The interview changes nothing, so a temporary key stands in for a missing file.
    let key = if is_missing { generate().expose().clone() } else { reference(layout) };
    let id = format!("{}-{}", jiff::Timestamp::now().strftime("%F"), random::base62(4));
    let settings = Settings::from([(KEY.to_owned(), key), (KEY_ID.to_owned(), id)]);
    let defaults = Provider { settings, ..Provider::default() };
    let Some(mut seal) = configure(Some(&defaults))? else { return Ok(None) };

    seal.settings.insert(KEY.to_owned(), reference(layout));
    seal.creates_key_file = is_missing;
    Ok(Some(seal))
}

/// Returns the seal of a cluster, with this machine's key file if the seal needs it.
pub(super) fn for_joining_node(wizard: &Wizard, shared: &Provider) -> Provider {
    let mut shared = shared.clone();
    if !lacks_key(wizard, &shared.kind) || !shared.settings.contains_key(KEY_ID) {
        return shared;
    }

    if wizard.layout.seal_key_file().exists() {
        shared.settings.insert(KEY.to_owned(), reference(&wizard.layout));
    } else {
        wizard.dialog.warn(&format!(
            "This node needs the static key of the cluster. If another node has the file seal.key, \
             copy it to this machine, install it, and run the command again: {}",
            install_command(&wizard.layout, &wizard.layout.config_folder.display().to_string())
        ));
    }
    shared
}

/// Returns the command that installs a copy of the key file in a folder.
fn install_command(layout: &Layout, folder: &str) -> String {
    match layout.is_packaged() {
        true => format!("sudo install -m 640 -g {SERVICE} seal.key {folder}/"),
        false => format!("install -D -m 600 seal.key {folder}/seal.key"),
    }
}

/// Returns the step that precedes the join of a further node, if the seal uses the key file.
pub(super) fn join_advice(layout: &Layout, plan: &Plan) -> Option<String> {
    plan.seal.as_ref()?.settings.get(KEY).filter(|key| **key == reference(layout))?;

    let own = layout.config_folder.display().to_string();
    Some(format!(
        "Each further node needs the static key, which is in:\n\n  {}\n\n\
         Copy this file to the node's machine, and install it there:\n\n  {}",
        layout.seal_key_file().display(),
        install_command(layout, if layout.is_packaged() { &own } else { "DIR" })
    ))
}

/// Creates the key file that the plan asks for, unless an earlier run has.
pub(super) fn create(wizard: &Wizard, plan: &Plan) -> Outcome {
    let path = wizard.layout.seal_key_file();
    if !plan.creates_key_file() || path.symlink_metadata().is_ok() {
        return Ok(());
    }

    files::create(&path, generate().expose().as_bytes(), wizard.layout.secret_readers())?;
    wizard.dialog.step(&format!("The new static key is in {}.", path.display()));
    Ok(())
}
