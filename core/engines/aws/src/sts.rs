//! Temporary credentials from STS. They end by themselves, and AWS cannot revoke or renew them.

use jiff::Timestamp;
use sdk::{Context, Error, LeaseCall, LeaseTerms, Leased, Reply, Result, Seconds, check_size};
use serde::{Deserialize, Serialize};

use crate::{
    AwsEngine,
    api::{Answer, Api, borrowed, tag_parameters},
    config::{NameInputs, normalized},
    order::{Issued, Order},
    policies,
    roles::{CredentialType, Settings, items},
};

/// The warning for a client that revokes temporary credentials.
pub(crate) const REVOCATION_WARNING: &str = "STS credentials cannot be revoked, and stay valid \
    until they expire. To block them, add a deny policy in IAM.";

const DEFAULT_TTL: Seconds = Seconds(3600);
/// Maximum length of `role_session_name` and of `mfa_code`.
const TEXT_BYTES_MAX: usize = 64;

/// The record of the lease of temporary credentials.
#[derive(Deserialize, Serialize)]
pub(crate) struct Session {}

impl Leased for Session {
    type Engine = AwsEngine;

    const KIND: &'static str = "sts";
    const SURVIVOR: Option<&'static str> = Some(REVOCATION_WARNING);

    async fn revoke(self, _: &AwsEngine, _: LeaseCall<'_>) -> Result<()> {
        Ok(())
    }
}

/// A call of STS before it is sent.
struct StsCall {
    action: &'static str,
    parameters: Vec<(String, String)>,
}

impl StsCall {
    /// Adds a parameter, unless its value is empty.
    fn add(&mut self, name: &str, value: String) {
        if !value.is_empty() {
            self.parameters.push((name.to_owned(), value));
        }
    }
}

/// Returns temporary credentials with their lease.
pub(crate) async fn issue(
    api: &Api<'_>,
    cx: Context<'_>,
    kind: CredentialType,
    role: &Settings,
    order: &Order,
) -> Result<Reply<Issued>> {
    let ttl = requested_ttl(role, order, cx.mount.max_ttl.into());
    let asking = request(api, NameInputs::of(&cx, &order.name), kind, role, order, ttl);
    // If a conflict reruns the handler with the same inputs, it reuses this answer.
    let answer = cx.once_at("sts", (role.clone(), api.config.clone(), ttl), asking).await?;

    let field = |name| answer.text(&format!("Credentials/{name}"));
    let expiry: Timestamp = field("Expiration")?.parse().map_err(|_| answer.unexpected())?;
    // The clock of AWS may differ from ours. If the expiry seems to have passed, the lease gets the
    // requested TTL, because zero would select the mount's default.
    let left = u64::try_from(expiry.duration_since(cx.now).as_secs()).ok().filter(|it| *it > 0);
    let left = left.map_or(ttl, |left| ttl.min(Seconds(left)));

    let token = field("SessionToken")?;
    let is_assumed = kind == CredentialType::AssumedRole;
    let issued = Issued {
        access_key: field("AccessKeyId")?,
        secret_key: field("SecretAccessKey")?,
        security_token: (kind != CredentialType::SessionToken).then(|| token.clone()),
        session_token: Some(token),
        arn: is_assumed.then(|| answer.text("AssumedRoleUser/Arn")).transpose()?,
        ttl: Some(left),
    };

    let terms = LeaseTerms { ttl: left.into(), ..LeaseTerms::default() };
    Reply::new(&issued)?.with_lease(&Session {}, terms)
}

/// Returns the TTL that the engine asks STS for.
fn requested_ttl(role: &Settings, order: &Order, mount_max: Seconds) -> Seconds {
    let ttl = match order.ttl {
        Some(ttl) if ttl.0 > 0 => ttl,
        _ if role.default_sts_ttl.0 > 0 => role.default_sts_ttl,
        _ => DEFAULT_TTL,
    };
    ttl.min(if role.max_sts_ttl.0 > 0 { role.max_sts_ttl } else { mount_max })
}

/// Asks STS for temporary credentials of this `kind`.
async fn request(
    api: &Api<'_>,
    names: NameInputs<'_>,
    kind: CredentialType,
    role: &Settings,
    order: &Order,
    ttl: Seconds,
) -> Result<Answer> {
    check_size("role_session_name", order.role_session_name.len(), TEXT_BYTES_MAX, "bytes")?;
    check_size("mfa_code", order.mfa_code.len(), TEXT_BYTES_MAX, "bytes")?;

    let mut call = match kind {
        CredentialType::AssumedRole => assume_role(api, names, role, order).await?,
        CredentialType::FederationToken => federation_token(api, names, role).await?,
        CredentialType::SessionToken | CredentialType::IamUser => session_token(role, order),
    };
    call.add("DurationSeconds", ttl.0.to_string());
    api.sts(call.action, &borrowed(&call.parameters)).await
}

async fn assume_role(
    api: &Api<'_>,
    names: NameInputs<'_>,
    role: &Settings,
    order: &Order,
) -> Result<StsCall> {
    let session_name = match order.role_session_name.as_str() {
        "" => api.config.new_name(names)?,
        given => normalized(given),
    };
    let arn = role_arn(role, &order.role_arn)?;

    let mut parameters = policies::of_session(api, role).await?;
    parameters.extend(tag_parameters(role.session_tags.iter().flatten()));

    let mut call = StsCall { action: "AssumeRole", parameters };
    call.add("RoleArn", arn);
    call.add("RoleSessionName", session_name);
    call.add("ExternalId", role.external_id.clone());
    Ok(call)
}

async fn federation_token(
    api: &Api<'_>,
    names: NameInputs<'_>,
    role: &Settings,
) -> Result<StsCall> {
    let name = api.config.new_name(NameInputs { is_federated: true, ..names })?;
    let parameters = policies::of_session(api, role).await?;
    if parameters.is_empty() {
        return Err(Error::invalid(
            "a federation_token needs policy_arns, policy_document or iam_groups in its role",
        ));
    }

    let mut call = StsCall { action: "GetFederationToken", parameters };
    call.add("Name", name);
    Ok(call)
}

fn session_token(role: &Settings, order: &Order) -> StsCall {
    let mut call = StsCall { action: "GetSessionToken", parameters: Vec::new() };
    call.add("SerialNumber", role.mfa_serial_number.clone());
    call.add("TokenCode", order.mfa_code.clone());
    call
}

/// Returns the IAM role that a client may assume.
fn role_arn(role: &Settings, given: &str) -> Result<String> {
    match (items(&role.role_arns), given) {
        ([], _) => Err(Error::invalid("the role has no role_arns; set them")),
        ([only], "") => Ok(only.clone()),
        (_, "") => Err(Error::invalid("the role has several role_arns; choose one with role_arn")),
        (all, _) if all.iter().any(|arn| arn == given) => Ok(given.to_owned()),
        _ => Err(Error::invalid("role_arn is not among the role_arns of the role")),
    }
}
