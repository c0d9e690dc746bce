//! Runs the examples of the manual that need only a development server.

mod destructive;
mod leave;
mod tour;

use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::{
    page::{self, Page, Step},
    support::TestServer,
};

#[tokio::test(flavor = "multi_thread")]
async fn the_examples_work_in_the_shell_of_the_quickstart() {
    let (mut commands, mut failed) = (0, Vec::new());
    for path in testkit::manual::user_pages() {
        let steps = Page::read(&path).basic_steps();
        if steps.is_empty() {
            continue;
        }
        commands += steps.len();
        let (server, _root) = TestServer::dev().await;
        if catch_unwind(AssertUnwindSafe(|| page::run(&steps, &server))).is_err() {
            failed.push(path);
        }
    }
    assert!(failed.is_empty(), "the examples of these pages fail: {failed:?}");
    assert!(commands > 200, "only {commands} commands were found");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn the_first_administrator_follows_the_access_guide_and_can_still_log_in() {
    let setup = Page::read("docs/start/first-administrator.md").basic_steps();
    let login = Step {
        command: "strongroom write -format=json auth/admins/login/alice password=$password".into(),
        comment: r#"prints: "client_token": "s."#.into(),
        ..Step::default()
    };
    let pages = testkit::manual::user_pages();
    let guide = pages.iter().filter(|path| path.starts_with("docs/access/"));
    let examples = guide.map(|path| Page::read(path).basic_steps());
    let examples: Vec<_> = examples.filter(|steps| !steps.is_empty()).collect();
    assert!(examples.len() > 10, "only {} pages were found", examples.len());
    for steps in examples {
        let (server, _root) = TestServer::dev().await;
        page::run(&[setup.clone(), steps, vec![login.clone()]].concat(), &server);
    }
}
