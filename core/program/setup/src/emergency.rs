//! The emergency keys of a new cluster whose seal can be lost together with a machine.

use client::{Client, Reply};
use serde_json::{Value, json};
use terminal::Outcome;

use super::{
    Wizard,
    first::again,
    keys::{self, NewKeys},
    plan::{KeyPlan, Plan},
    static_key::STATIC,
};

/// The emergency seal in the API.
const SEAL: &str = "sys/seals/emergency";
/// The seals whose key exists only on the operator's own machines.
const SEALS_AT_RISK: [&str; 2] = [STATIC, "tang"];

/// Reports whether a cluster with this type of seal needs emergency keys.
pub(super) fn is_needed(kind: &str) -> bool {
    SEALS_AT_RISK.contains(&kind)
}

/// Creates the emergency seal, and adds its keys to the saved ones. Does nothing if the seal of the
/// plan needs none, or if an earlier run has saved them.
pub(super) fn create(
    wizard: &Wizard,
    plan: &Plan,
    key_plan: &KeyPlan,
    root: &Client,
    keys: &mut NewKeys,
) -> Outcome {
    let needs_keys = plan.seal.as_ref().is_some_and(|seal| is_needed(&seal.kind));
    if !needs_keys || !keys.emergency_keys.is_empty() {
        return Ok(());
    }

    let reply = wizard.runtime.block_on(replace_seal(root, key_plan));
    let reply = reply.map_err(|error| again(error.summary()))?;
    let list = |name: &str| {
        let items = reply.data().and_then(|data| data.get(name)?.as_array());
        items.into_iter().flatten().filter_map(Value::as_str).map(str::to_owned).collect()
    };
    keys.emergency_keys = list("keys_base64");
    keys.emergency_keys_hex = list("keys");
    if keys.emergency_keys.is_empty() {
        return Err(again("the response has no emergency keys"));
    }

    keys::store(&wizard.layout, keys)?;
    wizard.dialog.step("The emergency keys are created.");
    Ok(())
}

/// Creates the seal. One that exists is from an interrupted run, so nobody has its keys.
async fn replace_seal(root: &Client, plan: &KeyPlan) -> client::Result<Reply> {
    if root.read(SEAL).await?.is_some() {
        root.delete(SEAL).await?;
    }

    let body = json!({ "secret_shares": plan.shares, "secret_threshold": plan.threshold });
    root.write(SEAL, &body).await
}
