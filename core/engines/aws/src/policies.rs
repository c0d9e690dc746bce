//! IAM policies in JSON, and the session policy that limits temporary credentials.

use percent_encoding::percent_decode_str;
use sdk::{Error, Result, check_size};
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use crate::{
    api::Api,
    roles::{Settings, items},
};

/// Maximum size of a policy. AWS has smaller limits, which depend on the use of the policy.
const POLICY_BYTES_MAX: usize = 128 << 10;

/// Checks the syntax of a policy, and removes the white space between its tokens.
pub(crate) fn compact(policy: &str) -> Result<String> {
    check_size("policy_document", policy.len(), POLICY_BYTES_MAX, "bytes")?;
    let policy = policy.trim_start_matches('\u{feff}').trim();
    if !policy.is_empty() {
        serde_json::from_str::<IgnoredAny>(policy).map_err(not_json)?;
    }
    let (mut is_in_string, mut is_escaped) = (false, false);
    let is_kept = |letter: &char| {
        is_in_string ^= *letter == '"' && !is_escaped;
        is_escaped = *letter == '\\' && !is_escaped;
        is_in_string || !letter.is_ascii_whitespace()
    };
    Ok(policy.chars().filter(is_kept).collect())
}

fn not_json(error: serde_json::Error) -> Error {
    Error::invalid(format!("cannot parse the policy document as JSON: {error}"))
}

/// Returns the parameters of STS that limit a session to the policies of a role and of its groups.
pub(crate) async fn of_session(api: &Api<'_>, role: &Settings) -> Result<Vec<(String, String)>> {
    let (mut arns, mut documents) = (items(&role.policy_arns).to_vec(), Vec::new());
    for group in items(&role.iam_groups) {
        let owner = ("GroupName", group.as_str());
        let missing = || Error::invalid(format!("the IAM group {group:?} does not exist"));
        let attached = "AttachedPolicies/member/PolicyArn";
        arns.extend(
            api.list("ListAttachedGroupPolicies", owner, attached).await?.ok_or_else(missing)?,
        );
        let names = api.list("ListGroupPolicies", owner, "PolicyNames/member").await?;
        for name in names.ok_or_else(missing)? {
            let policy = api.iam("GetGroupPolicy", &[owner, ("PolicyName", &name)]).await?.ok()?;
            documents.push(decoded(policy.text("PolicyDocument")?));
        }
    }
    let mut document = role.policy_document.clone();
    if !documents.is_empty() {
        documents.extend((!document.is_empty()).then_some(document));
        document = combined(&documents)?;
    }
    let arns =
        (1..).zip(arns).map(|(number, arn)| (format!("PolicyArns.member.{number}.arn"), arn));
    let parameters: Vec<_> =
        arns.chain((!document.is_empty()).then(|| ("Policy".to_owned(), document))).collect();
    // Without a session policy, an assumed role would have all its permissions.
    if parameters.is_empty() && !items(&role.iam_groups).is_empty() {
        return Err(Error::invalid("the iam_groups of the role have no policies; attach one"));
    }
    Ok(parameters)
}

/// Decodes a policy that IAM has returned in the encoding of URLs. Emulations return plain JSON.
fn decoded(policy: String) -> String {
    match policy.starts_with('{') {
        true => policy,
        false => percent_decode_str(&policy).decode_utf8_lossy().into_owned(),
    }
}

/// Returns one policy with the statements of several.
fn combined(documents: &[String]) -> Result<String> {
    let mut statements = Vec::new();
    for document in documents {
        let mut policy: Value = serde_json::from_str(document).map_err(not_json)?;
        match policy.get_mut("Statement").map(Value::take) {
            Some(Value::Array(list)) => statements.extend(list),
            Some(single @ Value::Object(_)) => statements.push(single),
            _ => return Err(Error::invalid("a policy of the role or its groups has no Statement")),
        }
    }
    Ok(json!({"Version": "2012-10-17", "Statement": statements}).to_string())
}
