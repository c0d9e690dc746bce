//! The endpoint that generates and verifies codes.

use otp::Key;
use sdk::{Context, Error, JsonSchema, Reply, Result, Routes, Sensitive};
use serde::{Deserialize, Serialize};

use crate::{
    KEYS, Totp,
    keys::Named,
    used::{USED, UsedCode},
};

/// Number of periods, from the start of its own, for which a used code is remembered. The code is
/// valid for two of them at most. The third covers a new active node whose clock is behind.
const REMEMBERED_PERIODS: u64 = 3;

#[derive(JsonSchema, Serialize)]
struct Generated {
    /// The code of the current period.
    code: String,
    /// Unix time of the request.
    generated: u64,
    /// Unix time at which the next period begins.
    expire_time: u64,
    /// Length of a period, such as "30s".
    period: String,
}

#[derive(Deserialize, JsonSchema)]
struct Verify {
    /// Name of the key.
    name: String,
    /// The code to verify.
    #[serde(default)]
    code: Sensitive,
}

#[derive(JsonSchema, Serialize)]
struct Verified {
    /// Whether the code is correct.
    valid: bool,
}

pub(crate) fn routes(routes: &mut Routes<Totp>) {
    routes
        .at("code/:name", "Generates a code, or validates one. Each code is accepted only once.")
        .read(generate)
        .write(verify);
}

async fn generate(_: &Totp, cx: Context<'_>, input: Named) -> Result<Reply<Generated>> {
    let key = load(cx, &input.name).await?;
    let now = unix_time(cx);
    let step = key.step_at(now);
    Reply::new(&Generated {
        code: key.code(step)?,
        generated: now,
        expire_time: key.start_of(step + 1),
        period: logical::duration::text(key.settings.period.into()),
    })
}

async fn verify(_: &Totp, cx: Context<'_>, input: Verify) -> Result<Reply<Verified>> {
    let key = load(cx, &input.name).await?;
    let now = unix_time(cx);

    // Only this form is compared and remembered, so no other spelling works again (CVE-2025-6014).
    let code = input.code.expose().trim();
    if code.is_empty() {
        return Err(Error::invalid("the code value is required"));
    }
    // A step is the number of a period. The code is wrong if it belongs to no step near `now`.
    let Some(step) = key.step_of(code, now)? else { return Reply::new(&Verified { valid: false }) };

    let mut used = USED.get(cx.view, &input.name).await?.unwrap_or_default();
    used.retain(|it| it.until > now);
    if used.iter().any(|it| it.matches(code)) {
        return Err(Error::invalid("code already used; wait until the next time period"));
    }

    used.push(UsedCode { code: code.to_owned(), until: key.start_of(step + REMEMBERED_PERIODS) });
    USED.put(cx.view, &input.name, &used)?;
    Reply::new(&Verified { valid: true })
}

async fn load(cx: Context<'_>, name: &str) -> Result<Key> {
    KEYS.get(cx.view, name).await?.ok_or_else(|| Error::invalid(format!("unknown key: {name}")))
}

fn unix_time(cx: Context<'_>) -> u64 {
    u64::try_from(cx.now.as_second()).unwrap_or(0)
}
