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
        .writes(Writes::Local);
}

async fn validate(sys: &Services, cx: Context<'_>, input: Validation) -> Result<Reply> {
    let payload: BTreeMap<String, Vec<Passcode>> = serde_json::from_value(input.mfa_payload.into())
        .map_err(|_| {
            Error::invalid("invalid mfa payload; write it like {\"METHOD\": [\"123456\"]}")
        })?;
    let texts: Vec<_> =
        payload.iter().filter_map(|(it, all)| Some((it, all.first()?.text()))).collect();
    let codes = Codes::new(texts.iter().map(|(method, code)| (method.as_str(), code.as_str())));
    let id = input.mfa_request_id.expose();
    let pending = sys.identities.validate_mfa(cx.view, cx.memo, id, &codes, cx.now).await?;
    let gone = || Error::invalid("the auth method was disabled or moved; log in again");
    let found = sys.mounts()?.resolve(&pending.path).map(|(mount, _)| mount);
    let mount = found.filter(|it| it.record.accessor == pending.accessor).ok_or_else(gone)?;
    // Nothing would revoke the token if the mount were disabled meanwhile.
    if !mount.is_enabled(cx.view).await? {
        return Err(gone());
    }
    let limits = TtlLimits { default: mount.info.default_ttl, max: mount.info.max_ttl };
    let at = LoginContext { path: &pending.path, limits, now: cx.now };
    let (auth, warnings) = sys.tokens.login(cx.view, &pending.login, at).await?;
    Ok(Reply::none().edit(|it| it.auth = Some(Box::new(auth))).with_warnings(warnings))
}
