//! The methods `kubernetes`, `aws` and `azure`. Their services are doubles on loopback.

use std::{
    io::{BufRead, BufReader, Read, Write},
    net::{TcpListener, TcpStream},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use base64::{Engine as _, prelude::BASE64_STANDARD as BASE64};
use serde_json::json;

use super::{Api, Login, Seen, enable, jwt::Signer, merged, read, read_all, with_token_params};
use crate::{import::harness::MARKER, jwt::claims};

const ACCOUNT: &str = "123456789012";
const USER: &str = "arn:aws:iam::123456789012:user/people/ada";
const USER_ID: &str = "AIDAEXAMPLEADA";
const REVIEWER: &str = "plaintext-marker.of.reviewer";

/// A server that answers for the API server of Kubernetes, STS and IAM.
struct Double {
    url: String,
    requests: Arc<AtomicUsize>,
}

impl Double {
    fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let requests = Arc::new(AtomicUsize::new(0));
        let count = Arc::clone(&requests);
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                count.fetch_add(1, Ordering::SeqCst);
                std::thread::spawn(move || serve(&stream));
            }
        });
        Self { url, requests }
    }
}

fn serve(mut stream: &TcpStream) -> std::io::Result<()> {
    let (mut reader, mut request) = (BufReader::new(stream), String::new());
    while reader.read_line(&mut request)? > 2 {}
    let head = request.to_lowercase();
    let length =
        head.lines().find_map(|it| it.strip_prefix("content-length:")?.trim().parse().ok());
    reader.take(length.unwrap_or(0)).read_to_string(&mut request)?;
    let xml = |action: &str, result: String| {
        let body = format!(
            "<{action}Response><{action}Result>{result}</{action}Result></{action}Response>"
        );
        (200, "text/xml", body)
    };
    let caller = format!("<Arn>{USER}</Arn><UserId>{USER_ID}</UserId>");
    let (status, kind, body) = if request.contains("GetCallerIdentity") {
        xml("GetCallerIdentity", format!("{caller}<Account>{ACCOUNT}</Account>"))
    } else if request.contains("GetUser") && request.contains("Credential=AKIAIMPORT/") {
        xml("GetUser", format!("<User>{caller}</User>"))
    } else if request.contains("tokenreviews") && request.contains(REVIEWER) {
        let user = json!({"username": "system:serviceaccount:shop:web", "uid": "uid-1"});
        let status = json!({"authenticated": true, "user": user, "audiences": ["vault"]});
        (200, "application/json", json!({ "status": status }).to_string())
    } else {
        (403, "text/plain", String::new())
    };
    let length = body.len();
    write!(
        stream,
        "HTTP/1.1 {status} -\r\nConnection: close\r\nContent-Type: {kind}\r\n\
         Content-Length: {length}\r\n\r\n{body}"
    )
}

pub(super) struct Cloud {
    double: Double,
    pod: Login,
    user: Login,
}

async fn fill_kubernetes(vault: &Api, url: &str, signer: &Signer) -> Login {
    enable(vault, "kubernetes", "kubernetes").await;
    let config = json!({
        "kubernetes_host": url, "issuer": "cluster",
        "token_reviewer_jwt": REVIEWER, "pem_keys": [signer.public_key()],
        "disable_iss_validation": false, "disable_local_ca_jwt": true,
    });
    vault.write("auth/logins-kubernetes/config", config).await;
    let web = with_token_params(json!({
        "bound_service_account_names": "web,api", "bound_service_account_namespaces": "sh*",
        "audience": "vault", "alias_name_source": "serviceaccount_name",
    }));
    vault.write("auth/logins-kubernetes/role/web", web).await;
    let older = json!({
        "bound_service_account_names": "*", "audience": "vault", "policies": "logins-a",
        "bound_service_account_namespace_selector": r#"{"matchLabels":{"tier":"web"}}"#,
        "ttl": 60, "max_ttl": 90, "period": 30, "num_uses": 3, "bound_cidrs": "10.0.0.0/8",
    });
    vault.write("auth/logins-kubernetes/role/older", older).await;
    let account = json!({"namespace": "shop", "serviceaccount": {"name": "web", "uid": "uid-1"}});
    let own = json!({"iss": "cluster", "kubernetes.io": account});
    let jwt =
        signer.sign(&merged(claims("system:serviceaccount:shop:web", json!(["vault"])), &own));
    Login::new(vault, "kubernetes/login", json!({"role": "web", "jwt": jwt})).await
}

async fn fill_aws(vault: &Api, url: &str) -> Login {
    enable(vault, "aws", "aws").await;
    let client = json!({
        "access_key": "AKIAIMPORT", "secret_key": MARKER, "endpoint": url, "iam_endpoint": url,
        "sts_endpoint": url, "sts_region": "us-east-1", "max_retries": 1,
        "iam_server_id_header_value": "vault.test", "allowed_sts_header_values": "X-Amz-Own",
    });
    let machines = json!({
        "inferred_entity_type": "ec2_instance", "inferred_aws_region": "eu-west-1",
        "bound_account_id": ACCOUNT, "bound_ami_id": "ami-1", "bound_ec2_instance_id": "i-1",
        "bound_subnet_id": "subnet-1", "bound_vpc_id": "vpc-1", "resolve_aws_unique_ids": false,
        "bound_iam_role_arn": format!("arn:aws:iam::{ACCOUNT}:role/node*"), "policies": "logins-a",
        "bound_iam_instance_profile_arn": format!("arn:aws:iam::{ACCOUNT}:instance-profile/*"),
        "ttl": 60, "max_ttl": 90, "period": 30,
    });
    let other = json!({"sts_role": "arn:aws:iam::210987654321:role/reader", "external_id": "own"});
    for (path, body) in [
        ("config/client", client),
        (
            "config/identity",
            json!({"iam_metadata": "client_arn,account_id", "ec2_alias": "image_id"}),
        ),
        ("config/sts/210987654321", other),
        ("config/tidy/identity-accesslist", json!({"safety_buffer": 5})),
        ("role/ada", with_token_params(json!({ "bound_iam_principal_arn": USER }))),
        ("role/machines", machines),
    ] {
        vault.write(&format!("auth/logins-aws/{path}"), body).await;
    }
    let authorization = "AWS4-HMAC-SHA256 Credential=AKIAADA/20260101/us-east-1/sts/aws4_request, \
                         SignedHeaders=host;x-amz-date;x-vault-aws-iam-server-id, Signature=00";
    let headers = json!({
        "Authorization": [authorization], "X-Amz-Date": ["20260101T000000Z"],
        "X-Vault-Aws-Iam-Server-Id": ["vault.test"],
        "Content-Type": ["application/x-www-form-urlencoded"],
    });
    let credentials = json!({
        "role": "ada", "iam_http_request_method": "POST",
        "iam_request_url": BASE64.encode(format!("{url}/")),
        "iam_request_body": BASE64.encode("Action=GetCallerIdentity&Version=2011-06-15"),
        "iam_request_headers": BASE64.encode(headers.to_string()),
    });
    Login::new(vault, "aws/login", credentials).await
}

/// Nobody logs in here, because Vault has no setting for the address of the tenant.
async fn fill_azure(vault: &Api, url: &str) {
    enable(vault, "azure", "azure").await;
    let config = json!({
        "tenant_id": "tenant", "resource": url, "client_id": "client", "client_secret": MARKER,
        "environment": "AzureUSGovernmentCloud", "max_retries": 1, "retry_delay": 2,
        "max_retry_delay": 9,
    });
    vault.write("auth/logins-azure/config", config).await;
    let web = with_token_params(json!({
        "bound_service_principal_ids": "one,two", "bound_subscription_ids": "sub",
        "bound_resource_groups": "prod", "bound_locations": "westeurope", "bound_scale_sets": "web",
    }));
    vault.write("auth/logins-azure/role/web", web).await;
    let older = json!({"bound_group_ids": "g", "policies": "logins-a", "ttl": 60, "num_uses": 3});
    vault.write("auth/logins-azure/role/older", older).await;
}

impl Cloud {
    pub(super) async fn fill(vault: &Api, signer: &Signer) -> Self {
        let double = Double::start();
        fill_azure(vault, &double.url).await;
        let pod = fill_kubernetes(vault, &double.url, signer).await;
        Self { user: fill_aws(vault, &double.url).await, pod, double }
    }

    pub(super) async fn observe(&self, api: &Api, seen: &Seen) {
        for path in
            ["kubernetes/config", "aws/config/client", "aws/config/identity", "azure/config"]
        {
            read(api, seen, path).await;
        }
        for folder in ["kubernetes/role", "aws/config/sts", "aws/role", "azure/role"] {
            read_all(api, seen, folder).await;
        }
        let requests = self.double.requests.load(Ordering::SeqCst);
        seen.add("calls of the services, which the import must not add to", requests);
    }

    pub(super) async fn after(&self, api: &Api) {
        self.pod.check(api).await;
        let names = json!({"bound_service_account_names": "api"});
        api.write("auth/logins-kubernetes/role/web", names).await;
        self.pod.check_no_renewal(api, "name not authorized").await;

        self.user.check(api).await;
        // IAM answers only calls with the imported key.
        api.write("auth/logins-aws/role/new", json!({ "bound_iam_principal_arn": USER })).await;
        let others = json!({"bound_iam_principal_arn": "arn:aws:iam::210987654321:user/*"});
        api.write("auth/logins-aws/role/ada", others).await;
        self.user.check_no_renewal(api, "does not belong to the role").await;
    }
}
