//! `sys/mfa/validate`: the second step of a login that needs a one-time code.

use std::collections::BTreeMap;

use access::{LoginContext, TtlLimits};
use identity::mfa::Codes;
use sdk::{
    Context, Data, Error, Flag, JsonSchema, PathAuth, Reply, Result, Routes, Sensitive, Writes,
};
use serde::Deserialize;

use crate::Services;

#[derive(Deserialize, JsonSchema)]
struct Validation {
    /// The MFA request ID from the login response.
    mfa_request_id: Sensitive,
    /// Map of MFA method IDs or names to a list containing the passcode.
    #[serde(default)]
    mfa_payload: Data,
}

/// A one-time code, which a client may send as a number.
#[derive(Deserialize)]
#[serde(untagged)]
enum Passcode {
    Text(String),
    Number(u32),
}

impl Passcode {
    /// Returns the code as text. A number has lost its leading zeros, and codes have 6 or 8 digits.
    fn text(&self) -> String {
        match self {
            Self::Text(text) => text.clone(),
            Self::Number(number @ ..1_000_000) => format!("{number:06}"),
            Self::Number(number) => format!("{number:08}"),
        }
    }
}

pub(crate) fn routes(routes: &mut Routes<Services>) {
    routes
        .at("mfa/validate", "Validates MFA for a login and returns the token.")
        .flags(&[Flag::InNamespaces])
        .auth(PathAuth::None)
        .write(validate)
        .ignoring_unknown_parameters()
        .writes(Writes::Local);
}

async fn validate(sys: &Services, cx: Context<'_>, input: Validation) -> Result<Reply> {
    let passcodes = first_passcodes(input.mfa_payload)?;
    let codes = Codes::new(passcodes.iter().map(|(method, code)| (method.as_str(), code.as_str())));
    let id = input.mfa_request_id.expose();
    let pending = sys.identities.validate_mfa(cx.view, cx.memo, id, &codes, cx.now).await?;

    let mount = match sys.mounts()?.resolve(&pending.path) {
        Some((mount, _)) if mount.record.accessor == pending.accessor => mount,
        _ => return Err(auth_method_gone()),
    };
    // Nothing would revoke the token if the mount were disabled meanwhile.
    if !mount.is_enabled(cx.view).await? {
        return Err(auth_method_gone());
    }

    let limits = TtlLimits { default: mount.info.default_ttl, max: mount.info.max_ttl };
    let context = LoginContext { path: &pending.path, limits, now: cx.now };
    let (auth, warnings) = sys.tokens.login(cx.view, &pending.login, context).await?;
    let reply = Reply::none().edit(|response| {
        response.auth = Some(Box::new(auth));
        response.unlocks_secret = pending.login.renewal_secret.is_some();
    });
    Ok(reply.with_warnings(warnings))
}

/// Returns each MFA method of the payload with its first passcode. Skips a method without one.
fn first_passcodes(payload: Data) -> Result<Vec<(String, String)>> {
    let by_method: BTreeMap<String, Vec<Passcode>> = serde_json::from_value(payload.into())
        .map_err(|_| {
            Error::invalid("invalid mfa payload; write it like {\"METHOD\": [\"123456\"]}")
        })?;

    let mut first = Vec::new();
    for (method, passcodes) in by_method {
        if let Some(passcode) = passcodes.first() {
            first.push((method, passcode.text()));
        }
    }
    Ok(first)
}

fn auth_method_gone() -> Error {
    Error::invalid("the auth method was disabled or moved; log in again")
}
