//! Tests of credentials, proxies and private authorities, with a stub on loopback.

use std::{collections::BTreeMap, fs, sync::Arc};

use parking_lot::Mutex;
use plugin_api::{Error, ErrorKind};
use tempfile::TempDir;
use testkit::objects::{Cloud, service_account_json};
use tokio::{
    io::{AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt, BufReader},
    net::TcpListener,
};
use tokio_rustls::{TlsAcceptor, rustls::ServerConfig};

use crate::support::{Pairs, open_with, provider, refusal, with};

const KEY: [(&str, &str); 2] = [("access_key", "stanza"), ("secret_key", "s")];
/// Credentials in the forms of AWS and of Azure.
const LOGIN: &str = r#"{"AccessKeyId": "role", "SecretAccessKey": "s", "Token": "t",
    "Expiration": "2200-01-01T00:00:00Z", "access_token": "identity", "expires_on": "7258118400",
    "token_type": "Bearer", "resource": "https://storage.azure.com"}"#;
/// An access token of Google.
const TOKEN: &str = r#"{"access_token": "google", "token_type": "Bearer", "expires_in": 3600,
    "issued_token_type": "urn:ietf:params:oauth:token-type:access_token"}"#;

/// A server that hands out credentials, lists nothing, and refuses writes.
struct Stub {
    address: String,
    /// Heads of the requests, in lower case.
    requests: Arc<Mutex<String>>,
}

async fn answer(stream: impl AsyncRead + AsyncWrite + Unpin, requests: Arc<Mutex<String>>) {
    let (mut stream, mut head) = (BufReader::new(stream), String::new());
    while !head.ends_with("\r\n\r\n") && stream.read_line(&mut head).await.is_ok_and(|it| it > 0) {}
    let (status, body) = match &head {
        _ if head.starts_with("GET /login") || head.starts_with("GET /metadata/") => (200, LOGIN),
        _ if head.starts_with("POST /exchange") || head.contains("/computeMetadata/") => {
            (200, TOKEN)
        }
        _ if head.starts_with("GET /busy") => {
            (400, "<ErrorResponse><Error><Code>Throttling</Code></Error></ErrorResponse>")
        }
        _ if head.contains("list-type=2") => (200, "<ListBucketResult/>"),
        _ if head.contains("%21%21owner") => (404, "<Error><Code>NoSuchKey</Code></Error>"),
        _ => (403, "<Error><Code>AccessDenied</Code><Message>s3cret</Message></Error>"),
    };
    requests.lock().push_str(&head.to_lowercase());
    let length = body.len();
    let text =
        format!("HTTP/1.1 {status} X\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n");
    let _ = stream.write_all(format!("{text}{body}").as_bytes()).await;
    // Closing with an unread body would reset the connection.
    let _ = tokio::io::copy(&mut stream, &mut tokio::io::sink()).await;
}

impl Stub {
    async fn start(tls: Option<TlsAcceptor>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stub =
            Self { address: listener.local_addr().unwrap().to_string(), requests: Arc::default() };
        let requests = stub.requests.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                match &tls {
                    None => drop(tokio::spawn(answer(stream, requests.clone()))),
                    Some(tls) => {
                        if let Ok(stream) = tls.accept(stream).await {
                            tokio::spawn(answer(stream, requests.clone()));
                        }
                    }
                }
            }
        });
        stub
    }

    /// Starts a stub with TLS. Also returns the path of its certificate.
    async fn with_tls(folder: &TempDir) -> (Self, String) {
        let own = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        let key = tls::private_key(own.signing_key.serialize_pem().as_bytes(), None).unwrap();
        let builder = ServerConfig::builder().with_no_client_auth();
        let config = builder.with_single_cert(vec![own.cert.der().clone()], key).unwrap();

        let stub = Self::start(Some(TlsAcceptor::from(Arc::new(config)))).await;
        (stub, write(folder, "a", &own.cert.pem()))
    }

    /// Opens a storage at the stub. Returns its error and its requests.
    async fn open(&self, cloud: Cloud, more: Pairs<'_>, variables: Pairs<'_>) -> (Error, String) {
        let names: Pairs<'_> = match cloud {
            Cloud::Azure => &[("container", "b"), ("accountName", "a")],
            _ => &[("bucket", "b")],
        };
        let endpoint = format!("http://{}", self.address);
        let settings = with(with(BTreeMap::from([("endpoint".to_owned(), endpoint)]), names), more);
        let error = open_with(&provider(cloud, variables), settings).await.err().unwrap();
        assert!(!error.message.contains("s3cret"), "{error}");
        (error, std::mem::take(&mut self.requests.lock()))
    }

    /// Checks that the requests of a storage contain all these texts.
    async fn expect(&self, cloud: Cloud, more: Pairs<'_>, variables: Pairs<'_>, texts: &[&str]) {
        let (error, requests) = self.open(cloud, more, variables).await;
        assert_eq!(error.kind, ErrorKind::PermissionDenied, "{error}");
        assert!(texts.iter().all(|text| requests.contains(text)), "{texts:?}: {requests}");
    }
}

/// Writes a file as Windows does: in UTF-16, with a byte order mark and CRLF.
fn write(folder: &TempDir, name: &str, text: &str) -> String {
    let (path, text) =
        (folder.path().join(name), format!("\u{feff}{}", text.replace('\n', "\r\n")));
    fs::write(&path, text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()).unwrap();
    path.display().to_string()
}

#[tokio::test]
async fn aws_credentials_come_from_the_stanza_the_variables_the_profile_or_the_role() {
    let (stub, folder) = (Stub::start(None).await, TempDir::new().unwrap());
    let profiles = "[other]\naws_access_key_id = other\naws_secret_access_key=s\n\
                    [default]\naws_access_key_id = first\naws_secret_access_key=s\n[empty]\n";
    let (file, token) = (write(&folder, "credentials", profiles), folder.path().join("token"));
    fs::write(&token, "pod").unwrap();
    let login = format!("http://{}/login", stub.address);
    let all = [
        ("AWS_EC2_METADATA_DISABLED", "true"),
        ("AWS_CONTAINER_CREDENTIALS_FULL_URI", &login),
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", token.to_str().unwrap()),
        ("AWS_SHARED_CREDENTIALS_FILE", &file),
        ("AWS_PROFILE", "other"),
        ("AWS_ACCESS_KEY_ID", "variable"),
        ("AWS_SECRET_ACCESS_KEY", "s"),
    ];
    stub.expect(Cloud::S3, &KEY, &all, &["credential=stanza/"]).await;
    for (count, id) in [(7, "variable"), (5, "other"), (4, "first"), (3, "role")] {
        stub.expect(Cloud::S3, &[], &all[..count], &[&format!("credential={id}/")]).await;
    }
    for (path, kind) in [("busy", ErrorKind::Unavailable), ("other", ErrorKind::Unauthenticated)] {
        let url = format!("http://{}/{path}", Stub::start(None).await.address);
        let (error, _) = stub.open(Cloud::S3, &[], &[all[0], (all[1].0, &url), all[2]]).await;
        refusal::<()>(Err(error), kind, "request for credentials");
    }
    let empty = [all[0], all[3], ("AWS_PROFILE", "empty")];
    for (variables, text) in [(&empty[..], "\"empty\""), (&all[..1], "there are no credentials")] {
        let (error, requests) = stub.open(Cloud::S3, &[], variables).await;
        refusal::<()>(Err(error), ErrorKind::ConfigInvalid, text);
        assert_eq!(requests, "");
    }
}

#[tokio::test]
async fn s3_takes_a_profile_with_a_process_and_replaces_its_credentials_when_they_expire() {
    let (stub, folder) = (Stub::start(None).await, TempDir::new().unwrap());
    let (script, calls) = (folder.path().join("script"), folder.path().join("calls"));
    // The first key has expired.
    let text = format!(
        r#"echo >>{calls:?}; n=$(($(wc -l <{calls:?}))); year=$((n == 1 ? 2000 : 2200))
        printf '{{"Version": 1, "AccessKeyId": "key-%s", "SecretAccessKey": "s",
            "Expiration": "%s-01-01T00:00:00Z"}}' $n $year"#
    );
    fs::write(&script, text).unwrap();
    let profile = format!("[profile own]\ncredential_process = sh {}\n", script.display());
    let file = write(&folder, "config", &profile);
    let variables =
        [("AWS_EC2_METADATA_DISABLED", "true"), ("AWS_CONFIG_FILE", &file), ("AWS_PROFILE", "own")];
    let (_, requests) = stub.open(Cloud::S3, &[], &variables).await;
    let uses = |key: &str| requests.matches(&format!("credential={key}/")).count();
    assert!(uses("key-1") == 1 && uses("key-2") > 1 && uses("key-3") == 0, "{requests}");
}

#[tokio::test]
async fn s3_takes_no_role_of_the_machine_instead_of_a_broken_profile() {
    let (stub, folder) = (Stub::start(None).await, TempDir::new().unwrap());
    let login = format!("http://{}/login", stub.address);
    let role =
        [("AWS_EC2_METADATA_DISABLED", "true"), ("AWS_CONTAINER_CREDENTIALS_FULL_URI", &login)];
    let missing = folder.path().join("missing").display().to_string();
    let typo = write(&folder, "typo", "[default]\nrole_arn = arn:role\nsource_profile = typo\n");
    let malformed = write(&folder, "malformed", "[default\nrole_arn = arn:role\n");
    let directory = folder.path().display().to_string();
    let both = ["AWS_SHARED_CREDENTIALS_FILE", "AWS_CONFIG_FILE"];
    for (file, text, names) in [
        (&missing, "/missing: ", &both[..1]),
        (&directory, "directory", &both[..]),
        (&typo, "credentials", &both[..]),
        (&malformed, "malformed", &both[..]),
    ] {
        for &variable in names {
            let variables = [role[0], role[1], (variable, file)];
            let (error, requests) = stub.open(Cloud::S3, &[], &variables).await;
            assert!(error.message.contains(text) && requests.is_empty(), "{error}: {requests}");
        }
    }
}

#[tokio::test]
async fn s3_tolerates_faults_outside_the_credentials_of_its_profile() {
    let (stub, folder) = (Stub::start(None).await, TempDir::new().unwrap());
    let key = "[old]\nrole_arn\n[default]\naws_access_key_id = own\naws_secret_access_key = s\n";
    let key = write(&folder, "credentials", key);
    for config in [
        folder.path().join("missing").display().to_string(),
        folder.path().display().to_string(),
        write(&folder, "large", &"[profile other]\nregion = us-east-1\n".repeat(2000)),
        write(
            &folder,
            "malformed",
            "text\n[default]\nregion\n[profile not-default\nrole_arn = a\n",
        ),
    ] {
        let variables = [
            ("AWS_EC2_METADATA_DISABLED", "true"),
            ("AWS_SHARED_CREDENTIALS_FILE", &key),
            ("AWS_CONFIG_FILE", &config),
        ];
        stub.expect(Cloud::S3, &[], &variables, &["credential=own/"]).await;
    }
}

#[tokio::test]
async fn gcs_takes_the_key_of_an_emulator() {
    let key = r#"{"type": "service_account", "private_key": "", "disable_oauth": true}"#;
    Stub::start(None).await.expect(Cloud::Gcs, &[("credentials", key)], &[], &["put /b/"]).await;
}

#[tokio::test]
async fn azure_ignores_leftover_variables() {
    testkit::log::record(tracing::level_filters::LevelFilter::WARN);
    let stub = Stub::start(None).await;
    let origin = format!("http://{}", stub.address);
    let variables = [("AZURE_POD_IDENTITY_AUTHORITY_HOST", origin.as_str())];
    let texts = ["get /metadata/identity/", "client_id=mine", "bearer identity"];
    stub.expect(Cloud::Azure, &[("client_id", "mine")], &variables, &texts).await;
    // The SDK reads this variable from the process, so the test runs again in a child process.
    if std::env::var_os("MSI_ENDPOINT").is_none() {
        let mut child = std::process::Command::new(std::env::current_exe().unwrap());
        child.arg("azure_ignores_leftover_variables").env("MSI_ENDPOINT", &origin);
        let output = child.output().unwrap();
        assert!(String::from_utf8_lossy(&output.stdout).contains(" 1 passed"), "{output:?}");
    } else {
        assert!(testkit::log::recorded().contains("MSI_ENDPOINT has no effect"));
    }
}

#[tokio::test]
async fn azure_takes_no_managed_identity_instead_of_an_incomplete_login() {
    let stub = Stub::start(None).await;
    let login = format!("http://{}/login", stub.address);
    for name in
        ["AZURE_CLIENT_SECRET", "AZURE_FEDERATED_TOKEN_FILE", "AZURE_CLIENT_CERTIFICATE_PATH"]
    {
        let variables = [(name, "value"), ("IDENTITY_ENDPOINT", &login), ("IDENTITY_HEADER", "h")];
        let (error, requests) = stub.open(Cloud::Azure, &[], &variables).await;
        assert!(error.message.contains("incomplete") && requests.is_empty(), "{name}: {error}");
    }
}

#[tokio::test]
async fn gcs_takes_a_key_in_the_traditional_form_and_without_a_project() {
    let mut account: serde_json::Value = serde_json::from_str(&service_account_json()).unwrap();
    let key = std::process::Command::new("openssl").args(["genrsa", "-traditional"]).output();
    account["private_key"] = String::from_utf8(key.unwrap().stdout).unwrap().into();
    account.as_object_mut().unwrap().remove("project_id");
    let (stub, text) = (Stub::start(None).await, account.to_string());
    assert!(text.contains("BEGIN RSA PRIVATE KEY"));
    stub.expect(Cloud::Gcs, &[("credentials", &text)], &[], &["authorization: bearer ey"]).await;
}

#[tokio::test]
async fn azure_uses_the_identity_endpoints_of_the_seal() {
    let stub = Stub::start(None).await;
    let (origin, login) =
        (format!("http://{}", stub.address), format!("http://{}/login", stub.address));
    let pod = [("AZURE_POD_IDENTITY_AUTHORITY_HOST", origin.as_str())];
    stub.expect(Cloud::Azure, &[], &pod, &["get /metadata/", "bearer identity"]).await;
    let arc = [("IDENTITY_ENDPOINT", login.as_str()), ("IMDS_ENDPOINT", &origin)];
    stub.expect(Cloud::Azure, &[], &arc, &["api-version=2020-06-01", "bearer identity"]).await;
}

#[tokio::test]
async fn gcs_takes_a_federated_identity_and_that_of_the_machine() {
    let (stub, folder) = (Stub::start(None).await, TempDir::new().unwrap());
    let token = folder.path().join("token");
    fs::write(&token, "pod").unwrap();
    let account = serde_json::json!({
        "type": "external_account",
        "audience": "pool",
        "subject_token_type": "urn:ietf:params:oauth:token-type:jwt",
        "token_url": format!("http://{}/exchange", stub.address),
        "credential_source": {"file": token},
    });
    let file = write(&folder, "account.json", &account.to_string());
    stub.expect(Cloud::Gcs, &[("credentials_file", &file)], &[], &["bearer google"]).await;
    stub.expect(Cloud::Gcs, &[], &[("GCE_METADATA_HOST", &stub.address)], &["bearer google"]).await;
}

#[tokio::test]
async fn writes_to_s3_name_the_kms_key() {
    let (stub, settings) = (Stub::start(None).await, [KEY[0], KEY[1], ("kms_key_id", "alias/k")]);
    let headers =
        ["server-side-encryption: aws:kms", "aws-kms-key-id: alias/k", "if-none-match: *"];
    stub.expect(Cloud::S3, &settings, &[], &headers).await;
}

#[tokio::test]
async fn azure_uses_a_managed_identity_without_a_key() {
    let stub = Stub::start(None).await;
    let login = format!("http://{}/login", stub.address);
    let texts = ["client_id=mine", "authorization: bearer identity"];
    stub.expect(Cloud::Azure, &[("client_id", "mine")], &[("IDENTITY_ENDPOINT", &login)], &texts)
        .await;
}

#[tokio::test]
async fn gcs_reads_the_key_file_of_the_setting_or_the_variable() {
    let (stub, folder) = (Stub::start(None).await, TempDir::new().unwrap());
    let file = write(&folder, "key.json", &service_account_json());
    let texts = ["authorization: bearer ey"];
    stub.expect(Cloud::Gcs, &[("credentials_file", &file)], &[], &texts).await;
    stub.expect(Cloud::Gcs, &[], &[("GOOGLE_APPLICATION_CREDENTIALS", &file)], &texts).await;
}

#[tokio::test]
async fn a_proxy_gets_the_requests_with_the_bucket_in_the_host_or_the_path() {
    let proxy = Stub::start(None).await;
    let url = format!("http://u:p@{}", proxy.address);
    for (more, target) in [
        (("region", "eu-west-1"), "get http://b.s3.invalid/?"),
        (("s3_force_path_style", "true"), "get http://s3.invalid/b?"),
        (("bucket", "with.dot"), "get http://s3.invalid/with.dot?"),
    ] {
        let settings = [KEY[0], KEY[1], ("endpoint", "s3.invalid"), ("disable_ssl", "true"), more];
        let texts = [target, "proxy-authorization: basic"];
        proxy.expect(Cloud::S3, &settings, &[("HTTP_PROXY", &url)], &texts).await;
    }
}

#[tokio::test]
async fn a_private_authority_comes_from_the_stanza_or_the_variable() {
    let folder = TempDir::new().unwrap();
    let (stub, own) = Stub::with_tls(&folder).await;
    let other = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let other = write(&folder, "b", &other.cert.pem());
    let without_host = stub.address.replace("127.0.0.1", "");
    let settings = [KEY[0], KEY[1], ("endpoint", &without_host), ("tls_ca_file", &own)];
    stub.expect(Cloud::S3, &settings, &[("AWS_CA_BUNDLE", &other)], &[]).await;
    stub.expect(Cloud::S3, &settings[..3], &[("AWS_CA_BUNDLE", &own)], &[]).await;
    let plain = format!("http://{}", stub.address);
    let contradicting = [KEY[0], KEY[1], ("endpoint", &plain), ("tls_ca_file", &own)];
    let (error, _) = stub.open(Cloud::S3, &contradicting, &[]).await;
    assert!(error.to_string().contains("tls_ca_file asks for TLS"), "{error}");
    let (error, _) = stub.open(Cloud::S3, &settings[..3], &[("AWS_CA_BUNDLE", &other)]).await;
    assert!(!refusal::<()>(Err(error), ErrorKind::Unavailable, "certificate").retryable);
}

#[tokio::test]
async fn azure_ignores_a_line_break_after_the_password_of_a_certificate() {
    let folder = TempDir::new().unwrap();
    let (stub, ca_file) = Stub::with_tls(&folder).await;
    let arguments = "req -x509 -newkey rsa:2048 -subj /CN=a -passout pass:right -keyout -";
    let pem = std::process::Command::new("openssl").args(arguments.split(' ')).output().unwrap();
    let file = folder.path().join("client.pem");
    fs::write(&file, pem.stdout).unwrap();

    let origin = format!("https://{}", stub.address);
    let settings = [("endpoint", origin.as_str()), ("tls_ca_file", &ca_file)];
    for (password, logs_in) in [("right\n", true), ("wrong", false)] {
        let variables = [
            ("AZURE_AUTHORITY_HOST", origin.as_str()),
            ("AZURE_POD_IDENTITY_AUTHORITY_HOST", &origin),
            ("AZURE_TENANT_ID", "tenant"),
            ("AZURE_CLIENT_ID", "client"),
            ("AZURE_CLIENT_CERTIFICATE_PATH", file.to_str().unwrap()),
            ("AZURE_CLIENT_CERTIFICATE_PASSWORD", password),
        ];
        let (error, requests) = stub.open(Cloud::Azure, &settings, &variables).await;
        assert_eq!(requests.contains("post /tenant/oauth2/"), logs_in, "{error}");
    }
}
