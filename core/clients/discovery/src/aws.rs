//! `provider=aws`: finds instances of EC2 or tasks of ECS by a tag.

mod client;
mod ec2;
mod ecs;

use std::sync::Arc;

use async_trait::async_trait;
use cloud::aws::{Credentials, check_region};
use outbound::Pause;
use plugin_api::{Error, Result};

use self::client::Client;
use crate::{
    keys::Keys,
    provider::{Peer, Provider, Session, Variables},
};

/// The checked settings of a search in AWS.
#[derive(Clone)]
pub(crate) struct Aws {
    service: Service,
    tag: Tag,
    /// URL that replaces the service's URL in the region.
    endpoint: Option<String>,
    ca_file: Option<String>,
    /// Credentials from the text of `auto_join`. Without them, the SDK looks for credentials.
    credentials: Option<Credentials>,
    /// Environment variables for the SDK. The key `region` replaces `AWS_REGION`.
    variables: Variables,
    /// The pause that AWS has requested with `Retry-After`. It outlasts a session.
    pause: Arc<Pause>,
}

#[derive(Clone)]
enum Service {
    Ec2(ec2::AddressType),
    Ecs(ecs::Scope),
}

#[derive(Clone)]
struct Tag {
    key: String,
    value: String,
}

struct Connection {
    client: Client,
    service: Service,
    tag: Tag,
}

impl Aws {
    pub(crate) fn new(keys: &mut Keys, mut variables: Variables) -> Result<Self> {
        let Some(key) = keys.take("tag_key") else {
            return Err(Error::config("provider=aws needs tag_key and tag_value"));
        };
        let address_type = ec2::AddressType::parse(keys.take("addr_type").as_deref())?;
        let service = match keys.take("service").as_deref() {
            None | Some("ec2") => Service::Ec2(address_type),
            Some("ecs") => Service::Ecs(ecs::Scope::new(keys)),
            Some(_) => return Err(Error::config("service must be ec2 or ecs")),
        };

        let credentials = take_credentials(keys)?;
        if let Some(region) = keys.take("region") {
            check_region(&region)?;
            variables.insert("AWS_REGION".to_owned(), region);
        }
        let endpoint = take_endpoint(keys, &variables, &service)?;
        let ca_file = keys.take("tls_ca_file");
        // Without an access key, the CA may serve the login.
        if let (Some(url), Some(_), Some(_)) = (&endpoint, &ca_file, &credentials) {
            plugin_api::plaintext::check("the endpoint", url, Some("tls_ca_file"))
                .map_err(Error::config)?;
        }

        Ok(Self {
            service,
            tag: Tag { key, value: keys.take("tag_value").unwrap_or_default() },
            endpoint,
            ca_file,
            credentials,
            variables,
            pause: Arc::default(),
        })
    }
}

fn take_credentials(keys: &mut Keys) -> Result<Option<Credentials>> {
    let token = keys.take("session_token");
    match (keys.take("access_key_id"), keys.take("secret_access_key")) {
        (Some(id), Some(secret)) => {
            Ok(Some(Credentials::new(id, secret, token, None, "auto_join")))
        }
        (None, None) => Ok(None),
        _ => Err(Error::config("set both access_key_id and secret_access_key, or neither")),
    }
}

/// Takes the key `endpoint`. Without it, uses the variable of the service, or that of all services.
fn take_endpoint(
    keys: &mut Keys,
    variables: &Variables,
    service: &Service,
) -> Result<Option<String>> {
    let of_service = format!("AWS_ENDPOINT_URL_{}", service.name().to_ascii_uppercase());
    let of_environment = variables.get(&of_service).or(variables.get("AWS_ENDPOINT_URL"));

    let endpoint = keys.take("endpoint").or(of_environment.cloned());
    endpoint.map(|url| cloud::endpoint(&url, "endpoint", &["http", "https"])).transpose()
}

impl Service {
    /// Returns the name of the service in host names and signatures.
    fn name(&self) -> &'static str {
        match self {
            Self::Ec2(_) => "ec2",
            Self::Ecs(_) => "ecs",
        }
    }
}

#[async_trait]
impl Provider for Aws {
    async fn connect(&self) -> Result<Box<dyn Session>> {
        let client = Client::connect(self).await?;
        Ok(Box::new(Connection { client, service: self.service.clone(), tag: self.tag.clone() }))
    }
}

#[async_trait]
impl Session for Connection {
    async fn peers(&self) -> Result<Vec<Peer>> {
        match &self.service {
            Service::Ec2(address_type) => ec2::peers(&self.client, &self.tag, *address_type).await,
            Service::Ecs(scope) => ecs::peers(&self.client, &self.tag, scope).await,
        }
    }
}
