//! Runs the examples of the README and the manual that need only a development server.

use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::{
    page::{self, Page},
    support::TestServer,
};

#[tokio::test(flavor = "multi_thread")]
async fn the_examples_work_in_the_shell_of_the_readme() {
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
