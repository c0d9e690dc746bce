//! The tenant of a mount, which signs the access tokens of logins.

use std::time::Duration;

use cloud::azure::{self, Identity, Login};
use jose::{Algorithm, Claims, Issuer, Jwt, Source};
use sdk::{
    Error, MountInfo, Reply, Result,
    http::{Client, Settings},
};
use serde_json::Value;

use crate::{config::Config, manager::Manager, resource_id::ResourceId};

/// Clock skew that the server tolerates in the times of a token.
pub(crate) const LEEWAY: Duration = Duration::from_secs(60);

/// The audiences of Resource Manager in all clouds. A token for one of them names the machine that
/// has requested it. A token for an application of the tenant does not.
const MANAGER_AUDIENCES: [&str; 6] = [
    "https://management.azure.com",
    "https://management.core.windows.net",
    "https://management.chinacloudapi.cn",
    "https://management.core.chinacloudapi.cn",
    "https://management.usgovcloudapi.net",
    "https://management.core.usgovcloudapi.net",
];
/// Explains what a token cannot prove if its audience is not Resource Manager.
pub(crate) const UNPROVEN_RESOURCE: &str = "a token that does not name its machine proves a \
    subscription, resource group, location or scale set only for the system-assigned identity of \
    the named resource; for other identities, set resource to the URL of Azure Resource Manager";

/// The clients for one configuration.
pub(crate) struct Tenant {
    pub(crate) config: Config,
    manager: Manager,
    issuer: Issuer,
    audience: String,
}

/// The claims of a verified token.
pub(crate) struct Token {
    pub(crate) object_id: String,
    pub(crate) groups: Vec<String>,
    /// The resource that has asked for the token, such as a machine.
    pub(crate) host: Option<ResourceId>,
    /// The user-assigned identity that the token is for.
    pub(crate) identity: Option<ResourceId>,
    /// Whether the audience is Resource Manager, so that the token of a machine has a `host`.
    pub(crate) is_for_manager: bool,
    pub(crate) claims: Claims,
}

impl Tenant {
    /// Checks a configuration, whose empty fields come from the variables of the server.
    pub(crate) fn new(config: Config) -> Result<Self> {
        let invalid = |error: plugin_api::Error| Error::invalid(error.message);
        let mut variables = cloud::process_variables();
        for (name, value) in [
            ("AZURE_TENANT_ID", config.tenant_id.as_str()),
            ("AZURE_AD_RESOURCE", &config.resource),
            ("AZURE_ENVIRONMENT", &config.environment),
            ("AZURE_CLIENT_ID", &config.client_id),
            ("AZURE_CLIENT_SECRET", config.client_secret.expose()),
        ] {
            if !value.trim().is_empty() {
                variables.insert(name.to_owned(), value.trim().to_owned());
            }
        }

        let required = |name: &str, field: &str| {
            let missing = || Error::invalid(format!("{field} is required; write it to config"));
            variables.get(name).cloned().ok_or_else(missing)
        };
        let tenant = required("AZURE_TENANT_ID", "tenant_id")?;
        let is_allowed = |it: char| it.is_ascii_alphanumeric() || matches!(it, '-' | '.');
        if tenant.starts_with('.') || !tenant.chars().all(is_allowed) {
            return Err(Error::invalid("tenant_id must be the ID or the domain of a tenant"));
        }
        let audience = required("AZURE_AD_RESOURCE", "resource")?;
        if variables.contains_key("AZURE_CLIENT_SECRET") {
            required("AZURE_CLIENT_ID", "with a client secret, client_id")?;
        }

        let environment = variables.get("AZURE_ENVIRONMENT").map(String::as_str);
        let azure::Endpoints { authority, management, .. } =
            azure::Endpoints::of(environment).map_err(invalid)?;
        let identity = Identity::from_variables(&variables).map_err(invalid)?;
        let login = Login::new(identity, &variables, authority, management).map_err(invalid)?;
        let source = Source::Discovery(format!("{}/{tenant}", login.authority()));
        Ok(Self {
            issuer: Issuer::new(Client::new(&Settings::default())?, source),
            manager: Manager::new(management, login, config.retries()),
            audience,
            config,
        })
    }

    /// Returns the client of Resource Manager, if the mount may use its identity.
    pub(crate) fn manager(&self, mount: &MountInfo) -> Result<&Manager> {
        if self.config.client_secret.expose().trim().is_empty() {
            mount.check_server_identity("set client_id and client_secret at config")?;
        }
        Ok(&self.manager)
    }

    /// Fails if the mount may not call Resource Manager, which roles with resource bounds need.
    /// Adds a warning to the reply if the audience lets only some identities prove their resource.
    pub(crate) fn check_resource_bounds(&self, mount: &MountInfo, reply: Reply) -> Result<Reply> {
        self.manager(mount)?;
        Ok(if self.is_for_manager() { reply } else { reply.with_warning(UNPROVEN_RESOURCE) })
    }

    fn is_for_manager(&self) -> bool {
        MANAGER_AUDIENCES.contains(&self.audience.trim_end_matches('/'))
    }

    /// Returns the queue in which `Context::once_at` runs the verification of a token. Tokens with
    /// a cached key have their own queue, so they are accepted while the issuer hangs.
    pub(crate) fn destination(&self, jwt: &Jwt) -> &'static str {
        Issuer::destination(std::slice::from_ref(&self.issuer), jwt)
    }

    /// Checks the signature, the issuer and the audience of a token. The caller checks its times.
    pub(crate) async fn verify(&self, jwt: &Jwt) -> Result<Token> {
        let claims = self.issuer.verify(jwt, &[Algorithm::Rs256]).await?;
        // All tenants have the same keys, so only the issuer tells them apart.
        if claims.text("iss") != Some(self.issuer.discovery().await?.issuer.as_str()) {
            return Err(Error::invalid(
                "the token has another issuer; it must be a token of version 1 of the tenant",
            ));
        }

        if !claims.audiences().contains(&self.audience.as_str()) {
            let text = format!("the token must be for the resource {:?}", self.audience);
            return Err(Error::invalid(text));
        }

        let object_id = claims.text("oid").filter(|it| !it.is_empty()).map(str::to_owned);
        let (Some(object_id), Some(_)) = (object_id, claims.time("exp")?) else {
            return Err(Error::invalid("the token lacks the claim oid or exp"));
        };

        // `xms_az_rid` names the host. `xms_mirid` names a user-assigned identity, or the host
        // itself if the identity is system-assigned.
        let mut host = resource_in(&claims, "xms_az_rid")?;
        let mut identity = None;
        match resource_in(&claims, "xms_mirid")? {
            Some(assigned) if assigned.is_identity() => identity = Some(assigned),
            own => host = host.or(own),
        }

        Ok(Token {
            object_id,
            groups: groups_in(&claims),
            host,
            identity,
            is_for_manager: self.is_for_manager(),
            claims,
        })
    }
}

/// Returns the resource that a claim names, if the token has the claim.
fn resource_in(claims: &Claims, claim: &str) -> Result<Option<ResourceId>> {
    let Some(text) = claims.text(claim) else { return Ok(None) };
    match ResourceId::parse(text) {
        Some(id) => Ok(Some(id)),
        None => Err(Error::invalid(format!("the claim {claim} is not the ID of a resource"))),
    }
}

fn groups_in(claims: &Claims) -> Vec<String> {
    let groups = claims.0.get("groups").and_then(Value::as_array).into_iter().flatten();
    let groups = groups.filter_map(Value::as_str).filter(|it| !it.is_empty());
    groups.map(str::to_owned).collect()
}
