//! Temporary credentials from STS. They end by themselves, and AWS cannot revoke or renew them.

use jiff::Timestamp;
use sdk::{Context, Error, LeaseCall, LeaseTerms, Leased, Reply, Result, Seconds, check_size};
use serde::{Deserialize, Serialize};

use crate::{
    AwsEngine,
    api::{Answer, Api, borrowed, tag_parameters},
    config::{NameInputs, normalized},
    credentials::{Issued, Order},
    policies,
    roles::{CredentialType, Settings, items},
};

/// Warning of a revocation that cannot end temporary credentials.
pub(crate) const SURVIVOR: &str = "STS credentials cannot be revoked, and stay valid until they \
    expire. To block them, add a deny policy in IAM.";

const DEFAULT_TTL: Seconds = Seconds(3600);
/// Maximum length of `role_session_name` and of `mfa_code`.
const TEXT_BYTES_MAX: usize = 64;

/// The record of the lease of temporary credentials.
#[derive(Deserialize, Serialize)]
pub(crate) struct Session {}

impl Leased for Session {
    type Engine = AwsEngine;

    const KIND: &'static str = "sts";
    const SURVIVOR: Option<&'static str> = Some(SURVIVOR);

    async fn revoke(self, _: &AwsEngine, _: LeaseCall<'_>) -> Result<()> {
        Ok(())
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
    let is_set = |ttl: &Seconds| ttl.0 > 0;
    let ttl = order.ttl.filter(is_set).or(Some(role.default_sts_ttl).filter(is_set));
    let max_ttl = Some(role.max_sts_ttl).filter(is_set).unwrap_or(cx.mount.max_ttl.into());
    let ttl = ttl.unwrap_or(DEFAULT_TTL).min(max_ttl);
    let asking = request(api, NameInputs::of(&cx, &order.name), kind, role, order, ttl);
    let answer = cx.once_at("sts", (role.clone(), api.config.clone(), ttl), asking).await?;
    let field = |name| answer.text(&format!("Credentials/{name}"));
    let expiry: Timestamp = field("Expiration")?.parse().map_err(|_| answer.unexpected())?;
    // The clock of AWS may differ, and a TTL of zero would mean the default of the mount.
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
    let (action, mut parameters, own) = match kind {
        CredentialType::AssumedRole => {
            let name = match order.role_session_name.as_str() {
                "" => api.config.new_name(names)?,
                given => normalized(given),
            };
            let own = vec![
                ("RoleArn", role_arn(role, &order.role_arn)?),
                ("RoleSessionName", name),
                ("ExternalId", role.external_id.clone()),
            ];
            let mut parameters = policies::of_session(api, role).await?;
            parameters.extend(tag_parameters(role.session_tags.iter().flatten()));
            ("AssumeRole", parameters, own)
        }
        CredentialType::FederationToken => {
            let name = api.config.new_name(NameInputs { is_federated: true, ..names })?;
            let parameters = policies::of_session(api, role).await?;
            if parameters.is_empty() {
                return Err(Error::invalid(
                    "a federation_token needs policy_arns, policy_document or iam_groups in its role",
                ));
            }
            ("GetFederationToken", parameters, vec![("Name", name)])
        }
        CredentialType::SessionToken | CredentialType::IamUser => {
            let (device, code) = (role.mfa_serial_number.clone(), order.mfa_code.clone());
            ("GetSessionToken", Vec::new(), vec![("SerialNumber", device), ("TokenCode", code)])
        }
    };
    let given = own.into_iter().filter(|(_, value)| !value.is_empty());
    parameters.extend(given.map(|(name, value)| (name.to_owned(), value)));
    parameters.push(("DurationSeconds".to_owned(), ttl.0.to_string()));
    api.sts(action, &borrowed(&parameters)).await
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
