//! Unseals the local node, with keys from a file or from the terminal.

use std::{
    io::{IsTerminal, stdin},
    thread,
    time::{Duration, Instant},
};

use client::{NodeSealStatus, Reason, StatusCode};
use serde_json::{Value, json};
use terminal::{Outcome, pairs, pasted};

use super::{
    Wizard,
    answers::Answers,
    layout,
    local_node::LocalNode,
    plan::{Plan, Role},
    questions::UNSEAL_KEYS_FILE,
    wording::sentence,
};

/// Fields with unseal keys in the JSON output of this command and of `operator init`.
const KEY_FIELDS: [&str; 3] = ["keys", "unseal_keys_b64", "keys_base64"];
/// Time for which a key is sent again to a node that is not ready for it.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);

/// Unseals the node if it has a KMS, or if somebody gives the keys. Otherwise it stays sealed.
pub(super) fn if_possible(wizard: &Wizard, plan: &Plan, node: &LocalNode<'_>) -> Outcome {
    if plan.role == Role::Witness || node.is_unsealed() {
        return Ok(());
    }

    if plan.has_shamir_seal() {
        let source = wizard.answers.text(UNSEAL_KEYS_FILE);
        let asks = source.map_or(wizard.dialog.asks(), |it| it == "-" && stdin().is_terminal());
        if asks {
            if !with_typed_keys(wizard, node)? {
                return Ok(());
            }
        } else if let Some(source) = source {
            let refuse = |problem| wizard.answers.refuse(UNSEAL_KEYS_FILE, problem);
            with_keys(wizard, node, &read(source).map_err(refuse)?).map_err(refuse)?;
        } else {
            return Ok(());
        }
    }

    node.wait_to("unseal", LocalNode::is_unsealed)?;
    wizard.dialog.step("The node is unsealed.");
    Ok(())
}

/// Checks the file with the unseal keys before anything is changed.
pub(super) fn check_file(answers: &Answers) -> Outcome {
    let Some(path) = answers.text(UNSEAL_KEYS_FILE).filter(|path| *path != "-") else {
        return Ok(());
    };
    read(path).map(drop).map_err(|problem| answers.refuse(UNSEAL_KEYS_FILE, problem))
}

/// Sends keys until the node has enough of them.
pub(super) fn with_keys(
    wizard: &Wizard,
    node: &LocalNode<'_>,
    keys: &[String],
) -> Result<(), String> {
    reset(wizard, node);
    let mut threshold = 0;
    for key in keys {
        match send(wizard, node, key)? {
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

        match send(wizard, node, pasted::key(&typed)) {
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
fn send(wizard: &Wizard, node: &LocalNode<'_>, key: &str) -> Result<NodeSealStatus, String> {
    let begin = Instant::now();
    loop {
        let error = match wizard.runtime.block_on(node.client.unseal(key)) {
            Ok(status) => return Ok(status),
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

/// Returns the keys in a file or in standard input: JSON, a saved output, or one key in each line.
fn read(source: &str) -> Result<Vec<String>, String> {
    let text = match source {
        "-" => pairs::read_stdin()?,
        path => pairs::read_file(&layout::absolute(path)?.to_string_lossy())?,
    };

    let keys = match serde_json::from_str(&text) {
        Ok(Value::Object(fields)) => keys_in_json(&fields),
        _ => keys_in_lines(&text),
    };
    if keys.is_empty() {
        return Err("it has no unseal key; give the output of the first node, or one key in each \
                    line"
            .to_owned());
    }
    Ok(keys)
}

fn keys_in_json(fields: &serde_json::Map<String, Value>) -> Vec<String> {
    let list = KEY_FIELDS.iter().find_map(|name| fields.get(*name)?.as_array());
    list.into_iter().flatten().filter_map(Value::as_str).map(str::to_owned).collect()
}

/// Returns the keys of the lines with a label, or those of all lines if none has a label.
fn keys_in_lines(text: &str) -> Vec<String> {
    let is_labelled = |line: &str| pasted::clean(line).starts_with("Unseal Key");
    let lines = text.split(['\r', '\n']);
    let has_labels = lines.clone().any(is_labelled);

    let keys = lines.filter(|line| !has_labels || is_labelled(line)).map(pasted::key);
    keys.filter(|key| !key.is_empty()).map(str::to_owned).collect()
}
