//! The settings and credentials of Azure Blob Storage.

use std::{future::ready, sync::Arc};

use cloud::{
    Http, Variables,
    azure::{Endpoints, Identity, Login},
    cache::{Cache, classified},
};
use object_store::{
    azure::{
        AzureAccessKey, AzureAuthorizer, AzureCredential, AzureCredentialProvider,
        MicrosoftAzureBuilder,
    },
    client::{HttpRequestBody, HttpService},
    path::Path,
};
use plugin_api::{Error, Result, Settings, settings::invalid};
use reqwest::Url;
use watched::{Credential, Watched};

use super::{Context, base, header_value, no_retries, parse_endpoint, take_name, tokens::Tokens};
use crate::{Bucket, transport::Transport};

/// The resource for which the storage asks for access tokens, in all clouds.
const AUDIENCE: &str = "https://storage.azure.com";
/// Variables that describe the identity.
const LOGIN_VARIABLES: [&str; 11] = [
    "AZURE_AUTHORITY_HOST",
    "AZURE_CLIENT_CERTIFICATE_PASSWORD",
    "AZURE_CLIENT_CERTIFICATE_PATH",
    "AZURE_CLIENT_ID",
    "AZURE_CLIENT_SECRET",
    "AZURE_FEDERATED_TOKEN_FILE",
    "AZURE_POD_IDENTITY_AUTHORITY_HOST",
    "AZURE_TENANT_ID",
    "IDENTITY_ENDPOINT",
    "IDENTITY_HEADER",
    "IMDS_ENDPOINT",
];

/// Deletes blobs with single requests. `object_store` uses a batch, whose errors have no cause.
pub(crate) struct Container {
    url: Url,
    account: String,
    credentials: AzureCredentialProvider,
    transport: Transport,
}

/// Creates the client of a container. Sends no request.
pub(crate) fn open(settings: &mut Settings, context: &Context) -> Result<Bucket> {
    let account = take_name(settings, "accountName")?;
    let name = take_name(settings, "container")?;
    let cloud = take_cloud(settings)?;
    let url = take_service_url(settings, &account, &cloud)?;
    let network = context.network(None)?;

    let client_id = settings.take_filled("client_id");
    // An account key takes precedence over the identity of the machine, pod or application.
    let credentials = match context.secret(settings, "accountKey")? {
        Some(key) => {
            context.check_encryption(&url)?;
            account_key(key)?
        }
        None => {
            let login = choose_login(client_id, cloud.authority, context)?;
            token_cache(login, context.login_client(&network)?)
        }
    };

    let provider = Arc::new(Tokens(credentials.clone()));
    let transport = context.transport(network, move || credentials.note_rejection())?;
    let builder = MicrosoftAzureBuilder::new()
        .with_account(&account)
        .with_container_name(&name)
        .with_endpoint(base(&url).to_owned())
        .with_retry(no_retries())
        .with_http_connector(transport.clone())
        .with_credentials(provider);
    let store = builder.build().map_err(|error| Error::config(error.to_string()))?;

    let container = Container {
        url: parse_endpoint(&format!("{}/{name}", base(&url)), "https")?,
        account,
        credentials: store.credentials().clone(),
        transport,
    };
    let mut bucket = Bucket::new(store, format!("azure://{name}"), context);
    bucket.container = Some(Arc::new(container));
    Ok(bucket)
}

/// Removes the setting `environment`, and returns the addresses of that Azure cloud.
fn take_cloud(settings: &mut Settings) -> Result<Endpoints> {
    let environment = settings.require_filled("environment")?;
    Endpoints::of(Some(environment.trim())).or_else(|_| {
        let problem = "must be AzurePublicCloud, AzureUSGovernmentCloud or AzureChinaCloud; for \
                       another cloud, set endpoint instead";
        invalid("environment", problem)
    })
}

/// Removes the setting `endpoint`, and returns the URL of the account's blob service.
fn take_service_url(settings: &mut Settings, account: &str, cloud: &Endpoints) -> Result<Url> {
    if settings.take_filled("arm_endpoint").is_some() {
        let problem =
            "is not supported; remove it, and set endpoint to the URL of the blob service";
        return invalid("arm_endpoint", problem);
    }

    let endpoint = settings.take_filled("endpoint");
    let endpoint = endpoint.unwrap_or(format!("{account}.blob.{}", cloud.storage_domain));
    parse_endpoint(&endpoint, "https")
}

/// Returns the cache of an account key, which follows the changes of the key's file.
fn account_key(text: Credential) -> Result<Cache<AzureCredential>> {
    let key = Watched::new(move |files| {
        AzureAccessKey::try_new(text.read(files).expose().trim()).or_else(|_| {
            invalid("accountKey", "is not in base64; copy the key from the storage account")
        })
    })?;

    let changes = key.clone();
    // `None` means that the key does not expire.
    let fetch = move || ready(Ok((AzureCredential::AccessKey((*key.get()).clone()), None)));
    Ok(Cache::following(move || changes.version(), fetch))
}

/// Chooses the identity by the variables. The setting `client_id` replaces `AZURE_CLIENT_ID`.
fn choose_login(client_id: Option<String>, authority: &str, context: &Context) -> Result<Login> {
    let found = |name: &str| Some((name.to_owned(), context.variable(name)?));
    let mut variables: Variables = LOGIN_VARIABLES.into_iter().filter_map(found).collect();
    variables.extend(client_id.map(|id| ("AZURE_CLIENT_ID".to_owned(), id.trim().to_owned())));

    let has = |name| variables.contains_key(name);
    let is_pod = has("AZURE_FEDERATED_TOKEN_FILE");
    let has_credential =
        is_pod || has("AZURE_CLIENT_SECRET") || has("AZURE_CLIENT_CERTIFICATE_PATH");

    // The managed identity would take the place of the application, and may have more rights.
    if has_credential && !(has("AZURE_TENANT_ID") && has("AZURE_CLIENT_ID")) {
        let problem = "the login to Azure is incomplete; set AZURE_TENANT_ID and AZURE_CLIENT_ID";
        return Err(Error::config(problem));
    }

    // Unlike the seal, the storage prefers the token of a pod to a secret.
    if is_pod {
        variables.remove("AZURE_CLIENT_SECRET");
    }

    let login = Login::new(Identity::from_variables(&variables)?, &variables, authority, AUDIENCE)?;
    match variables.get("IDENTITY_ENDPOINT") {
        Some(url) => login.with_identity_endpoint(url),
        None => Ok(login),
    }
}

/// Returns the cache of the identity's access tokens.
fn token_cache(login: Login, http: Http) -> Cache<AzureCredential> {
    let login = Arc::new(login);
    Cache::new(move || {
        let http = http.clone();
        let login = login.clone();
        async move {
            let secret_settings = "AZURE_TENANT_ID, AZURE_CLIENT_ID and AZURE_CLIENT_SECRET";
            let token = login
                .token(&http, secret_settings)
                .await
                .map_err(|error| classified(&http, error))?;
            let text = header_value("the access token", token.secret.expose())?;
            Ok((AzureCredential::BearerToken(text), Some(token.expires)))
        }
    })
}

impl Container {
    /// Deletes a blob with its snapshots. Succeeds if the blob is missing.
    pub(crate) async fn delete(&self, path: &Path) -> object_store::Result<()> {
        let failed = |source| object_store::Error::Generic { store: "MicrosoftAzure", source };

        let mut url = self.url.clone();
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.extend(path.parts());
        }
        let request =
            http::Request::delete(url.as_str()).header("x-ms-delete-snapshots", "include");
        let mut request = request.body(HttpRequestBody::empty()).map_err(|it| failed(it.into()))?;

        let credential = self.credentials.get_credential().await?;
        AzureAuthorizer::new(&credential, &self.account).try_authorize(&mut request)?;

        // The transport returns all refusals as errors, except that for a missing blob.
        self.transport.call(request).await.map(drop).map_err(|it| failed(it.into()))
    }
}
