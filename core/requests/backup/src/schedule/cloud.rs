//! The settings of a schedule for the object storage of a cloud, with Vault Enterprise's names.

use sdk::{JsonSchema, Sensitive};
use serde::{Deserialize, Serialize};

/// Maximum length of a text setting, in bytes. A key of a Google service account has about 2,400.
const TEXT_BYTES_MAX: usize = 16 << 10;

/// The kind of destination of automatic snapshots.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum StorageType {
    /// A directory on the active node.
    #[default]
    Local,
    /// Amazon S3, or a compatible service.
    AwsS3,
    /// Azure Blob Storage.
    AzureBlob,
    /// Google Cloud Storage.
    GoogleGcs,
}

/// A value of a setting.
trait Setting: Sized {
    /// Returns the value without surrounding white space, or `None` for an empty text.
    fn cleaned(self) -> Option<Self>;

    fn bytes(&self) -> usize;
}

impl Setting for bool {
    fn cleaned(self) -> Option<Self> {
        Some(self)
    }

    fn bytes(&self) -> usize {
        0
    }
}

impl Setting for String {
    fn cleaned(self) -> Option<Self> {
        Some(sdk::trim(&self).to_owned()).filter(|text| !text.is_empty())
    }

    fn bytes(&self) -> usize {
        self.len()
    }
}

impl Setting for Sensitive {
    fn cleaned(self) -> Option<Self> {
        self.expose().to_owned().cleaned().map(Self::from)
    }

    fn bytes(&self) -> usize {
        self.expose().len()
    }
}

/// Defines [`CloudSettings`] from the settings of each storage type.
macro_rules! cloud_settings {
    ($($kind:ident { $($(#[$doc:meta])* $name:ident: $value:ty,)* })*) => {
        /// The settings of a schedule for a cloud. Only those of its storage type are set.
        #[derive(Clone, Debug, Default, Deserialize, Eq, JsonSchema, PartialEq, Serialize)]
        pub struct CloudSettings {
            $($(
                $(#[$doc])*
                #[serde(default, skip_serializing_if = "Option::is_none")]
                pub $name: Option<$value>,
            )*)*
        }

        impl CloudSettings {
            /// Applies the given settings, and removes those of other storage types. An empty text
            /// removes its setting.
            pub(super) fn update(&mut self, kind: StorageType, given: Self) -> Result<(), String> {
                $($(
                    if kind != StorageType::$kind {
                        self.$name = None;
                    } else if let Some(value) = given.$name {
                        check_length(stringify!($name), value.bytes())?;
                        self.$name = value.cleaned();
                    }
                )*)*
                Ok(())
            }
        }
    };
}

cloud_settings! {
    AwsS3 {
        /// Name of the S3 bucket.
        aws_s3_bucket: String,
        /// Region of the S3 bucket.
        aws_s3_region: String,
        /// AWS access key ID. Without it, the server uses its instance credentials.
        aws_access_key_id: Sensitive,
        /// AWS secret access key.
        aws_secret_access_key: Sensitive,
        /// Session token of temporary AWS credentials.
        aws_session_token: Sensitive,
        /// Endpoint of an S3-compatible service.
        aws_s3_endpoint: String,
        /// Whether to reach the S3 endpoint without TLS.
        aws_s3_disable_tls: bool,
        /// Whether to use path-style instead of virtual-hosted-style URLs.
        aws_s3_force_path_style: bool,
        /// Whether S3 encrypts the snapshots with a KMS key.
        aws_s3_enable_kms: bool,
        /// Whether S3 encrypts the snapshots with its own keys (AES256).
        aws_s3_server_side_encryption: bool,
        /// KMS key for aws_s3_enable_kms. The default is the key that AWS manages.
        aws_s3_kms_key: String,
    }
    AzureBlob {
        /// Name of the Azure container.
        azure_container_name: String,
        /// Name of the Azure storage account.
        azure_account_name: String,
        /// Source of the Azure credentials: "shared", "managed" or "environment".
        azure_auth_mode: String,
        /// Key of the Azure storage account, for the "shared" mode.
        azure_account_key: Sensitive,
        /// Client ID of a managed identity, for the "managed" mode.
        azure_client_id: String,
        /// Name of the Azure cloud, such as "AzureUSGovernmentCloud".
        azure_blob_environment: String,
        /// Custom Blob Storage endpoint URL.
        azure_endpoint: String,
    }
    GoogleGcs {
        /// Name of the GCS bucket.
        google_gcs_bucket: String,
        /// Google service account key as JSON. Without it, the server uses its instance
        /// credentials.
        google_service_account_key: Sensitive,
        /// Endpoint of a GCS-compatible service.
        google_endpoint: String,
        /// Whether to reach the GCS endpoint without TLS.
        google_disable_tls: bool,
    }
}

fn check_length(name: &str, bytes: usize) -> Result<(), String> {
    if bytes > TEXT_BYTES_MAX {
        return Err(format!("{name} must have at most {TEXT_BYTES_MAX} bytes"));
    }
    Ok(())
}

impl CloudSettings {
    /// Returns the settings that identify the bucket.
    pub(super) fn bucket(&self) -> [&Option<String>; 8] {
        [
            &self.aws_s3_bucket,
            &self.aws_s3_endpoint,
            &self.azure_container_name,
            &self.azure_account_name,
            &self.azure_blob_environment,
            &self.azure_endpoint,
            &self.google_gcs_bucket,
            &self.google_endpoint,
        ]
    }

    /// Returns the reason why the settings are incomplete or contradict each other.
    pub(super) fn problem(&self, kind: StorageType) -> Option<&'static str> {
        match kind {
            StorageType::Local => None,
            StorageType::AwsS3 => self.s3_problem(),
            StorageType::AzureBlob => self.azure_problem(),
            StorageType::GoogleGcs if self.google_gcs_bucket.is_none() => {
                Some("the storage_type \"google-gcs\" needs google_gcs_bucket")
            }
            StorageType::GoogleGcs => None,
        }
    }

    fn s3_problem(&self) -> Option<&'static str> {
        if self.aws_s3_bucket.is_none() || self.aws_s3_region.is_none() {
            return Some("the storage_type \"aws-s3\" needs aws_s3_bucket and aws_s3_region");
        }

        if self.aws_access_key_id.is_some() != self.aws_secret_access_key.is_some() {
            return Some("set both aws_access_key_id and aws_secret_access_key, or neither");
        }
        if self.aws_session_token.is_some() && self.aws_access_key_id.is_none() {
            return Some("aws_session_token needs aws_access_key_id and aws_secret_access_key");
        }

        let has_kms = self.aws_s3_enable_kms == Some(true);
        if has_kms && self.aws_s3_server_side_encryption == Some(true) {
            return Some("set only one of aws_s3_enable_kms and aws_s3_server_side_encryption");
        }
        if self.aws_s3_kms_key.is_some() && !has_kms {
            return Some("aws_s3_kms_key needs aws_s3_enable_kms=true");
        }
        None
    }

    fn azure_problem(&self) -> Option<&'static str> {
        if self.azure_container_name.is_none() || self.azure_account_name.is_none() {
            return Some(
                "the storage_type \"azure-blob\" needs azure_container_name and azure_account_name",
            );
        }

        match (self.azure_auth_mode.as_deref(), &self.azure_account_key) {
            (None | Some("shared"), Some(_)) | (Some("managed" | "environment"), _) => None,
            (None | Some("shared"), None) => Some(
                "set azure_account_key, or set azure_auth_mode to \"managed\" or \"environment\"",
            ),
            _ => Some("azure_auth_mode must be \"shared\", \"managed\" or \"environment\""),
        }
    }
}
