//! The identities of Azure, and the choice of one by settings and variables.

use std::{collections::BTreeMap, path::PathBuf};

use plugin_api::{Result, Settings, settings::invalid};
use watched::Credential;

use super::metadata::MetadataCredential;
use crate::Variables;

/// Folder in which the agent of Azure Arc writes its challenges.
const ARC_TOKEN_DIRECTORY: &str = "/var/opt/azcmagent/tokens";

/// The Azure identity that asks for access tokens.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Identity {
    /// A Microsoft Entra application that logs in with a client secret.
    Secret(Application, Credential),
    /// A Microsoft Entra application that logs in with a client certificate.
    Certificate(Application, CertificateSource),
    /// Workload identity: an Azure application that logs in with the token in this file, such as
    /// the token of a Kubernetes pod.
    Workload(Application, PathBuf),
    /// An identity that Azure has assigned to the machine or service.
    Managed(ManagedIdentity),
    /// The identity of a server that Azure Arc manages.
    Arc(ArcAgent),
}

/// The agent of Azure Arc on this machine.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct ArcAgent {
    /// URL at which the agent issues access tokens.
    pub endpoint: String,
    /// Folder in which the agent writes its challenges.
    pub token_directory: PathBuf,
}

/// An application in Microsoft Entra.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Application {
    /// ID or domain of the tenant.
    pub tenant_id: String,
    /// ID of the application.
    pub client_id: String,
}

/// A client certificate with its private key, in PEM or PKCS#12 format.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct CertificateSource {
    /// Where the certificate is.
    pub location: CertificateLocation,
    /// Password of a PKCS#12 file, or passphrase of a PEM key.
    pub password: Credential,
}

/// The location of a client certificate.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum CertificateLocation {
    /// A file.
    File(PathBuf),
    /// Inline client certificate: PEM text, or a PKCS#12 file in base64.
    Text(Credential),
}

/// An Azure managed identity that logs in.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum ManagedIdentity {
    /// The identity of the machine itself.
    SystemAssigned,
    /// A user-assigned identity with this client ID.
    ClientId(String),
    /// A user-assigned identity with this resource ID.
    ResourceId(String),
}

/// The settings and the environment variables that describe an identity.
struct Source<'a> {
    settings: &'a mut Settings,
    environment: &'a dyn Fn(&str) -> Option<String>,
}

impl Identity {
    /// Chooses an identity, and removes its settings from `settings`. They have the same names as
    /// in Vault's seal `azurekeyvault`.
    pub fn choose(
        settings: &mut Settings,
        environment: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Self> {
        Source { settings, environment }.identity()
    }

    /// Returns the identity that the variables `AZURE_…` describe. An application needs a tenant and
    /// a client ID. Without them, the result is a managed identity. The token of a pod comes before a
    /// certificate.
    pub fn from_variables(variables: &Variables) -> Result<Self> {
        let mut settings = BTreeMap::new();
        for name in ["tenant_id", "client_id", "client_secret"] {
            let value = variables.get(&format!("AZURE_{}", name.to_ascii_uppercase()));
            // A client of the API may have given the value. The prefix `string://` keeps it from
            // naming a file or a variable of the server.
            settings.extend(value.map(|value| (name.to_owned(), format!("string://{value}"))));
        }
        if !(settings.contains_key("tenant_id") && settings.contains_key("client_id")) {
            settings.insert("auth_method".to_owned(), "managed_identity".to_owned());
        }

        let is_ignored = |name: &str| match name {
            "AZURE_CLIENT_CERTIFICATE_PATH" => variables.contains_key("AZURE_FEDERATED_TOKEN_FILE"),
            // `managed_or_arc` would refuse a client ID with Azure Arc at once. Hiding this
            // variable delays the error until a token is needed, when the SDK refuses the ID.
            "IMDS_ENDPOINT" => variables.contains_key("AZURE_CLIENT_ID"),
            _ => false,
        };
        let environment = |name: &str| variables.get(name).filter(|_| !is_ignored(name)).cloned();
        Self::choose(&mut Settings::new(settings), &environment)
    }
}

impl Source<'_> {
    /// Returns an environment variable that is not empty.
    fn variable(&self, name: &str) -> Option<String> {
        (self.environment)(name).filter(|value| !value.is_empty())
    }

    /// Removes a setting and returns its value. Resolves `env://NAME` and `file://PATH`.
    fn take(&mut self, name: &str) -> Result<Option<String>> {
        let value = self.settings.take_secret(name, self.environment)?;
        Ok(value.map(|value| value.expose().clone()))
    }

    /// Removes a setting that holds a secret. The result follows changes of the file that it may
    /// name.
    fn credential(&mut self, name: &str) -> Result<Option<Credential>> {
        Credential::take(self.settings, name, self.environment)
    }

    fn require(&mut self, name: &str, reason: &str) -> Result<String> {
        match self.take(name)? {
            Some(value) => Ok(value),
            None => invalid(name, &format!("is missing; {reason}")),
        }
    }

    /// Chooses the Azure identity in the same order as Vault.
    fn identity(&mut self) -> Result<Identity> {
        let secret = self.credential("client_secret")?;
        let certificate = self.certificate()?;
        let token_file = self.variable("AZURE_FEDERATED_TOKEN_FILE").map(PathBuf::from);
        let method = self.take("auth_method")?.unwrap_or_default().to_ascii_lowercase();

        let identity = match (method.as_str(), secret, certificate, token_file) {
            ("" | "default" | "environment" | "client_secret", Some(secret), ..) => {
                Identity::Secret(self.application()?, secret)
            }
            ("" | "default" | "environment" | "certificate", _, Some(certificate), _) => {
                Identity::Certificate(self.application()?, certificate)
            }
            ("" | "default" | "workload_identity", _, _, Some(file)) => {
                Identity::Workload(self.application()?, file)
            }
            ("" | "default" | "managed_identity", ..) => self.managed_or_arc()?,
            ("client_secret", ..) => return invalid("client_secret", "is missing; set it"),
            ("certificate", ..) => return invalid("cert_path", "is missing; set it"),
            ("workload_identity", ..) => {
                return invalid("auth_method", "needs the variable AZURE_FEDERATED_TOKEN_FILE");
            }
            ("environment", ..) => {
                return invalid(
                    "auth_method",
                    "needs the variable AZURE_CLIENT_SECRET or AZURE_CLIENT_CERTIFICATE_PATH",
                );
            }
            _ => {
                return invalid(
                    "auth_method",
                    "must be client_secret, certificate, workload_identity, managed_identity, \
                     environment or default",
                );
            }
        };

        // The chosen identity may not need these settings. They are removed, so that they do not
        // count as unknown.
        for unused in
            ["tenant_id", "client_id", "resource_id", "managed_id_kind", "arc_token_directory"]
        {
            self.settings.take(unused);
        }
        Ok(identity)
    }

    fn application(&mut self) -> Result<Application> {
        let reason = "an application needs it";
        let tenant_id = self.require("tenant_id", reason)?;
        let client_id = self.require("client_id", reason)?;
        Ok(Application { tenant_id, client_id })
    }

    /// Reads the client certificate from `cert_path`, `cert_bytes` or the variable, in this order.
    fn certificate(&mut self) -> Result<Option<CertificateSource>> {
        let path = self.take("cert_path")?;
        let text = self.credential("cert_bytes")?.map(CertificateLocation::Text);
        let password = self.credential("cert_password")?;

        let path = path.or_else(|| match text {
            Some(_) => None,
            None => self.variable("AZURE_CLIENT_CERTIFICATE_PATH"),
        });
        let password = password.unwrap_or_else(|| {
            self.variable("AZURE_CLIENT_CERTIFICATE_PASSWORD").unwrap_or_default().into()
        });

        let location = path.map(|path| CertificateLocation::File(path.into())).or(text);
        Ok(location.map(|location| CertificateSource { location, password }))
    }

    /// Chooses the agent of Azure Arc if its variables are set, or else another managed identity.
    fn managed_or_arc(&mut self) -> Result<Identity> {
        let identity = self.managed()?;

        let is_arc =
            self.variable("IMDS_ENDPOINT").is_some() && self.variable("IDENTITY_HEADER").is_none();
        let Some(endpoint) = self.variable("IDENTITY_ENDPOINT").filter(|_| is_arc) else {
            MetadataCredential::warn_if_needed();
            return Ok(Identity::Managed(identity));
        };

        // The agent would ignore the ID, and the server would use another identity than configured.
        let problem = "selects a user-assigned identity, but a server of Azure Arc has only a \
                       system-assigned one; remove the setting and its variable";
        match identity {
            ManagedIdentity::ClientId(_) => invalid("client_id", problem),
            ManagedIdentity::ResourceId(_) => invalid("resource_id", problem),
            ManagedIdentity::SystemAssigned => {
                let folder = self.take("arc_token_directory")?;
                let token_directory = folder.as_deref().unwrap_or(ARC_TOKEN_DIRECTORY).into();
                Ok(Identity::Arc(ArcAgent { endpoint, token_directory }))
            }
        }
    }

    /// Chooses a managed identity by `client_id` or `resource_id`, or else the machine's own.
    fn managed(&mut self) -> Result<ManagedIdentity> {
        let kind = self.take("managed_id_kind")?.unwrap_or_default().to_ascii_lowercase();
        let client = self.take("client_id")?;
        let resource = self.take("resource_id")?;

        match (kind.as_str(), client, resource) {
            ("" | "client_id", Some(id), _) => Ok(ManagedIdentity::ClientId(id)),
            ("" | "resource_id", _, Some(id)) => Ok(ManagedIdentity::ResourceId(id)),
            ("", None, None) => Ok(ManagedIdentity::SystemAssigned),
            ("client_id", ..) => invalid("client_id", "is missing; managed_id_kind needs it"),
            ("resource_id", ..) => invalid("resource_id", "is missing; managed_id_kind needs it"),
            _ => invalid("managed_id_kind", "must be client_id or resource_id"),
        }
    }
}
