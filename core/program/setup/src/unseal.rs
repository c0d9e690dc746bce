//! Unseals the local node, with keys from a file or from the terminal.

use std::{
    io::{IsTerminal, stdin},
    thread,
    time::{Duration, Instant},
};

use client::{NodeSealStatus, Reason, StatusCode};
use crypto::Secret;
use serde_json::json;
use terminal::{Outcome, key_file, pairs, pasted};

use super::{
    Wizard,
    answers::Answers,
    layout,
    local_node::LocalNode,
    plan::{Plan, Role},
    questions::UNSEAL_KEYS_FILE,
    wording::sentence,
};

/// The keys of one Shamir seal.
pub(super) type KeySet = Vec<Secret<String>>;

/// Time for which a key is sent again to a node that is not ready for it.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);

/// Unseals the node if it has a KMS, or if somebody gives the keys. Otherwise it stays sealed.
pub(super) fn if_possible(wizard: &Wizard, plan: &Plan, node: &LocalNode<'_>) -> Outcome {
    if plan.role == Role::Witness || node.is_unsealed() {
        return Ok(());
    }

    if plan.has_shamir_seal() {
        if asks_for_keys(wizard) {
            if !with_typed_keys(wizard, node)? {
                return Ok(());
            }
        } else if let Some(source) = wizard.answers.text(UNSEAL_KEYS_FILE) {
            let refuse = |problem| wizard.answers.refuse(UNSEAL_KEYS_FILE, problem);
            // Either set in the output of the first node may have become the unseal keys.
            let mut sent = Ok(());
            for keys in read(source).map_err(refuse)? {
                sent = with_keys(wizard, node, None, keys.iter().map(Secret::expose));
                if sent.is_ok() {
                    break;
                }
            }
            sent.map_err(refuse)?;
        } else {
            return Ok(());
        }
    }

    node.wait_to("unseal", LocalNode::is_unsealed)?;
    wizard.dialog.step("The node is unsealed.");
    Ok(())
}

/// Reports whether keys come from the terminal.
pub(super) fn asks_for_keys(wizard: &Wizard) -> bool {
    let source = wizard.answers.text(UNSEAL_KEYS_FILE);
    source.map_or(wizard.dialog.asks(), |it| it == "-" && stdin().is_terminal())
}

/// Checks the file with the unseal keys before anything is changed.
pub(super) fn check_file(answers: &Answers) -> Outcome {
    let Some(path) = answers.text(UNSEAL_KEYS_FILE).filter(|path| *path != "-") else {
        return Ok(());
    };
    read(path).map(drop).map_err(|problem| answers.refuse(UNSEAL_KEYS_FILE, problem))
}

/// Sends keys until the node has enough of them. `seal` is `None` for the main seal.
pub(super) fn with_keys<'k>(
    wizard: &Wizard,
    node: &LocalNode<'_>,
    seal: Option<&str>,
    keys: impl IntoIterator<Item = &'k String>,
) -> Result<(), String> {
    reset(wizard, node);
    let mut threshold = 0;
    for key in keys {
        match send(wizard, node, seal, key)? {
            // The progress returns to zero when the node has enough keys.
            status if status.progress == 0 => return Ok(()),
            status => threshold = status.t,
        }
    }
    Err(format!("the node needs {threshold} different unseal keys; give more of them"))
}

/// Asks for keys until the node has enough. Returns `false` if the user leaves it sealed.
fn with_typed_keys(wizard: &Wizard, node: &LocalNode<'_>) -> Outcome<bool> {
    let help = "A sealed node cannot become active. To unseal it later, only press Enter.";
    loop {
        let status = node.status().ok_or_else(|| node.service.ended())?;
        if !status.sealed {
            return Ok(true);
        }

        let question = format!("Unseal key {} of {}", status.progress + 1, status.t);
        let typed = wizard.dialog.secret(&question, help)?;
        if pasted::key(&typed).is_empty() {
            return Ok(false);
        }

        match send(wizard, node, None, pasted::key(&typed)) {
            Ok(after) if after.progress == 0 => return Ok(true),
            Ok(after) if after.progress == status.progress => {
                wizard.dialog.reject("The node already has this key; enter another one.");
            }
            Ok(_) => {}
            Err(problem) => wizard.dialog.reject(&sentence(&problem)),
        }
    }
}

/// Discards the keys of an earlier run, which may have been wrong.
fn reset(wizard: &Wizard, node: &LocalNode<'_>) {
    // If this fails, the first key fails too, and reports the cause.
    drop(wizard.runtime.block_on(node.client.write("sys/unseal", &json!({ "reset": true }))));
}

/// Sends one unseal key. Retries while the node responds that it is not ready.
fn send(
    wizard: &Wizard,
    node: &LocalNode<'_>,
    seal: Option<&str>,
    key: &str,
) -> Result<NodeSealStatus, String> {
    let body = json!({ "key": key, "seal": seal.unwrap_or_default() });
    let begin = Instant::now();
    loop {
        let error = match wizard.runtime.block_on(node.client.write("sys/unseal", &body)) {
            Ok(reply) => {
                let status = serde_json::from_str(&reply.text);
                return status.map_err(|error| format!("cannot read the seal status: {error}"));
            }
            Err(error) => error,
        };
        let is_early = error.status() == Some(StatusCode::SERVICE_UNAVAILABLE);
        if !is_early || begin.elapsed() > RETRY_TIMEOUT {
            return Err(match error.reason() {
                Reason::WrongUnsealKeys => {
                    "these are not the unseal keys of this cluster; give the right ones".to_owned()
                }
                _ => format!("cannot unseal the node: {}", error.summary()),
            });
        }
        thread::sleep(Duration::from_millis(200));
    }
}

/// Returns the sets of keys in a file or in standard input: a saved output, or one key in each line.
pub(super) fn read(source: &str) -> Result<Vec<KeySet>, String> {
    let text = Secret::new(match source {
        "-" => pairs::read_stdin()?,
        path => pairs::read_file(&layout::absolute(path)?.to_string_lossy())?,
    });

    let sets = key_file::parse(text.expose());
    if sets.is_empty() {
        return Err("it has no unseal key; give the output of the first node, or one key in each \
                    line"
            .to_owned());
    }
    Ok(sets.into_iter().map(|lines| lines.into_iter().map(|(_, key)| key).collect()).collect())
}
