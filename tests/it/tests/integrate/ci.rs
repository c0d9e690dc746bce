//! Runs the manual's CI jobs, with a local issuer that signs the claims of GitHub and GitLab.

use serde_json::{Value, json};
use testkit::oidc::Provider;

use super::{all_steps, block, read_with_jwt, step, text, yaml};
use crate::{
    jwt::claims,
    machines::merged,
    page::{self, Page, Step},
    support::TestServer,
};

/// Returns steps in which a job reads the secret with the claims `bound`, and fails if any differs.
/// `job` returns the job's command for a JWT.
fn attempts(
    issuer: &Provider,
    audience: &Value,
    bound: &Value,
    job: impl Fn(&str) -> String,
) -> Vec<Step> {
    let mut valid = merged(claims("job", audience.clone()), bound);
    valid["iss"] = issuer.url().into();
    let mut steps = vec![step(&job(&issuer.sign(&valid)), "prints: s3cret")];
    for name in bound.as_object().unwrap().keys() {
        let mut other = valid.clone();
        other[name] = "other".into();
        steps.push(step(&job(&issuer.sign(&other)), &format!("fails: claim \"{name}\"")));
    }
    steps
}

/// Returns steps that send the requests of `vault-action`, with the workflow's inputs.
fn github(page: &Page, issuer: &Provider) -> Vec<Step> {
    let workflow = yaml(&block(page, "GitHub Actions", "yaml"));
    let inputs = &workflow[0]["jobs"]["deploy"]["steps"][1]["with"];
    let (path, key) = text(&inputs["secrets"]).split_once(' ').unwrap();
    let bound = json!({"repository_id": "123456", "ref": "refs/heads/main", "event_name": "push"});
    attempts(issuer, &inputs["jwtGithubAudience"], &bound, |jwt| {
        let read = read_with_jwt(text(&inputs["path"]), text(&inputs["role"]), jwt, path);
        format!("{read} | jq .data.data.{key}")
    })
}

/// Returns steps that run the script of the GitLab job.
fn gitlab(page: &Page, issuer: &Provider) -> Vec<Step> {
    let pipeline = yaml(&block(page, "GitLab CI/CD", "yaml"));
    let job = &pipeline[0]["deploy"];
    let script: Vec<_> = job["script"].as_array().unwrap().iter().map(text).collect();
    let bound = json!({
        "project_id": "123456", "ref": "main", "ref_type": "branch", "ref_protected": "true",
    });
    attempts(issuer, &job["id_tokens"]["ID_TOKEN"]["aud"], &bound, |jwt| {
        format!("(ID_TOKEN={jwt}; {})", script.join(" && "))
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_jobs_of_the_bound_branch_read_the_secret() {
    let (issuer, (server, _root)) = (Provider::start(), TestServer::dev().await);
    let page = Page::read("docs/integrate/ci.md")
        .replace("https://token.actions.githubusercontent.com", &issuer.url())
        .replace("https://gitlab.com", &issuer.url())
        .replace("./deploy.sh", "printenv API_KEY");
    let log_out = vec![step("rm .vault-token", "")];
    let steps = [all_steps(&page), log_out, github(&page, &issuer), gitlab(&page, &issuer)];
    page::run(&steps.concat(), &server);
}
