//! Runs the Terraform provider for Vault, under OpenTofu, with the plans in `tests/it/terraform`.

use std::{env, fs, process::Command};

use client::ApiRequest;

use crate::{
    integrate::{all_steps, step},
    page::{self, Page},
    support::{TestServer, repository},
};

const MISSING: &str = "a program is missing; `tests/run tools` installs it";

/// A copy of a folder of `tests/it/terraform`, and the server that it describes.
struct Plan<'s>(&'s TestServer);

impl<'s> Plan<'s> {
    fn copy(name: &str, server: &'s TestServer) -> Self {
        let folder = server.folder().join("plan");
        fs::create_dir(&folder).unwrap();
        for file in fs::read_dir(repository().join("tests/it/terraform").join(name)).unwrap() {
            let file = file.unwrap();
            fs::copy(file.path(), folder.join(file.file_name())).unwrap();
        }
        Self::use_local_provider(server);
        Self(server)
    }

    /// Writes `.tofurc` into the server's folder, so that no `init` has to ask a registry.
    fn use_local_provider(server: &TestServer) {
        let path = env::var_os("PATH").unwrap();
        let programs =
            env::split_paths(&path).find(|it| it.join("terraform-provider-vault").exists());
        let text = format!(
            "provider_installation {{\ndev_overrides {{\n\"hashicorp/vault\" = \"{}\"\n}}\n}}\n",
            programs.expect(MISSING).display()
        );
        fs::write(server.folder().join(".tofurc"), text).unwrap();
    }

    /// Runs a command of OpenTofu, which must succeed. Returns its output.
    fn tofu(&self, arguments: &[&str]) -> String {
        let mut tofu = Command::new("tofu");
        tofu.current_dir(self.0.folder().join("plan")).args(arguments).arg("-no-color");
        tofu.env_clear().env("PATH", env::var_os("PATH").unwrap()).env("HOME", self.0.folder());
        tofu.env("VAULT_ADDR", self.0.url()).env("VAULT_TOKEN", "root");
        tofu.env("TF_INPUT", "false").env("AWS_EC2_METADATA_DISABLED", "true");
        let output = tofu.output().expect(MISSING);
        let printed = String::from_utf8_lossy(&output.stdout).into_owned();
        let errors = String::from_utf8_lossy(&output.stderr);
        // The output of `apply` begins with the whole plan.
        let shown = if arguments[0] == "plan" { printed.as_str() } else { "" };
        assert!(output.status.success(), "{arguments:?}: {shown}{errors}");
        printed
    }
}

#[tokio::test]
async fn a_plan_with_all_logins_is_applied_once_and_destroyed() {
    let (server, root) = TestServer::dev().await;
    let methods = async || {
        let reply = root.send(&ApiRequest::get("sys/auth")).await.unwrap();
        let mounts = reply.member("data").unwrap().as_object().unwrap().values();
        mounts.map(|it| it["type"].as_str().unwrap().to_owned()).collect::<Vec<_>>()
    };
    let plan = Plan::copy("logins", &server);
    plan.tofu(&["apply", "-auto-approve"]);
    let enabled = methods().await;
    for method in ["approle", "aws", "azure", "cert", "jwt", "kubernetes", "ldap", "userpass"] {
        assert!(enabled.iter().any(|it| it == method), "{method}: {enabled:?}");
    }
    assert!(plan.tofu(&["plan", "-detailed-exitcode"]).contains("No changes."));

    // The provider removes the last member of a group with `null` or with an empty list.
    let members = async |group: &str| {
        let reply = root.read(&format!("identity/group/name/{group}")).await.unwrap().unwrap();
        let count = |field| reply.data().unwrap()[field].as_array().map_or(0, Vec::len);
        ["member_entity_ids", "member_group_ids"].map(count)
    };
    assert_eq!([members("identity-blue").await, members("identity-all").await], [[1, 1]; 2]);
    plan.tofu(&["apply", "-auto-approve", "-var=has_members=false", "-var=revision=2"]);
    assert_eq!([members("identity-blue").await, members("identity-all").await], [[0, 0]; 2]);

    plan.tofu(&["destroy", "-auto-approve"]);
    assert_eq!(methods().await, ["token"]);
}

#[tokio::test]
async fn a_plan_with_aws_and_github_is_applied_once_and_destroyed() {
    let (server, _) = TestServer::dev_with(crate::aws_engine::no_metadata()).await;
    let (moto, github) = (crate::aws_engine::Moto::start(), crate::github::GitHub::start());
    let (aws, url) =
        (format!("-var=aws={}", moto.config()), format!("-var=github_url={}/", github.url()));
    let plan = Plan::copy("providers", &server);
    plan.tofu(&["apply", "-auto-approve", &aws, &url]);
    assert_eq!(moto.keys("billing").len(), 1);
    assert!(plan.tofu(&["plan", "-detailed-exitcode", &aws, &url]).contains("No changes."));
    plan.tofu(&["destroy", "-auto-approve", &aws, &url]);
    assert!(moto.keys("billing").is_empty());
}

#[tokio::test]
async fn a_plan_with_all_engines_is_applied_once_and_destroyed() {
    let (server, root) = TestServer::dev().await;
    let engines = async || {
        let reply = root.send(&ApiRequest::get("sys/mounts")).await.unwrap();
        let mounts = reply.member("data").unwrap().as_object().unwrap().values();
        mounts.map(|it| it["type"].as_str().unwrap().to_owned()).collect::<Vec<_>>()
    };
    let (before, database) = (engines().await, testkit::postgresql::Server::start().unwrap());
    let url = format!("-var=postgresql_url={}", database.url());
    let plan = Plan::copy("engines", &server);
    plan.tofu(&["apply", "-auto-approve", &url]);
    let enabled = engines().await;
    for engine in ["database", "pki", "ssh", "totp", "transit"] {
        assert!(enabled.iter().any(|it| it == engine), "{engine}: {enabled:?}");
    }
    assert!(plan.tofu(&["plan", "-detailed-exitcode", &url]).contains("No changes."));

    // An update repeats all restrictions, so the server accepts it.
    let updated = plan.tofu(&["apply", "-auto-approve", "-var=revision=2", &url]);
    assert!(updated.contains(" 4 changed"), "{updated}");
    plan.tofu(&["destroy", "-auto-approve", &url]);
    assert_eq!(engines().await, before);
}

#[tokio::test]
async fn the_plan_of_the_manual_reads_a_secret_without_storing_it() {
    const COPY: &str = r#"resource "vault_kv_secret_v2" "copy" {
        mount = "secret"
        name = "copy"
        data_json_wo = jsonencode({ password = local.db_password })
        data_json_wo_version = 1
    }"#;
    let (server, _root) = TestServer::dev().await;
    Plan::use_local_provider(&server);
    let mut steps = vec![
        step(&format!("cp {}/.tofurc .", server.folder().display()), ""),
        step("export AWS_EC2_METADATA_DISABLED=true", ""),
    ];
    steps.extend(all_steps(&Page::read("docs/integrate/terraform.md")));
    steps.extend([
        step(&format!("echo '{COPY}' > copy.tf; tofu apply -auto-approve"), ""),
        step("strongroom kv get secret/copy", "prints: s3cret"),
    ]);
    let folder = page::run(&steps, &server);
    let state = fs::read_to_string(folder.path().join("terraform.tfstate")).unwrap();
    assert!(!state.contains("s3cret"), "{state}");
}
