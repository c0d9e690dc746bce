//! Runs the commands `namespace …` of Strongroom and of Vault.

use std::{env, ffi::OsStr, process::Command};

use serde_json::{Value, json};

use crate::support::{TestServer, binary};

/// Runs a command line, whose first words may set variables. Returns its output, or its errors.
pub(super) fn run(
    server: &TestServer,
    program: impl AsRef<OsStr>,
    token: &str,
    line: &str,
) -> Result<String, String> {
    let mut command = Command::new(program);
    command.env_clear().env("PATH", env::var_os("PATH").unwrap()).env("HOME", server.folder());
    command.env("VAULT_ADDR", server.url()).env("VAULT_TOKEN", token).env("VAULT_MAX_RETRIES", "0");
    let (variables, words): (Vec<_>, Vec<_>) =
        line.split(' ').partition(|word| word.starts_with("VAULT_"));
    command.envs(variables.iter().filter_map(|word| word.split_once('='))).args(words);
    let output = command.output().unwrap();
    match output.status.success() {
        true => Ok(String::from_utf8(output.stdout).unwrap()),
        false => Err(String::from_utf8(output.stderr).unwrap()),
    }
}

#[tokio::test]
async fn both_command_lines_manage_namespaces() {
    let (server, _) = TestServer::dev().await;
    for program in [binary(), "vault".into()] {
        let run = |line: &str| run(&server, &program, "root", line);
        let json = |line: &str| -> Value {
            serde_json::from_str(&run(&format!("VAULT_FORMAT=json {line}")).unwrap()).unwrap()
        };
        assert!(run("namespace list").unwrap_err().contains("No namespaces found"));
        run("namespace create -custom-metadata=a=1 -custom-metadata=b=2 team/").unwrap();
        assert_eq!(json("namespace create -namespace=team app")["data"]["path"], "team/app/");
        run("namespace patch -custom-metadata=c=3 -remove-custom-metadata=a team").unwrap();
        let found = json("namespace lookup team");
        assert_eq!(found["data"]["custom_metadata"], json!({"b": "2", "c": "3"}));
        assert_eq!(json("VAULT_NAMESPACE=team namespace list"), json!(["app/"]));
        if program == binary() {
            assert_eq!(json("namespace scan"), json!(["team/", "team/app/"]));
        }
        run("secrets enable -namespace=team/app kv-v2").unwrap();
        run("VAULT_NAMESPACE=team/app kv put kv-v2/a k=v").unwrap();
        let reads = ["kv get -field=k team/app/kv-v2/a", "kv get -ns=team -field=k app/kv-v2/a"];
        for read in reads {
            assert_eq!(run(read).unwrap(), "v", "{read}");
        }
        let key = json("namespace lock team")["data"]["unlock_key"].as_str().unwrap().to_owned();
        assert!(run("read team/app/kv-v2/data/a").unwrap_err().contains("has been locked"));
        run(&format!("namespace unlock -unlock-key={key} team")).unwrap();
        assert!(run("namespace delete team").unwrap_err().contains("child namespaces"));
        let unforced = run("delete -namespace=team sys/namespaces/app/force").unwrap_err();
        assert!(unforced.contains("no unfinished deletion"), "{unforced}");
        let unforced = run("namespace delete -force -namespace=team app").unwrap_err();
        assert!(program != binary() || unforced.contains("no unfinished deletion"), "{unforced}");
        run("namespace delete -namespace=team app").unwrap();
        run("namespace delete team").unwrap();
        assert!(run("namespace lookup team").unwrap_err().contains("Namespace not found"));
    }
}
