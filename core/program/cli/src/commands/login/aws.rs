//! `login -method=aws`: signs a `GetCallerIdentity` request for AWS STS. The server sends that
//! request to STS, and learns the caller's identity from the response.

use super::Method;

pub(super) const METHOD: Method = Method {
    name: "aws",
    help: "Logs in with the credentials of an IAM user or role. They come from the arguments, the \
           AWS_* variables, a profile, the pod, the task or the instance. The server gets only a \
           signature, and never the secret key.\n\n    \
           $ strongroom login -method=aws role=web\n\n\
           Configuration:\n\n  \
           role=<string>                    Name of the role. The default is the IAM name.\n  \
           header_value=<string>            Value of the X-Vault-AWS-IAM-Server-ID header.\n  \
           region=<string>                  STS region, or auto. The default is us-east-1.\n  \
           aws_access_key_id=<string>       Access key ID.\n  \
           aws_secret_access_key=<string>   Secret access key.\n  \
           aws_security_token=<string>      Session token of temporary credentials.\n  \
           mount=<string>                   Path of the auth method. The default is aws.",
    #[cfg(feature = "auth-aws")]
    login: signing::login,
    #[cfg(not(feature = "auth-aws"))]
    login: super::attempt::with_fields,
};

#[cfg(feature = "auth-aws")]
mod signing {
    use base64::{Engine as _, prelude::BASE64_STANDARD};
    use cloud::{
        Http,
        aws::{self, Credentials, Environment, FORM, Signer},
    };
    use serde_json::{Map, Value, json};

    use super::super::Attempt;
    use terminal::{Failure, Outcome, show::Secret};

    const BODY: &str = "Action=GetCallerIdentity&Version=2011-06-15";
    /// The region for which the global endpoint of STS takes signatures.
    const GLOBAL_REGION: &str = "us-east-1";

    type Fields = Map<String, Value>;

    pub(super) fn login(attempt: &mut Attempt<'_>) -> Outcome<Secret> {
        let given = attempt.fields()?;
        let signing = async {
            let (credentials, region) = credentials(&given).await?;
            sign(&given, &credentials, &region)
        };
        let mut fields = attempt.session.block_on(signing)?;
        fields.extend(text(&given, "role").map(|role| ("role".to_owned(), role.into())));
        attempt.send("login", fields)
    }

    fn text<'a>(given: &'a Fields, name: &str) -> Option<&'a str> {
        given.get(name).and_then(Value::as_str).map(str::trim).filter(|it| !it.is_empty())
    }

    fn failure(cause: impl std::fmt::Display) -> Failure {
        Failure::Local(format!("Error authenticating: {cause}"))
    }

    /// Returns the credentials and the region. The arguments take precedence over the AWS
    /// environment.
    async fn credentials(given: &Fields) -> Outcome<(Credentials, String)> {
        let token = text(given, "aws_security_token").map(str::to_owned);
        let key = match (text(given, "aws_access_key_id"), text(given, "aws_secret_access_key")) {
            (Some(id), Some(secret)) => Some(Credentials::new(id, secret, token, None, "login")),
            (None, None) => None,
            _ => return Err(failure("give both aws_access_key_id and aws_secret_access_key")),
        };

        let region =
            Some(text(given, "region").unwrap_or(GLOBAL_REGION)).filter(|it| *it != "auto");
        let mut variables = cloud::process_variables();
        if let Some(region) = region {
            // Without this variable, the SDK would ask the instance metadata service for a region.
            variables.entry("AWS_REGION".to_owned()).or_insert_with(|| region.to_owned());
        }

        let http = Http::new(aws::ca_file(&variables).await, &variables).await;
        let http = http.map_err(|it| failure(it.message))?;
        let environment = Environment::load(&http, variables).await;

        let credentials = match key {
            Some(key) => Ok(key),
            None => {
                environment.credentials("set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY").await
            }
        };
        let region = region.map(str::to_owned).or_else(|| environment.region());
        let region = region.unwrap_or_else(|| GLOBAL_REGION.to_owned());
        Ok((credentials.map_err(|it| failure(it.message))?, region))
    }

    /// Signs the request for STS, and returns its parts as the parameters of the login.
    fn sign(given: &Fields, credentials: &Credentials, region: &str) -> Outcome<Fields> {
        aws::check_region(region).map_err(|it| failure(it.message))?;
        let url = match region {
            GLOBAL_REGION => "https://sts.amazonaws.com/".to_owned(),
            _ => format!("{}/", aws::url("sts", region)),
        };

        let mut headers = vec![FORM];
        headers.extend(text(given, "header_value").map(|it| ("x-vault-aws-iam-server-id", it)));
        let signer = Signer { credentials, service: "sts", region };
        let request = signer.post(&url, &headers, BODY.to_owned());
        let request = request.map_err(|it| failure(it.message))?;

        let headers = request.headers().iter().map(|(name, value)| {
            (name.to_string(), json!([String::from_utf8_lossy(value.as_bytes())]))
        });
        let headers = Value::Object(headers.collect()).to_string();
        let encoded = |text: &str| Value::from(BASE64_STANDARD.encode(text));
        Ok(Fields::from_iter([
            ("iam_http_request_method".to_owned(), "POST".into()),
            ("iam_request_url".to_owned(), encoded(&url)),
            ("iam_request_body".to_owned(), encoded(BODY)),
            ("iam_request_headers".to_owned(), encoded(&headers)),
        ]))
    }
}
