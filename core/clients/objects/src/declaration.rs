//! The descriptions and settings of the storage providers.

use cloud::settings::{ACCESS_KEY, CA_FILE, SECRET_KEY, SESSION_TOKEN};
use plugin_api::{
    Declaration, Placement, Properties, Setting,
    settings::{asked, optional, required},
};

use crate::Cloud;

const BUCKET: Setting = required("bucket", "The name of an existing bucket.");
const PATH: Setting = optional("path", "The prefix of all objects, up to 200 bytes.");
const PARALLEL: Setting =
    optional("max_parallel", "The maximum number of concurrent requests.").or("128");
const LEASE_TTL: Setting =
    optional("lease_ttl", "The TTL of a single server's lease, from `3s` to `60s`.").or("15s");
const HA_ENABLED: Setting =
    optional("ha_enabled", "Whether several nodes share the data, with an HA lock in it.")
        .or("false");

const S3: &[Setting] = &[
    BUCKET,
    asked("region", "The AWS region of the bucket.").or("us-east-1"),
    asked("endpoint", "The URL of the service, if it is not Amazon S3."),
    asked("s3_force_path_style", "Whether to use path-style URLs.").or("false"),
    ACCESS_KEY,
    SECRET_KEY,
    SESSION_TOKEN,
    optional("disable_ssl", "Uses HTTP for an endpoint without a scheme.").or("false"),
    optional("kms_key_id", "An AWS KMS key for server-side encryption."),
    optional("server_side_encryption", "`AES256` or `aws:kms`, instead of the bucket's default."),
    PATH,
    PARALLEL,
    HA_ENABLED,
    LEASE_TTL,
    CA_FILE,
];

const AZURE: &[Setting] = &[
    required("accountName", "The name of the storage account."),
    required("container", "The name of an existing container."),
    asked("accountKey", "The account's key; none is needed with a managed identity.").secret(),
    optional("client_id", "The client ID of a user-assigned identity."),
    optional(
        "environment",
        "The Azure cloud. The others are `AzureUSGovernmentCloud` and `AzureChinaCloud`.",
    )
    .or("AzurePublicCloud"),
    optional("endpoint", "The URL of the blob service, for example in Azure Stack Hub."),
    PATH,
    PARALLEL,
    HA_ENABLED,
    LEASE_TTL,
    CA_FILE,
];

const GCS: &[Setting] = &[
    BUCKET,
    asked("credentials_file", "A JSON credentials file, unless the machine has a service account."),
    optional("credentials", "A service account key as a JSON string.").secret(),
    optional("endpoint", "The URL of the service.").or("https://storage.googleapis.com"),
    PATH,
    PARALLEL,
    HA_ENABLED,
    LEASE_TTL,
    CA_FILE,
];

impl Cloud {
    /// Returns the declaration of the cloud's storage provider.
    pub const fn declaration(self) -> Declaration {
        let declaration = match self {
            Self::S3 => Declaration::new("A bucket in Amazon S3 or a compatible service.", S3),
            Self::Azure => Declaration::new("A container in Azure Blob Storage.", AZURE),
            Self::Gcs => Declaration::new("A bucket in Google Cloud Storage.", GCS),
        };
        declaration.with_properties(Properties::new(Placement::Shared).with_own_key_checks())
    }
}
