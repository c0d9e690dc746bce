//! The settings of the bundled providers, for the setup wizard and the tables in the manual.

/// A setting of a provider.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct SettingInfo {
    /// Key in the provider's stanza.
    pub name: &'static str,
    /// Help text. If the wizard asks for the setting, this is one short sentence without Markdown.
    pub help: &'static str,
    /// Value that the provider uses if the setting is missing, if that is a constant.
    pub default: Option<&'static str>,
    /// Whether the provider needs the setting, or its environment variable.
    pub is_required: bool,
    /// Whether a wizard asks for the setting. Few operators need the others.
    pub is_asked: bool,
    /// Whether the value may be a secret.
    pub is_secret: bool,
}

const fn rare(name: &'static str, help: &'static str) -> SettingInfo {
    SettingInfo { name, help, default: None, is_required: false, is_asked: false, is_secret: false }
}

const fn asked(name: &'static str, help: &'static str) -> SettingInfo {
    SettingInfo { is_asked: true, ..rare(name, help) }
}

const fn required(name: &'static str, help: &'static str) -> SettingInfo {
    SettingInfo { is_required: true, ..asked(name, help) }
}

impl SettingInfo {
    const fn secret(self) -> Self {
        Self { is_secret: true, ..self }
    }

    const fn or(self, default: &'static str) -> Self {
        Self { default: Some(default), ..self }
    }
}

/// Name, description and settings of each provider. The recommended ones come first.
pub(super) const BUNDLED: &[(&str, &str, &[SettingInfo])] = &[
    ("raft", "The nodes store the data themselves and replicate it.", RAFT),
    ("postgresql", "A PostgreSQL database that all nodes share.", POSTGRESQL),
    ("etcd", "An etcd cluster that all nodes share.", ETCD),
    ("consul", "The KV store of a Consul cluster that all nodes share.", CONSUL),
    ("kubernetes", "A Kubernetes Lease object, as the HA lock only.", KUBERNETES),
    ("mysql", "A MySQL or MariaDB database that all nodes share.", MYSQL),
    ("dynamodb", "A table in Amazon DynamoDB that all nodes share.", DYNAMODB),
    ("file", "Files in a directory, for a single server.", &[PATH]),
    ("s3", "A bucket in Amazon S3 or a compatible service, for a single server.", S3),
    ("azure", "A container in Azure Blob Storage, for a single server.", AZURE_BLOBS),
    ("gcs", "A bucket in Google Cloud Storage, for a single server.", GCS),
    ("shamir", "People enter unseal keys after each start.", &[]),
    ("awskms", "A key in AWS KMS unseals the server.", AWS),
    ("azurekeyvault", "A key in Azure Key Vault unseals the server.", AZURE),
    ("gcpckms", "A key in Google Cloud KMS unseals the server.", GOOGLE),
    ("transit", "A transit key in Vault or OpenBao unseals the server.", TRANSIT),
    ("pkcs11", "A key in a hardware security module unseals the server.", PKCS11),
    ("static", "A key in a file or an environment variable unseals the server.", STATIC),
];

/// Returns the settings of a provider, or none if the provider is unknown.
pub(super) fn of(provider: &str) -> &'static [SettingInfo] {
    let found = BUNDLED.iter().find(|(name, ..)| *name == provider);
    found.map(|(.., settings)| *settings).unwrap_or_default()
}

const PATH: SettingInfo = required("path", "The data directory.");
const HA_ENABLED: SettingInfo = rare("ha_enabled", "Enables the HA lock.").or("false");
const CA_FILE: SettingInfo =
    rare("tls_ca_file", "A CA file to use instead of the system trust store.");

const RAFT: &[SettingInfo] = &[
    PATH,
    rare("node_id", "The node's permanent name, by default derived from its key."),
    rare(
        "performance_multiplier",
        "Multiplies the shortest election and lease times, and may differ between nodes. 0 \
         means 1, and values above 10 mean 10.",
    )
    .or("1"),
    rare(
        "trailing_logs",
        "The log entries kept for absent nodes. A node further behind gets a snapshot.",
    )
    .or("10000"),
    rare("max_entry_size", "The maximum size of a value in bytes.").or("1048576"),
    rare("max_transaction_size", "The maximum size of a request's writes in bytes.").or("8388608"),
];

const POSTGRESQL: &[SettingInfo] = &[
    required(
        "connection_url",
        "The database, such as postgres://USER:PASSWORD@HOST/DATABASE?sslmode=verify-full.",
    )
    .secret(),
    rare("table", "The table for the entries.").or("openbao_kv_store"),
    rare("ha_table", "The table for the locks.").or("openbao_ha_locks"),
    HA_ENABLED,
    rare(
        "skip_create_table",
        "Leaves the schema alone. If a table is missing, startup fails and prints the SQL.",
    )
    .or("false"),
    rare("max_parallel", "The connection limit. The HA lock uses two more.").or("64"),
    rare("max_idle_connections", "The idle connection limit. All but one close after 10 s."),
];

const MYSQL: &[SettingInfo] = &[
    asked("address", "The host and port of the primary server.").or("127.0.0.1:3306"),
    required("username", "The database username."),
    asked("password", "The password, or env://NAME or file://PATH.").secret(),
    asked("database", "The database, which is created if it is missing.").or("vault"),
    asked("tls_ca_file", "The database server's CA file; setting it enables TLS."),
    rare("tls_cert_file", "A client certificate file, if the user needs one."),
    rare("tls_key_file", "The client certificate's key file."),
    rare("tls_server_name", "The name in the server's certificate, if it is not the host."),
    rare(
        "plaintext_connection_allowed",
        "Without TLS, `true` silences the warning, and `false` prevents startup.",
    ),
    rare("table", "The table for the entries.").or("vault"),
    rare("lock_table", "The table for the locks, by default `table` followed by `_lock`."),
    HA_ENABLED,
    rare(
        "skip_create_table",
        "Leaves the schema alone. If a table is missing, startup fails and prints the SQL.",
    )
    .or("false"),
    rare("max_parallel", "The connection limit. The HA lock uses two more.").or("64"),
    rare(
        "max_idle_connections",
        "The idle connection limit. All but one close after 10 s. A negative number keeps none.",
    )
    .or("32"),
    rare(
        "max_connection_lifetime",
        "Seconds until a connection is replaced; unlimited by default.",
    ),
];

const ETCD: &[SettingInfo] = &[
    asked("address", "The URLs of the members, separated by commas.").or("http://127.0.0.1:2379"),
    asked("path", "The prefix of all keys.").or("/vault/"),
    asked("username", "The username, if etcd requires authentication."),
    asked("password", "The user's password.").secret(),
    SettingInfo { is_asked: true, ..CA_FILE },
    asked("tls_cert_file", "A client certificate file, if etcd requires one."),
    asked("tls_key_file", "The client certificate's key file."),
    HA_ENABLED,
    rare(
        "sync",
        "Also uses the members that etcd reports. Disable it behind a load balancer or \
         `etcd grpc-proxy`.",
    )
    .or("true"),
    rare(
        "request_timeout",
        "The time that a member has for one request. A new connection has three times as long.",
    )
    .or("5s"),
    rare("max_txn_ops", "The value of etcd's `--max-txn-ops`.").or("128"),
    rare("max_request_bytes", "The value of etcd's `--max-request-bytes`.").or("1572864"),
];

const CONSUL: &[SettingInfo] = &[
    asked("address", "The Consul agent: HOST:PORT, https://HOST:PORT or unix:///PATH.")
        .or("127.0.0.1:8500"),
    asked("path", "The prefix of all keys.").or("vault/"),
    asked("token", "The ACL token, or env://NAME or file://PATH, if Consul has ACLs.").secret(),
    SettingInfo { is_asked: true, ..CA_FILE },
    asked("tls_cert_file", "A client certificate file, if Consul requires one."),
    asked("tls_key_file", "The client certificate's key file."),
    rare("scheme", "The protocol: `http` or `https`.").or("http"),
    rare("tls_min_version", "The minimum TLS version: `tls12` or `tls13`.").or("tls12"),
    rare(
        "tls_skip_verify",
        "Accepts any certificate, so anyone on the network can intercept the traffic.",
    )
    .or("false"),
    HA_ENABLED.or("true"),
    rare(
        "max_parallel",
        "The maximum number of concurrent requests, excluding the HA lock's. Keep it below half \
         of Consul's `http_max_conns_per_client`.",
    )
    .or("64"),
    rare(
        "max_txn_ops",
        "Consul's limit of operations per transaction. Set 128 if your version allows it.",
    )
    .or("64"),
    rare("max_request_bytes", "The value of Consul's `txn_max_req_len`.").or("524288"),
    rare("disable_registration", "Only silences the warning that no service is registered.")
        .or("false"),
];

const KUBERNETES: &[SettingInfo] = &[
    asked("lease_name", "The name of the Lease; each cluster needs its own.").or("strongroom"),
    asked("namespace", "The Lease's namespace, if not the pod's or the kubeconfig context's."),
    asked("kubeconfig", "A kubeconfig file, if the server does not run in a pod."),
];

const ACCESS_KEY: SettingInfo =
    asked("access_key", "An access key ID; none is needed if the machine has a role.").secret();
const SECRET_KEY: SettingInfo =
    asked("secret_key", "The secret access key, or env://NAME or file://PATH.").secret();
const SESSION_TOKEN: SettingInfo =
    rare("session_token", "The session token of a temporary access key.").secret();

const DYNAMODB: &[SettingInfo] = &[
    asked("table", "The table, which is created if it is missing.").or("vault-dynamodb-backend"),
    asked("region", "The AWS region of the table.").or("us-east-1"),
    ACCESS_KEY,
    SECRET_KEY,
    SESSION_TOKEN,
    rare("endpoint", "A URL that replaces the regional endpoint."),
    HA_ENABLED,
    rare(
        "billing_mode",
        "A new table's capacity mode. Defaults to `PAY_PER_REQUEST`, or to `PROVISIONED` if a \
         capacity is set.",
    ),
    rare("read_capacity", "The provisioned read units of a new table.").or("5"),
    rare("write_capacity", "The provisioned write units of a new table.").or("5"),
    rare("skip_create_table", "Fails at startup if the table is missing.").or("false"),
    rare("max_parallel", "The maximum number of concurrent requests, excluding the HA lock's.")
        .or("128"),
    rare(
        "dynamodb_max_retries",
        "Retries after a network error or 5xx status, up to 100. Commits get five times as many.",
    )
    .or("5"),
    CA_FILE,
];

const BUCKET: SettingInfo = required("bucket", "The name of an existing bucket.");
const OBJECT_PATH: SettingInfo = rare("path", "The prefix of all objects, up to 200 bytes.");
const OBJECT_PARALLEL: SettingInfo =
    rare("max_parallel", "The maximum number of concurrent requests.").or("128");
const LEASE_TTL: SettingInfo =
    rare("lease_ttl", "The TTL of the single-writer lease, from `3s` to `60s`.").or("15s");

const S3: &[SettingInfo] = &[
    BUCKET,
    asked("region", "The AWS region of the bucket.").or("us-east-1"),
    asked("endpoint", "The URL of the service, if it is not Amazon S3."),
    asked("s3_force_path_style", "Whether to use path-style URLs.").or("false"),
    ACCESS_KEY,
    SECRET_KEY,
    SESSION_TOKEN,
    rare("disable_ssl", "Uses HTTP for an endpoint without a scheme.").or("false"),
    rare("kms_key_id", "An AWS KMS key for server-side encryption."),
    rare("server_side_encryption", "`AES256` or `aws:kms`, instead of the bucket's default."),
    OBJECT_PATH,
    OBJECT_PARALLEL,
    LEASE_TTL,
    CA_FILE,
];

const AZURE_BLOBS: &[SettingInfo] = &[
    required("accountName", "The name of the storage account."),
    required("container", "The name of an existing container."),
    asked("accountKey", "The account's key; none is needed with a managed identity.").secret(),
    rare("client_id", "The client ID of a user-assigned identity."),
    rare(
        "environment",
        "The Azure cloud. The others are `AzureUSGovernmentCloud` and `AzureChinaCloud`.",
    )
    .or("AzurePublicCloud"),
    rare("endpoint", "The URL of the blob service, for example in Azure Stack Hub."),
    OBJECT_PATH,
    OBJECT_PARALLEL,
    LEASE_TTL,
    CA_FILE,
];

const GCS: &[SettingInfo] = &[
    BUCKET,
    asked("credentials_file", "A JSON credentials file, unless the machine has a service account."),
    rare("credentials", "A service account key as a JSON string.").secret(),
    rare("endpoint", "The URL of the service.").or("https://storage.googleapis.com"),
    OBJECT_PATH,
    OBJECT_PARALLEL,
    LEASE_TTL,
    CA_FILE,
];

const AWS: &[SettingInfo] = &[
    required("kms_key_id", "The ID, ARN or alias of the KMS key."),
    asked("region", "The AWS region of the key, unless the environment names it."),
    ACCESS_KEY,
    SECRET_KEY,
    SESSION_TOKEN,
    rare("endpoint", "The URL of KMS, for example of a VPC endpoint."),
    rare("shared_creds_filename", "The credentials file.").or("~/.aws/credentials"),
    rare("shared_creds_profile", "The profile in the credentials file.").or("default"),
    rare("role_arn", "A role to assume."),
    rare("role_session_name", "The name of the role's sessions in AWS CloudTrail."),
    rare("web_identity_token_file", "A file with the token for the role."),
    CA_FILE,
];

/// Expands to a list of the given settings, followed by those for the login to Azure.
macro_rules! with_azure_login {
    ($($first:expr),* $(,)?) => {
        &[
            $($first,)*
            asked("tenant_id", "The tenant of an application; a managed identity needs none."),
            asked("client_id", "The client ID of an application or a user-assigned identity."),
            asked("client_secret", "The application's secret, or env://NAME or file://PATH.")
                .secret(),
            rare(
                "environment",
                "The Azure cloud. The others are `AzureUSGovernmentCloud`, `AzureChinaCloud` and \
                 `AzureStackCloud`.",
            )
            .or("AzurePublicCloud"),
            rare("auth_method", "The credential to use, if several are configured.").or("default"),
            rare("cert_path", "A PEM or PKCS#12 file with the application's certificate and key."),
            rare("cert_bytes", "The certificate and key as PEM, or as PKCS#12 in base64.").secret(),
            rare("cert_password", "The password of the PKCS#12 file or PEM key.").secret(),
            rare("resource_id", "The resource ID of a user-assigned identity."),
            rare("managed_id_kind", "Selects `client_id` or `resource_id`, if both are set."),
            rare("arc_token_directory", "The Azure Arc agent's challenge directory.")
                .or("/var/opt/azcmagent/tokens"),
            rare(
                "api_version",
                "The Key Vault API version. Defaults to `2025-07-01`, or to `7.1` on Azure Stack \
                 Hub. Older hubs need `2016-10-01`.",
            ),
            CA_FILE,
        ]
    };
}

const AZURE: &[SettingInfo] = with_azure_login![
    required("vault_name", "The name of the key vault or Managed HSM."),
    required("key_name", "The name of the RSA key."),
    rare(
        "resource",
        "The vault's domain. Defaults to the cloud's, such as `vault.azure.net`. A Managed HSM \
         needs `managedhsm.azure.net`.",
    ),
];

/// Settings of a listener's block `tls_azurekeyvault`, except `cache_file`.
pub const KEY_VAULT_CERTIFICATE_SETTINGS: &[SettingInfo] = with_azure_login![
    required("certificate_id", "The certificate: https://VAULT.vault.azure.net/secrets/NAME."),
    rare("refresh_interval", "The time between two requests for a newer version.").or("1h"),
];

const GOOGLE: &[SettingInfo] = &[
    required("project", "The ID of the key's project."),
    required("region", "The location of the key ring, such as global or europe-west1."),
    required("key_ring", "The name of the key ring."),
    required("crypto_key", "The name of the symmetric key."),
    asked("credentials", "A JSON file with credentials; a machine on Google Cloud needs none."),
    rare("credentials_json", "The credentials as JSON, or env://NAME or file://PATH.").secret(),
    rare("credentials_type", "The only type that the credentials may have."),
    rare("credentials_scopes", "The OAuth scopes, separated by commas.")
        .or("https://www.googleapis.com/auth/cloud-platform"),
    rare(
        "endpoint",
        "The Cloud KMS URL, for example for Private Service Connect. Defaults to \
         `https://cloudkms.googleapis.com`, or follows the credentials' `universe_domain`.",
    ),
    rare("user_agent", "The `User-Agent` in Google's audit logs, by default `strongroom/VERSION`."),
    CA_FILE,
];

const TRANSIT: &[SettingInfo] = &[
    required("address", "The URL of the transit server or an agent, or unix://PATH."),
    asked("token", "A periodic token, or env://NAME or file://PATH; an agent needs none.").secret(),
    required("mount_path", "The path of the transit secrets engine, such as transit/."),
    required("key_name", "The name of the transit key."),
    asked("namespace", "The namespace of the secrets engine and the token, if any."),
    asked("tls_ca_cert", "A CA file to use instead of the system trust store."),
    rare("tls_ca_cert_bytes", "The CA certificates as a string, if `tls_ca_cert` is not set."),
    rare("tls_ca_path", "A CA file or directory, if neither of the other CA settings is set."),
    rare("tls_client_cert", "A client certificate file."),
    rare("tls_client_cert_bytes", "The client certificate as a string.").secret(),
    rare("tls_client_key", "The client certificate's key file.").secret(),
    rare("tls_client_key_bytes", "The client certificate's key as a string.").secret(),
    rare(
        "tls_server_name",
        "The name in the server's certificate, if it is not the host. A DNS name here disables \
         proxies.",
    ),
    rare(
        "tls_skip_verify",
        "Accepts any certificate, so anyone on the network can intercept the traffic.",
    )
    .or("false"),
    rare("disable_renewal", "Leaves token renewal to another process, and silences its warnings.")
        .or("false"),
    rare(
        "key_id_prefix",
        "The prefix of stored key IDs, as in `transit/v1`. Give each seal its own.",
    )
    .or("transit"),
];

const PKCS11: &[SettingInfo] = &[
    required("lib", "The path of the PKCS#11 library."),
    asked("token_label", "The label of the token; without it, set slot or serial."),
    required("pin", "The PIN of the token's user, or env://NAME or file://PATH.").secret(),
    asked("key_label", "The label of the key; without it, set key_id."),
    rare("slot", "The number of the token's slot."),
    rare("serial", "The serial number of the token."),
    rare("key_id", "The ID of the key in hexadecimal."),
    rare(
        "mechanism",
        "`CKM_AES_GCM` (`0x1087`) or `CKM_RSA_PKCS_OAEP` (`0x0009`), by default whichever the key \
         supports.",
    ),
    rare("rsa_oaep_hash", "The hash for RSA: `sha1`, `sha224`, `sha256`, `sha384` or `sha512`.")
        .or("sha256"),
    rare("disable_software_encryption", "Makes the HSM perform RSA encryption too.").or("false"),
];

const STATIC: &[SettingInfo] = &[
    required("current_key_id", "A name for the key, such as 2026-01."),
    required("current_key", "32 bytes in base64 or hexadecimal, or env://NAME or file://PATH.")
        .secret(),
    rare("previous_key_id", "The name of the key before a rotation."),
    rare("previous_key", "The key before a rotation.").secret(),
];
