//! Used codes and wrong guesses count on all nodes and clusters.

use futures_util::future::join_all;

use super::*;
use crate::{
    cluster::nodes::Cluster,
    replication::{
        link::PERFORMANCE,
        site::{Site, Storage},
    },
};

#[tokio::test]
async fn a_code_works_once_on_all_nodes_and_after_a_failover() {
    let mut cluster = Cluster::start_raft(3).await;
    let active = cluster.active().await;
    let nodes = Vec::from_iter(cluster.nodes().iter().map(|it| Api::of(it.root.clone())));
    let user = User::create(&nodes[active]).await;
    let code = user.code(0);
    let replies = join_all(nodes.iter().map(|node| user.log_in(node, &code))).await;
    assert_eq!(replies.iter().filter(|it| it.status == 200).count(), 1, "{replies:?}");

    let pending = begin(&nodes[(active + 1) % 3]).await;
    cluster.kill(active);
    let next = &nodes[cluster.active_except(active).await];
    refused(&validate(next, &pending, &[("phone", &code)]).await, 403, "already used");
    token(&validate(next, &pending, &[("phone", &user.code(1))]).await);
}

#[tokio::test]
async fn a_performance_secondary_shares_used_codes_and_guesses_with_its_primary() {
    let (west, mut south) =
        tokio::join!(Site::start("west", Storage::File), Site::start("south", Storage::File));
    let primary = Api::of(west.client().await);
    let user = User::create(&primary).await;
    south.join(PERFORMANCE, &west).await;
    let secondary = Api::of(south.client().await);
    let pending = begin(&secondary).await;
    let own = token(&validate(&secondary, &pending, &[("phone", &user.code(0))]).await);
    secondary.with_token(&own).read("auth/token/lookup-self").await;
    refused(&user.log_in(&primary, &user.code(0)).await, 403, "already used");

    west.link().await.down();
    south.until(PERFORMANCE, "lose its primary", |it| it["connection_state"] != "ready").await;
    assert_eq!(user.log_in(&secondary, &user.code(1)).await.status, 503);
    west.link().await.pass();
    south.until(PERFORMANCE, "connect again", |it| it["connection_state"] == "ready").await;

    for site in [&primary, &secondary, &primary, &secondary, &primary] {
        assert_eq!(user.log_in(site, "1").await.status, 403);
    }
    refused(&user.log_in(&secondary, &user.code(1)).await, 403, "attempts exceeded");
}
