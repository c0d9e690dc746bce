//! The revocation matrix: each kind of credential against each way to revoke it.
//!
//! A cell issues a credential in a namespace of its own, uses it, revokes it, and uses it again.
//!
//! | mark | after the revocation |
//! |---|---|
//! | `x` | The credential fails at once. |
//! | `~` | It fails soon. The response has said that the work continues in the background. |
//! | `!` | It still works, and the response has said so. |
//! | `=` | It still works, because it does not belong to the token that has requested it. The response has said so. |
//! | `-` | There is no such request. `Way::request` gives the reason. |

mod credential;
mod elsewhere;
mod issue;
mod ways;
mod world;

use futures_util::future::join_all;
use serde_json::{Value, json};

use self::{credential::Credential, ways::Way, world::World};

/// Each row has a kind, its marks in the order of [`Way::ALL`], and a text of its warnings.
const MATRIX: &str = "
                 own self accessor lease prefix force parent orphan method expiry role unmount move namespace disable delete
root-token       x   x    x        x     x      x     x      =      -      x      !    -       -    -         -       -
service-token    x   x    x        x     x      x     x      =      x      x      -    -       -    x         x       x
grandchild-token x   x    x        x     x      x     x      =      x      x      !    -       -    x         x       x
periodic-token   x   x    x        x     x      x     x      =      x      x      !    -       -    x         x       x
limited-token    x   x    x        x     x      x     x      =      x      x      !    -       -    x         x       x
orphan-token     x   x    x        x     x      x     =      =      =      x      !    -       -    x         !       !
batch-token      !   !    -        -     !      !     x      x      x      x      !    -       -    x         x       x      batch tokens
orphan-batch     !   !    -        -     !      !     =      =      =      x      !    -       -    x         !       !      batch tokens
wrapping-token   x   -    x        x     x      x     =      =      =      x      -    -       -    x         !       !
login-token      x   x    x        x     x      x     -      -      -      x      x    x       x    x         x       x
login-batch      !   !    -        -     !      !     -      -      -      x      !    x       x    x         x       x      batch tokens
secret-id        x   -    x        -     !      !     =      =      =      x      x    x       !    x         x       !      Secret IDs
pending-mfa      x   -    -        -     !      !     -      -      -      x      x    x       x    x         x       x      wait for MFA
identity-token   x   -    -        -     !      !     =      =      =      x      !    -       -    x         x       x      OIDC
identity-jwks    x   -    -        -     !      !     =      =      =      x      !    -       -    !         !       !      OIDC
oidc-code        -   -    -        -     !      !     =      =      =      x      x    -       -    x         x       x      OIDC
oidc-access      -   -    -        -     !      !     =      =      =      x      x    -       -    x         x       x      OIDC
oidc-id-token    x   -    -        -     !      !     =      =      =      x      !    -       -    !         !       !      OIDC
pki-certificate  x   -    -        -     !      !     =      =      =      x      !    !       !    !         !       !      certificates
pki-leased       x   -    -        x     x      x     ~      ~      ~      x      !    !       ~    !         !       !      certificates
ssh-certificate  -   -    -        -     !      !     =      =      =      x      !    !       !    !         !       !      certificates
ssh-otp          -   -    -        x     x      x     ~      ~      ~      ~      !    x       ~    x         !       !
database-user    -   -    -        x     x      x     ~      ~      ~      ~      !    x       ~    ~         !       !
database-static  x   -    -        -     !      !     =      =      =      ~      !    !       !    !         !       !      static roles
aws-user         -   -    -        x     x      x     ~      ~      ~      ~      !    x       ~    ~         !       !
aws-sts          -   -    -        !     !      !     !      !      !      -      !    !       !    !         !       !      STS credentials
aws-static       -   -    -        -     !      !     =      =      =      ~      x    !       !    !         !       !      static roles
plugin-secret    -   -    -        x     x      x     ~      ~      ~      ~      -    x       ~    ~         !       !
";

/// Starts of the kinds that need another program, and so have a test of their own.
const SEPARATE: [&str; 5] = ["pki", "ssh", "database", "aws", "plugin"];

struct Row {
    kind: &'static str,
    marks: Vec<(Way, &'static str)>,
    warning: String,
}

fn rows() -> impl Iterator<Item = Row> {
    MATRIX.lines().skip(2).map(|line| {
        let mut words = line.split_whitespace();
        let kind = words.next().unwrap();
        let marks = Vec::from(Way::ALL.map(|way| (way, words.next().unwrap_or_default())));
        for (way, mark) in &marks {
            assert!(["x", "~", "!", "=", "-"].contains(mark), "{kind}, {way:?}: the cell is empty");
        }
        Row { kind, marks, warning: Vec::from_iter(words).join(" ") }
    })
}

impl Row {
    /// Checks a cell with a credential that works. Returns what is wrong.
    async fn check(&self, way: Way, mark: &str, mut credential: Credential<'_>) -> Option<String> {
        let said = way.revoke(&mut credential).await;
        let is_announced = way == Way::Expiry
            || said.contains("in the background")
            || said.contains("being revoked");
        if mark == "~" && is_announced {
            credential.wait_for_revocation().await;
        }
        let works = credential.works().await;
        let warning = match way {
            Way::Role | Way::DisableEntity | Way::DeleteEntity => "stay valid",
            _ => &self.warning,
        };
        let is_right = match mark {
            "x" | "~" => !works,
            "!" => works && !warning.is_empty() && said.contains(warning),
            _ => {
                works
                    && said.contains("stay valid")
                    && matches!(way, Way::Parent | Way::Orphan | Way::Method)
            }
        };
        (!is_right).then(|| format!("{}, {way:?}: not {mark}; works: {works}; {said}", self.kind))
    }
}

/// Checks the rows of some kinds on one server.
async fn check_rows(world: &World, is_chosen: impl Fn(&str) -> bool) {
    let rows = Vec::from_iter(rows().filter(|row| is_chosen(row.kind)));
    let (mut wrong, mut expiring) = (Vec::new(), Vec::new());
    for row in &rows {
        let sample = Credential::issue(world, row.kind).await;
        let mut cells = Vec::new();
        for &(way, mark) in &row.marks {
            match (way.request(&sample), mark) {
                (Err(reason), "-") => println!("{}, {way:?}: {reason}", row.kind),
                (request @ Err(_), _) | (request, "-") => {
                    wrong.push(format!("{}, {way:?}: not {mark}; {request:?}", row.kind));
                }
                _ if way == Way::Expiry => {}
                _ => cells.push(async move {
                    row.check(way, mark, Credential::issue(world, row.kind).await).await
                }),
            }
        }
        wrong.extend(join_all(cells).await.into_iter().flatten());
        let expiry = row.marks.iter().find(|&&(way, mark)| way == Way::Expiry && mark != "-");
        expiring.extend(expiry.map(|&(_, mark)| (row, mark, sample)));
    }
    // All cells share the clock, so it advances last.
    world.advance_clock().await;
    for (row, mark, credential) in expiring {
        wrong.extend(row.check(Way::Expiry, mark, credential).await);
    }
    assert!(!rows.is_empty() && wrong.is_empty(), "\n{}", wrong.join("\n"));
}

#[tokio::test]
async fn tokens_logins_and_identity_tokens() {
    let world = World::start(false).await;
    let mut batch = Credential::issue(&world, "login-batch").await;
    Way::Move.revoke(&mut batch).await;
    batch.admin.write("sys/remount", json!({"from": batch.mount, "to": "auth/own"})).await;
    assert!(!batch.works().await);
    check_rows(&world, |kind| !SEPARATE.iter().any(|start| kind.starts_with(start))).await;
}

#[tokio::test]
async fn certificates_and_ssh_passwords() {
    let world = World::start(false).await;
    check_rows(&world, |kind| kind.starts_with("pki") || kind.starts_with("ssh")).await;
}

#[tokio::test]
async fn database_users() {
    let world = World::start(false).await;
    let mut user = Credential::issue(&world, "database-user").await;
    // Without its connection, the engine cannot revoke the user.
    user.admin.ok("DELETE own/config/db", Value::Null).await;
    let (failed, forced) = (Way::Lease.revoke(&mut user).await, Way::Force.revoke(&mut user).await);
    assert!(user.works().await && failed.contains("errors"), "{failed}");
    check_rows(&world, |kind| kind.starts_with("database")).await;
    assert!(forced.contains("secrets stay valid"), "{forced}");
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn aws_credentials() {
    let world = World::start(false).await;
    check_rows(&world, |kind| kind.starts_with("aws")).await;
    let mut previous = Credential::issue(&world, "aws-static").await;
    world.advance_clock().await;
    previous.wait_for_rotation().await;
    let said = Way::Role.revoke(&mut previous).await;
    assert!(said.contains("is being deleted"), "{said}");
    let key = &previous.response["data"];
    testkit::poll::until("the previous key is deleted", async || !world.moto.accepts(key)).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn secrets_of_plugins() {
    check_rows(&World::start(true).await, |kind| kind.starts_with("plugin")).await;
}
