//! The ways in which each provider gets its files.

const CA: &str = "tls_ca_file=~ca.crt";
const IDENTITY: &str = "tls_cert_file=~client.crt tls_key_file=~client.key";
const AWS: &str =
    "endpoint={url} region=us-east-1 AWS_EC2_METADATA_DISABLED=true AWS_CA_BUNDLE=~ca.crt";
const AWS_PROFILE: &str = "AWS_SHARED_CREDENTIALS_FILE=~profile";
const AWS_KEY: &str = "access_key=file://~token secret_key=file://~token";
const AWS_POD: &str =
    "AWS_WEB_IDENTITY_TOKEN_FILE=~token AWS_ROLE_ARN=role AWS_ENDPOINT_URL_STS={url}/login/sts";
const AWS_CONTAINER: &str =
    "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=~token AWS_CONTAINER_CREDENTIALS_FULL_URI={url}/login";
const AWS_IDENTITY: &str =
    "AWS_SDK_GO_CLIENT_TLS_CERT=~client.crt AWS_SDK_GO_CLIENT_TLS_KEY=~client.key";
const BLOBS: &str = "endpoint={url} accountName=account container=box";
const ENTRA: &str = "AZURE_AUTHORITY_HOST={url} AZURE_TENANT_ID=login AZURE_CLIENT_ID=app";
const AZURE_POD: &str = "AZURE_FEDERATED_TOKEN_FILE=~token";
const KEY_VAULT: &str = "vault_name=a resource=vault.test key_name=k tenant_id=login client_id=app \
                         HTTPS_PROXY=127.0.0.1:{port}";
const CLOUD_KMS: &str = "endpoint={url} project=p region=r key_ring=r crypto_key=k";
const TRANSIT: &str =
    "address={url} mount_path=t key_name=k disable_renewal=true token=file://~token";
const POD: &str = "KUBERNETES_SERVICE_HOST=127.0.0.1 KUBERNETES_SERVICE_PORT={port} \
                   STRONGROOM_K8S_SERVICE_ACCOUNT_DIRECTORY=~";
const MYSQL: &str = "address=127.0.0.1:{port} username=app password=file://~token";
const POSTGRESQL: &str = "connection_url=postgres://app@127.0.0.1:{port}/postgres?passfile=~pgpass\
                          &sslmode=verify-full&sslrootcert=~ca.crt&sslcert=~client.crt&sslkey=~client.key";

/// Providers with their settings and, in upper case, their variables. `~` is the volume's directory.
pub(super) const CASES: &[(&str, &[&str])] = &[
    ("awskms", &["kms_key_id=k", AWS, AWS_PROFILE, AWS_IDENTITY]),
    ("awskms", &["kms_key_id=k", AWS, AWS_KEY]),
    ("awskms", &["kms_key_id=k", AWS, AWS_POD]),
    ("azure", &[BLOBS, CA, "accountKey=file://~account-key"]),
    ("azure", &[BLOBS, CA, ENTRA, AZURE_POD]),
    ("azurekeyvault", &[KEY_VAULT, CA, ENTRA, "client_secret=file://~token"]),
    ("azurekeyvault", &[KEY_VAULT, CA, ENTRA, AZURE_POD]),
    ("consul", &["address={url} token=file://~token", CA, IDENTITY]),
    ("consul", &["address={url} CONSUL_HTTP_TOKEN_FILE=~token CONSUL_CAPATH=~authorities"]),
    ("dynamodb", &[AWS, AWS_PROFILE]),
    ("dynamodb", &[AWS, AWS_CONTAINER]),
    ("etcd", &["address={url} request_timeout=60s", CA, IDENTITY]),
    ("gcpckms", &[CLOUD_KMS, CA, "credentials=~google.json"]),
    ("gcpckms", &[CLOUD_KMS, CA, "credentials_json=file://~google.json"]),
    ("gcs", &["endpoint={url} bucket=box credentials_file=~google.json", CA]),
    ("kubernetes", &["namespace=a", POD]),
    ("kubernetes", &["namespace=a kubeconfig=~kubeconfig"]),
    ("mysql", &[MYSQL, CA, IDENTITY, "max_idle_connections=-1"]),
    ("postgresql", &[POSTGRESQL, "max_idle_connections=0"]),
    ("s3", &["bucket=box", AWS, AWS_PROFILE]),
    ("s3", &["bucket=box", AWS, "AWS_CONFIG_FILE=~profile"]),
    ("s3", &["bucket=box", AWS, AWS_KEY]),
    ("s3", &["bucket=box", AWS, AWS_POD]),
    (
        "transit",
        &[TRANSIT, "tls_ca_cert=~ca.crt tls_client_cert=~client.crt tls_client_key=~client.key"],
    ),
    (
        "transit",
        &[
            TRANSIT,
            "tls_ca_path=~authorities",
            "tls_client_cert=file://~client.crt tls_client_key_bytes=file://~client.key",
        ],
    ),
];
