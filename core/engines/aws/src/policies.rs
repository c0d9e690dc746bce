//! The session policy that limits temporary credentials.

use percent_encoding::percent_decode_str;
use sdk::{Error, Result};
use serde_json::{Value, json};

use crate::{
    api::Api,
    policy_document::not_json,
    roles::{Settings, items},
};

/// Returns the parameters of STS that limit a session to the policies of a role and of its groups.
pub(crate) async fn of_session(api: &Api<'_>, role: &Settings) -> Result<Vec<(String, String)>> {
    let mut arns = items(&role.policy_arns).to_vec();
    let mut documents = Vec::new();
    for group in items(&role.iam_groups) {
        arns.extend(attached_policies(api, group).await?);
        documents.extend(inline_policies(api, group).await?);
    }

    let mut parameters = Vec::new();
    for (number, arn) in (1..).zip(arns) {
        parameters.push((format!("PolicyArns.member.{number}.arn"), arn));
    }
    let document = session_document(documents, &role.policy_document)?;
    if !document.is_empty() {
        parameters.push(("Policy".to_owned(), document));
    }

    // Without a session policy, an assumed role would have all its permissions.
    if parameters.is_empty() && !items(&role.iam_groups).is_empty() {
        return Err(Error::invalid("the iam_groups of the role have no policies; attach one"));
    }
    Ok(parameters)
}

/// Returns the ARNs of the managed policies of a group.
async fn attached_policies(api: &Api<'_>, group: &str) -> Result<Vec<String>> {
    let path = "AttachedPolicies/member/PolicyArn";
    let arns = api.list("ListAttachedGroupPolicies", ("GroupName", group), path).await?;
    arns.ok_or_else(|| missing_group(group))
}

/// Returns the documents of the inline policies of a group.
async fn inline_policies(api: &Api<'_>, group: &str) -> Result<Vec<String>> {
    let owner = ("GroupName", group);
    let names = api.list("ListGroupPolicies", owner, "PolicyNames/member").await?;

    let mut documents = Vec::new();
    for name in names.ok_or_else(|| missing_group(group))? {
        let policy = api.iam("GetGroupPolicy", &[owner, ("PolicyName", &name)]).await?.ok()?;
        documents.push(decoded(policy.text("PolicyDocument")?));
    }
    Ok(documents)
}

fn missing_group(group: &str) -> Error {
    Error::invalid(format!("the IAM group {group:?} does not exist"))
}

/// Returns one document for the inline policies of a role and its groups, or an empty text.
fn session_document(mut documents: Vec<String>, of_role: &str) -> Result<String> {
    if documents.is_empty() {
        return Ok(of_role.to_owned());
    }

    if !of_role.is_empty() {
        documents.push(of_role.to_owned());
    }
    combined(&documents)
}

/// Decodes a percent-encoded policy from IAM. AWS emulators return plain JSON instead.
fn decoded(policy: String) -> String {
    if policy.starts_with('{') {
        return policy;
    }
    percent_decode_str(&policy).decode_utf8_lossy().into_owned()
}

/// Returns one policy with the statements of several.
fn combined(documents: &[String]) -> Result<String> {
    let mut statements = Vec::new();
    for document in documents {
        let mut policy: Value = exact_json::parse(document.as_bytes()).map_err(not_json)?;
        match policy.get_mut("Statement").map(Value::take) {
            Some(Value::Array(list)) => statements.extend(list),
            Some(single @ Value::Object(_)) => statements.push(single),
            _ => return Err(Error::invalid("a policy of the role or its groups has no Statement")),
        }
    }
    Ok(json!({"Version": "2012-10-17", "Statement": statements}).to_string())
}
