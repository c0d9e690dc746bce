//! Runs the walk-throughs of the manual that need only a development server.

use crate::{page::Page, support::TestServer};

#[tokio::test(flavor = "multi_thread")]
async fn the_walk_throughs_of_the_basic_features_work() {
    for page in ["secrets/kv", "access/policies", "access/tokens", "access/wrapping"] {
        let (server, _root) = TestServer::dev().await;
        Page::read(&format!("docs/{page}.md")).follow("Walk-through", &server);
    }
}
