//! The roles, which say what kind of credentials a client gets, and with which permissions.

use std::collections::BTreeMap;

use sdk::{
    Changes, Code, Collection, Context, Error, Implied, JsonSchema, Reply, Resource, Result,
    Routes, Seconds, check_size,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::{AwsEngine, Named, check_name, policy_document};

pub(crate) const ROLES: Collection<Role> = Collection::new("role/");

/// Maximum number of items of a list or of tags.
const ITEMS_MAX: usize = 1000;
/// Maximum length of an ARN, a name or a tag.
const TEXT_BYTES_MAX: usize = 2048;
/// Maximum length of `user_path`, as in IAM.
const PATH_BYTES_MAX: usize = 512;
/// The `credential_type` of a role that was written with the deprecated parameter `policy`. Such a
/// role creates an IAM user at `creds/`, and a federation token at `sts/`.
const EITHER_TYPE: &str = "iam_user,federation_token";

#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum CredentialType {
    IamUser,
    AssumedRole,
    FederationToken,
    SessionToken,
}

/// The endpoint at which a client asks for credentials.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum IssuingPath {
    Creds,
    Sts,
}

#[derive(Clone, Default, Deserialize, PartialEq, Serialize)]
pub(crate) struct Role {
    pub(crate) settings: Settings,
    /// Whether the role was written with `policy` or `arn`. Such a role creates IAM users only at
    /// `creds/`, and temporary credentials only at `sts/`.
    pub(crate) is_legacy: bool,
}

#[derive(Clone, Default, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(default)]
pub(crate) struct Settings {
    /// `iam_user`, `assumed_role`, `federation_token` or `session_token`.
    #[schemars(extend("format" = "comma-separated"))]
    credential_type: String,
    /// Managed policy ARNs. Attached to IAM users, or used to restrict temporary credentials.
    pub(crate) policy_arns: Option<Vec<String>>,
    /// IAM policy in JSON. Attached to IAM users, or used to restrict temporary credentials.
    pub(crate) policy_document: String,
    /// Groups that an IAM user joins. Their policies limit temporary credentials.
    pub(crate) iam_groups: Option<Vec<String>>,
    /// Tags to attach to IAM users.
    pub(crate) iam_tags: Option<BTreeMap<String, String>>,
    /// Path of an IAM user, such as `/apps/`.
    pub(crate) user_path: String,
    /// ARN of the permissions boundary policy for IAM users.
    pub(crate) permissions_boundary_arn: String,
    /// ARNs of the IAM roles that a client may assume.
    pub(crate) role_arns: Option<Vec<String>>,
    /// External ID required by the assumed role's trust policy.
    pub(crate) external_id: String,
    /// Session tags for an assumed role.
    pub(crate) session_tags: Option<BTreeMap<String, String>>,
    /// ARN or serial number of the MFA device for a session token.
    pub(crate) mfa_serial_number: String,
    /// TTL of temporary credentials if the request has no `ttl`; 0 for one hour.
    pub(crate) default_sts_ttl: Seconds,
    /// Maximum TTL of temporary credentials; 0 for the mount's maximum.
    pub(crate) max_sts_ttl: Seconds,
}

#[derive(Deserialize, JsonSchema)]
struct Write {
    /// Name of the role.
    name: String,
    /// Deprecated way to set `policy_document`. It replaces the whole role.
    #[serde(default)]
    policy: String,
    /// Deprecated way to set `role_arns` or `policy_arns`. It replaces the whole role.
    #[serde(default)]
    arn: String,
    #[serde(flatten)]
    changes: Changes<Settings>,
}

/// Returns the items of a list that may be unset.
pub(crate) fn items(list: &Option<Vec<String>>) -> &[String] {
    list.as_deref().unwrap_or_default()
}

impl Role {
    /// Returns the type of the credentials for a request to this endpoint.
    pub(crate) fn credential_type(&self, requested: IssuingPath) -> Result<CredentialType> {
        let kind = match self.settings.credential_type.as_str() {
            EITHER_TYPE if requested == IssuingPath::Sts => CredentialType::FederationToken,
            _ => self.settings.parse_type()?,
        };

        let legacy_path =
            if kind == CredentialType::IamUser { IssuingPath::Creds } else { IssuingPath::Sts };
        if self.is_legacy && requested != legacy_path {
            let path = if legacy_path == IssuingPath::Creds { "creds" } else { "sts" };
            return Err(Error::invalid(format!(
                "a role with the old parameter arn serves only {path}/; use that path, or write the \
                 role with credential_type"
            )));
        }
        Ok(kind)
    }
}

/// Returns the parameters that the deprecated parameter `policy` stands for.
fn split_policy(policy: &Value) -> Option<Implied> {
    if policy == "" {
        return None;
    }
    Some(vec![("policy_document", policy.clone()), ("credential_type", EITHER_TYPE.into())])
}

/// Returns the parameters that the deprecated parameter `arn` stands for.
fn split_arn(arn: &Value) -> Option<Implied> {
    let (name, kind) = match iam_resource(arn.as_str()?)? {
        "role" => ("role_arns", "assumed_role"),
        "policy" => ("policy_arns", "iam_user"),
        _ => return None,
    };
    Some(vec![(name, json!([arn])), ("credential_type", kind.into())])
}

impl Settings {
    /// Parses `credential_type`. [`EITHER_TYPE`] counts as `iam_user`.
    fn parse_type(&self) -> Result<CredentialType> {
        Ok(match self.credential_type.as_str() {
            "iam_user" | EITHER_TYPE => CredentialType::IamUser,
            "assumed_role" => CredentialType::AssumedRole,
            "federation_token" => CredentialType::FederationToken,
            "session_token" => CredentialType::SessionToken,
            _ => {
                return Err(Error::invalid(
                    "credential_type must be iam_user, assumed_role, federation_token or \
                     session_token",
                ));
            }
        })
    }

    pub(crate) fn validate(&mut self) -> Result<()> {
        self.policy_document = policy_document::compact(&self.policy_document)?;
        self.check_sizes()?;
        self.check_type()?;

        if self.max_sts_ttl.0 > 0 && self.default_sts_ttl > self.max_sts_ttl {
            return Err(Error::invalid("default_sts_ttl cannot be greater than max_sts_ttl"));
        }
        check_user_path(&self.user_path)?;

        let boundary = &self.permissions_boundary_arn;
        if !boundary.is_empty() && iam_resource(boundary) != Some("policy") {
            return Err(Error::invalid(
                "permissions_boundary_arn must be the ARN of an IAM policy",
            ));
        }
        Ok(())
    }

    /// Refuses the parameters that the type of the credentials would ignore.
    fn check_type(&self) -> Result<()> {
        let Some(name) = self.ignored_parameter(self.parse_type()?) else { return Ok(()) };
        Err(Error::invalid(format!(
            "{name} is not valid with the credential_type {}; set it to an empty value",
            self.credential_type
        )))
    }

    /// Returns the first parameter that is set, although `kind` does not use it.
    fn ignored_parameter(&self, kind: CredentialType) -> Option<&'static str> {
        let is_user = kind == CredentialType::IamUser;
        let is_assumed = kind == CredentialType::AssumedRole;
        let has_sts = !is_user || self.credential_type == EITHER_TYPE;
        let has_policies = kind != CredentialType::SessionToken;

        let parameters = [
            ("default_sts_ttl", !has_sts && self.default_sts_ttl.0 > 0),
            ("max_sts_ttl", !has_sts && self.max_sts_ttl.0 > 0),
            ("user_path", !is_user && !self.user_path.is_empty()),
            ("permissions_boundary_arn", !is_user && !self.permissions_boundary_arn.is_empty()),
            ("role_arns", !is_assumed && !items(&self.role_arns).is_empty()),
            ("external_id", !is_assumed && !self.external_id.is_empty()),
            ("session_tags", !is_assumed && self.session_tags.iter().any(|it| !it.is_empty())),
            ("policy_document", !has_policies && !self.policy_document.is_empty()),
            ("policy_arns", !has_policies && !items(&self.policy_arns).is_empty()),
            ("iam_groups", !has_policies && !items(&self.iam_groups).is_empty()),
        ];
        parameters.into_iter().find(|(_, is_ignored)| *is_ignored).map(|(name, _)| name)
    }

    fn check_sizes(&self) -> Result<()> {
        check_list("policy_arns", items(&self.policy_arns))?;
        check_list("iam_groups", items(&self.iam_groups))?;
        check_list("role_arns", items(&self.role_arns))?;

        check_tags("iam_tags", self.iam_tags.as_ref())?;
        check_tags("session_tags", self.session_tags.as_ref())?;

        check_text("permissions_boundary_arn", &self.permissions_boundary_arn)?;
        check_text("external_id", &self.external_id)?;
        check_text("mfa_serial_number", &self.mfa_serial_number)
    }
}

fn check_text(name: &str, text: &str) -> Result<()> {
    check_size(name, text.len(), TEXT_BYTES_MAX, "bytes")
}

fn check_list(name: &str, list: &[String]) -> Result<()> {
    check_size(name, list.len(), ITEMS_MAX, "items")?;
    list.iter().try_for_each(|item| check_text(name, item))
}

fn check_tags(name: &str, tags: Option<&BTreeMap<String, String>>) -> Result<()> {
    let Some(tags) = tags else { return Ok(()) };

    check_size(name, tags.len(), ITEMS_MAX, "tags")?;
    for (key, value) in tags {
        check_text(name, key)?;
        check_text(name, value)?;
    }
    Ok(())
}

fn check_user_path(path: &str) -> Result<()> {
    let has_slashes = path.starts_with('/') && path.ends_with('/');
    let fits = path.len() <= PATH_BYTES_MAX && path.bytes().all(|it| it.is_ascii_graphic());
    if path.is_empty() || (has_slashes && fits) {
        return Ok(());
    }

    Err(Error::invalid(format!(
        "user_path must begin and end with \"/\", and have at most {PATH_BYTES_MAX} visible ASCII \
         characters"
    )))
}

/// Returns the kind of the resource in an ARN of IAM, such as `role`.
fn iam_resource(arn: &str) -> Option<&str> {
    match arn.splitn(6, ':').collect::<Vec<_>>().as_slice() {
        ["arn", _, "iam", _, _, resource] => Some(resource.split_once('/')?.0),
        _ => None,
    }
}

pub(crate) fn routes(routes: &mut Routes<AwsEngine>) {
    routes.at("roles", "Lists the roles.").list_records(Resource::new(ROLES));
    routes
        .at("roles/:name", "Manages a role.")
        // Policies also check the parameters that `arn` and `policy` stand for.
        .splitting(&[("arn", split_arn), ("policy", split_policy)])
        .read(read)
        .write(write)
        .delete_record(Resource::new(ROLES))
        // The deletion warns that the role's credentials stay valid.
        .revoking_nothing();
}

async fn read(_: &AwsEngine, cx: Context<'_>, input: Named) -> Result<Reply<Settings>> {
    Reply::found(ROLES.get(cx.view, &input.name).await?.map(|role| role.settings))
}

/// Returns the settings for the deprecated parameter `policy` or `arn`.
///
/// These settings replace all of `before`. So this fails if the write would clear a setting for
/// which the caller's policies forbid an empty value, or a restriction that the write does not name.
fn legacy_settings(
    cx: &Context<'_>,
    before: &Settings,
    policy: String,
    arn: String,
) -> Result<Settings> {
    let invalid = || Error::invalid("set either policy, or arn to an IAM role or policy");
    let implied = match (policy.as_str(), arn.as_str()) {
        (_, "") => split_policy(&policy.into()),
        ("", _) => split_arn(&arn.into()),
        _ => None,
    };
    let given = Value::from_iter(implied.ok_or_else(invalid)?);

    let path = format!("{}{}", cx.mount.path, cx.path);
    for (name, old) in json!(before).as_object().into_iter().flatten() {
        let is_empty = [json!(null), json!(""), json!(0), json!([]), json!({})].contains(old);
        let empty = if old.is_number() { json!(0) } else { json!("") };
        if !is_empty && given.get(name).is_none() && cx.grant.forbids(&path, name, &empty) {
            let why = format!(
                "permission denied: policy and arn remove {name}, which your policies protect; use \
                 policy_document, policy_arns or role_arns"
            );
            return Err(Error::new(Code::PermissionDenied, why));
        }
    }

    let new: Settings = serde_json::from_value(given).map_err(|_| invalid())?;
    let loses = |old: &Option<Vec<String>>, new: &Option<Vec<String>>| {
        !items(old).is_empty() && items(new).is_empty()
    };
    // A policy can deny actions, and limits temporary credentials.
    let restrictions = [
        ("policy_document", !before.policy_document.is_empty() && new.policy_document.is_empty()),
        ("policy_arns", loses(&before.policy_arns, &new.policy_arns)),
        ("iam_groups", loses(&before.iam_groups, &new.iam_groups)),
        ("permissions_boundary_arn", !before.permissions_boundary_arn.is_empty()),
        ("mfa_serial_number", !before.mfa_serial_number.is_empty()),
        ("default_sts_ttl", (1..3600).contains(&before.default_sts_ttl.0)),
        ("max_sts_ttl", (1..cx.mount.max_ttl.as_secs()).contains(&before.max_sts_ttl.0)),
    ];
    cx.check_omissions(&new, restrictions)?;
    Ok(new)
}

/// Reports whether a write sets nothing apart from `policy` or `arn`. It may name what it clears.
fn sets_nothing(changes: Changes<Settings>) -> Result<bool> {
    let mut settings = changes.apply(None)?;
    for list in [&mut settings.policy_arns, &mut settings.iam_groups] {
        list.take_if(|it| it.is_empty());
    }
    Ok(settings == Settings::default())
}

async fn write(_: &AwsEngine, cx: Context<'_>, input: Write) -> Result<Reply> {
    let Write { name, policy, arn, changes } = input;
    check_name(&name)?;

    let before = ROLES.get(cx.view, &name).await?;
    let mut role = if policy.is_empty() && arn.is_empty() {
        let before = before.map(|role| role.settings);
        Role { settings: changes.apply(before.as_ref())?, is_legacy: false }
    } else if sets_nothing(changes)? {
        // A legacy role has only one policy or ARN and no restrictions. Replacing it cannot remove
        // a protected setting, so its settings need no check.
        let before = before.filter(|role| !role.is_legacy).map(|role| role.settings);
        let settings = legacy_settings(&cx, &before.unwrap_or_default(), policy, arn)?;
        Role { settings, is_legacy: true }
    } else {
        return Err(Error::invalid(
            "policy and arn cannot be combined with other parameters; use policy_document, \
             policy_arns or role_arns",
        ));
    };

    role.settings.validate()?;
    ROLES.put(cx.view, &name, &role)?;
    if role.is_legacy {
        let text = "policy and arn are deprecated; write the role with credential_type";
        return Ok(Reply::warning(text));
    }
    Ok(Reply::none())
}
