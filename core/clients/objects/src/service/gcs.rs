//! The settings and credentials of Google Cloud Storage.

use std::{
    future::ready,
    sync::Arc,
    time::{Duration, SystemTime},
};

use cloud::{
    cache::Cache,
    gcp::{CredentialSettings, Login},
};
use http::header::AUTHORIZATION;
use object_store::gcp::{GcpCredential, GoogleCloudStorageBuilder};
use plugin_api::{Error, Result, Settings};

use super::{Context, base, no_retries, parse_endpoint, take_name, tokens::Tokens};
use crate::Bucket;

/// Lifetime that the cache assumes for a token, because Google's library hides the real expiry. It
/// must be short: if renewals fail, the library returns a token until it expires.
const TOKEN_TIME: Duration = Duration::from_secs(40);

/// Creates the client of a bucket. Sends no request.
pub(crate) fn open(settings: &mut Settings, context: &Context) -> Result<Bucket> {
    let name = take_name(settings, "bucket")?;
    let url = parse_endpoint(&settings.require_filled("endpoint")?, "https")?;
    context.check_encryption(&url)?;

    let credentials = credentials(settings, context)?;
    let login = Arc::new(Login::new(credentials.clone()));
    let tokens = Tokens(match credentials.check() {
        Ok(()) => token_cache(login.clone()),
        Err(_) if credentials.disables_oauth() => {
            tracing::warn!(
                "requests to gs://{name} have no access token, because the key has \
                 \"disable_oauth\"; use a complete key unless the service is an emulator"
            );
            Cache::new(|| ready(Ok((GcpCredential { bearer: String::new() }, None))))
        }
        Err(error) => return Err(error),
    });

    let builder = GoogleCloudStorageBuilder::new()
        .with_bucket_name(&name)
        .with_base_url(base(&url))
        .with_retry(no_retries())
        .with_http_connector(context.transport(context.network(None)?, move || login.forget())?)
        .with_credentials(Arc::new(tokens));
    let store = builder.build().map_err(|error| Error::config(error.to_string()))?;
    Ok(Bucket::new(store, format!("gs://{name}"), context))
}

fn credentials(settings: &mut Settings, context: &Context) -> Result<CredentialSettings> {
    let names @ [text, path] = ["credentials", "credentials_file"];
    let text = context.secret(settings, text)?;
    let path = settings.take_filled(path);

    let is_inline = text.is_some();
    let mut found = CredentialSettings::find(text, path, names, &|name| context.variable(name))?;
    // A client of the API may have given the JSON. Other types of credentials could make the server
    // read files, call URLs or run programs.
    if is_inline {
        found.permit_only("service_account".to_owned(), "a key outside a file");
    }
    Ok(found)
}

/// Returns the cache of access tokens. With the short [`TOKEN_TIME`], it regularly asks `login`,
/// which has the real cache.
fn token_cache(login: Arc<Login>) -> Cache<GcpCredential> {
    Cache::new(move || {
        let login = login.clone();
        async move {
            // The new error drops the `retryable` flag of a refused login, which only the seal
            // wants.
            let headers = login.headers().await.map_err(|it| Error::new(it.kind, it.message))?;
            let value = headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok());
            let bearer = value.and_then(|value| value.split(' ').next_back()).unwrap_or_default();
            Ok((GcpCredential { bearer: bearer.to_owned() }, Some(SystemTime::now() + TOKEN_TIME)))
        }
    })
}
