//! `login -method=kubernetes`: logs in with the pod's service account token.

use serde_json::Value;
use terminal::{Failure, Outcome, pairs, show::Secret};

use super::{Attempt, Method};

pub(super) const METHOD: Method = Method {
    name: "kubernetes",
    help: "Logs in with a Kubernetes service account token. In a pod, the command reads \
           the pod's token.\n\n    \
           $ strongroom login -method=kubernetes role=web\n\n\
           Configuration:\n\n  \
           role=<string>         Name of the role.\n  \
           jwt=<string>          The token, or @FILE.\n  \
           token_path=<string>   File with the token, such as a projected volume.\n  \
           mount=<string>        Path of the auth method. The default is kubernetes.",
    login,
};

fn login(attempt: &mut Attempt<'_>) -> Outcome<Secret> {
    let mut fields = attempt.fields()?;
    let path = fields.remove("token_path");
    if !fields.contains_key("jwt") {
        let folder = kubernetes::service_account_directory(&plugin_api::variables::get);
        let own = folder.join("token").display().to_string();
        let path = path.as_ref().and_then(Value::as_str).unwrap_or(&own);
        let jwt = pairs::read_file(path).map_err(|why| {
            Failure::Local(format!(
                "Error authenticating: cannot read the token {path}: {why}; outside a pod, give \
                 jwt or token_path"
            ))
        })?;
        fields.insert("jwt".to_owned(), jwt.trim().into());
    }
    attempt.send("login", fields)
}
