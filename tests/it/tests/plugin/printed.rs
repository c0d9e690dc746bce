//! Runs the commands and pastes the stanzas that `plugin new` and `plugin build` print.

use std::fs;

use crate::{
    plugin::projects::Projects,
    support::{FILE, TestServer, free_address, one_recovery_key},
};

/// Returns the indented lines of an output as one line of the shell.
fn commands(output: &str) -> String {
    Vec::from_iter(output.lines().filter_map(|line| line.strip_prefix("    "))).join(" && ")
}

#[tokio::test]
async fn commands_and_stanzas_work_in_a_folder_with_any_name() {
    let projects = Projects::new();
    let folder = r#"it's "my" ${kms}"#;
    let created = projects.run("new -kind=seal -lang=c -name=my-kms", |new| _ = new.arg(folder));

    let tested = projects.shell(".", &commands(&created.exits(0).out)).exits(0);
    let test = fs::read_to_string(projects.path(folder).join("test.hcl")).unwrap();
    let key = test.split('"').find(|text| text.len() == 64).unwrap();
    assert!(tested.out.contains(" 0 failed") && !tested.out.contains(key), "{}", tested.out);

    let built = projects.run("build", |build| _ = build.arg(folder)).exits(0).out;
    projects.shell(".", &commands(&built)).exits(0);

    let (_, stanzas) = built.split_once("Use it:").unwrap();
    let variables = vec![("PLUGIN_MY_KMS_KEY", "ab".repeat(32))];
    let server = TestServer::launch_at(free_address(), &format!("{FILE}{stanzas}"), "", variables);
    server.ready().await;
    server.client(None).init(&one_recovery_key()).await.unwrap();
    server.active().await;
}

#[test]
fn only_make_gets_another_file_name_than_that_of_the_folder() {
    let projects = Projects::new();
    for (lang, file) in
        [("c", "build/my-c.so"), ("go", "'build/my go.so'"), ("js", "'build/my js.wasm'")]
    {
        let line = format!("new -lang={lang} -name=a");
        projects.run(&line, |new| _ = new.arg(format!("my {lang}"))).exits(0).prints(&[file]);
    }
}
