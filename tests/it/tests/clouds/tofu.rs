//! Runs OpenTofu on a copy of the modules, with the providers that `tests/run cloud_programs` has installed.

use std::{
    collections::BTreeMap,
    env, fs,
    path::{Path, PathBuf},
    process::Command,
};

use base64::{Engine, prelude::BASE64_STANDARD};
use serde_json::Value;
use tempfile::TempDir;

use crate::support::repository;

const MISSING: &str = "a program is missing; `tests/run tools cloud_programs` installs it";

/// The cloud-init configuration of each node, by the node's name.
pub(super) type UserData = BTreeMap<String, String>;

/// A temporary copy of `config/opentofu`.
pub(super) struct Modules(TempDir);

impl Modules {
    pub(super) fn copy() -> Self {
        let modules = Self(TempDir::new().unwrap());
        let source = repository().join("config/opentofu/.");
        output(Command::new("cp").arg("-r").arg(source).arg(modules.path(""))).unwrap();
        modules
    }

    /// Returns a copy that can use the providers of the clouds, which only the slow tests install.
    pub(super) fn with_providers() -> Self {
        let modules = Self::copy();
        // With these overrides, OpenTofu needs no `init`, which would ask a registry. It also
        // ignores the modules' version constraints: conda-forge has no azurerm as new as they require.
        let overrides = ["aws", "azurerm"].map(|name| {
            let program = format!("terraform-provider-{name}");
            let path = env::var_os("PATH").unwrap();
            let folder = env::split_paths(&path).find(|folder| folder.join(&program).exists());
            format!("\"hashicorp/{name}\" = \"{}\"\n", folder.expect(MISSING).display())
        });
        let text =
            format!("provider_installation {{\ndev_overrides {{\n{}}}\n}}\n", overrides.concat());
        fs::write(modules.path(".tofurc"), text).unwrap();
        modules
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Runs a command of OpenTofu in a module. Returns its output, or its errors if it fails.
    pub(super) fn tofu(&self, module: &str, arguments: &[&str]) -> Result<String, String> {
        let mut tofu = Command::new("tofu");
        tofu.current_dir(self.path(module)).args(arguments).arg("-no-color");
        tofu.env_clear().env("PATH", env::var_os("PATH").unwrap()).env("HOME", self.path(""));
        output(tofu.env("TF_INPUT", "false").env("AWS_EC2_METADATA_DISABLED", "true"))
    }

    /// Runs `tofu test` in a module. Returns the planned user data, by the name of the `run` block.
    pub(super) fn test(&self, module: &str) -> BTreeMap<String, UserData> {
        self.tofu(module, &["get"]).unwrap();
        let lines = self.tofu(module, &["test", "-json", "-verbose"]).unwrap_or_else(|text| {
            let errors = text.lines().filter(|line| !line.contains("\"test_plan\""));
            panic!("{}", errors.collect::<Vec<_>>().join("\n"))
        });
        let mut runs = BTreeMap::<String, UserData>::new();
        for line in lines.lines() {
            let line: Value = serde_json::from_str(line).unwrap();
            let resources =
                line["test_plan"]["planned_values"]["root_module"]["resources"].as_array();
            for resource in resources.into_iter().flatten() {
                let values = &resource["values"];
                let data = values["user_data_base64"].as_str().or(values["custom_data"].as_str());
                let Some(data) = data else { continue };
                let run = runs.entry(line["@testrun"].as_str().unwrap().to_owned()).or_default();
                run.insert(resource["index"].as_str().unwrap().to_owned(), self.unpack(data));
            }
        }
        runs
    }

    fn unpack(&self, data: &str) -> String {
        let file = self.path("user-data.gz");
        fs::write(&file, BASE64_STANDARD.decode(data).unwrap()).unwrap();
        output(Command::new("gzip").arg("-dc").arg(file)).unwrap()
    }
}

/// Checks user data with `cloud-init schema`, which reads only this file.
pub(super) fn check_schema(user_data: &str) -> Result<String, String> {
    let folder = TempDir::new().unwrap();
    let file = folder.path().join("user-data");
    fs::write(&file, user_data).unwrap();
    output(Command::new("cloud-init").args(["schema", "--config-file"]).arg(file))
}

/// Returns the files that user data writes, by their path.
pub(super) fn files(user_data: &str) -> BTreeMap<PathBuf, Value> {
    let config: Value =
        serde_json::from_str(user_data.strip_prefix("#cloud-config\n").unwrap()).unwrap();
    let files = config["write_files"].as_array().unwrap().iter();
    files.map(|file| (Path::new(file["path"].as_str().unwrap()).to_owned(), file.clone())).collect()
}

/// Runs a program. Returns its standard output, or all its output if it fails.
pub(super) fn output(command: &mut Command) -> Result<String, String> {
    let output = command.output().expect(MISSING);
    let printed = String::from_utf8(output.stdout).unwrap();
    if output.status.success() {
        Ok(printed)
    } else {
        Err(printed + &String::from_utf8_lossy(&output.stderr))
    }
}
