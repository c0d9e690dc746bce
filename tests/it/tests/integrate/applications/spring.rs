//! Tests the manual's Spring configuration with a killed node, a paused node and an expired token.
//! A Spring application reads its secrets once, when it starts.

use std::{fs, path::Path, process::Command};

use serde_json::json;
use testkit::poll;

use super::{
    faults::{Connections, FIRST, ROLE, Site},
    running::{Application, Deployment, SECRET},
};
use crate::{
    integrate::block,
    page::Page,
    support::{TestServer, create_token, free_address},
};

/// The lines of the configuration that name a private CA begin with this text.
const PRIVATE_CA: &str = "    ssl:";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn spring_survives_a_killed_node() {
    let mut site = Site::start(Connections::Closed).await;
    let mut running = start_as_service(&site);

    site.cluster.kill(FIRST);
    start_as_service(&site);
    assert_eq!(running.read_secret().as_deref(), Ok(SECRET));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn spring_survives_a_paused_node() {
    let site = Site::start(Connections::Closed).await;
    let mut running = start_as_service(&site);

    site.cluster[FIRST].server.suspend().await;
    start_as_service(&site);
    assert_eq!(running.read_secret().as_deref(), Ok(SECRET));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn spring_keeps_its_secrets_when_its_token_expires() {
    let (server, root) = TestServer::dev().await;
    let deployment = Deployment::create(&server, "root");

    root.write(ROLE, &json!({"token_ttl": "10s", "token_max_ttl": "10s"})).await.unwrap();
    let mut application = Application::start("Spring", command(&deployment, &server.url(), None));
    assert_eq!(application.read_secret().as_deref(), Ok(SECRET));

    // This token is newer than the application's token, so it expires last.
    let token = create_token(&root, json!({"ttl": "11s"})).await;
    let client = server.client(Some(&token));
    poll::until("the token expires", async || client.read("auth/token/lookup-self").await.is_err())
        .await;

    assert_eq!(application.read_secret().as_deref(), Ok(SECRET));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn spring_does_not_start_without_its_secrets() {
    let (server, _) = TestServer::dev().await;
    let deployment = Deployment::create(&server, "root");

    let unreachable = format!("http://{}", free_address());
    let output = command(&deployment, &unreachable, None).output().unwrap();

    let log = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && log.contains("Connection refused"), "{log}");
}

/// Starts the application behind the load balancer, and waits until it has the secret. Like a
/// service manager, this restarts an application that exits.
fn start_as_service(site: &Site) -> Application {
    let url = format!("https://{}", site.address);
    let ca_file = site.cluster[FIRST].server.folder().join("cert.pem");

    poll::eventually("the Spring application starts", || {
        let command = command(&site.deployment, &url, Some(&ca_file));
        let mut application = Application::start("Spring", command);

        let secret = application.read_secret().ok()?;
        assert_eq!(secret, SECRET);
        Some(application)
    })
}

/// Saves the manual's configuration, and returns the command that runs the application with it.
fn command(deployment: &Deployment, url: &str, ca_file: Option<&Path>) -> Command {
    let page = Page::read("docs/integrate/applications.md");
    let whole = block(&page, "Java and Spring Boot", "yaml");
    let (without_ca, _) = whole.split_once(PRIVATE_CA).unwrap();
    let configuration = if ca_file.is_some() { &whole } else { without_ca };
    fs::write(deployment.path("application.yml"), configuration).unwrap();

    let mut command = deployment.command(Path::new("spring-application"), url, ca_file);
    command.env("ROLE_ID", fs::read_to_string(deployment.path("role-id")).unwrap());
    command.env("SECRET_ID", fs::read_to_string(deployment.path("secret-id")).unwrap());
    command
}
