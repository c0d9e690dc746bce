//! Renewals, which bind as the user again.

use std::sync::Arc;

use futures_util::future::join_all;
use logical::{Login, LoginRenewal, Memo, TokenFacts};
use parking_lot::Mutex;
use sdk::{Code, RenewalOutcome, testing::Kit};
use serde_json::json;
use testkit::slapd::{PASSWORD, Slapd};

use crate::{
    logins::modes,
    scripted::{BIND, Scripted, done, entry},
    support::{ADA, assert_fails, login, mount, set},
};

async fn outcome(kit: &mut Kit, token: &Login) -> RenewalOutcome {
    kit.renew_login("login/ada", token).await.unwrap().outcome
}

const fn is_rejection(outcome: &RenewalOutcome) -> bool {
    matches!(outcome, RenewalOutcome::SecretRejected(_))
}

/// Returns a mount whose directory answers each bind with the result code in `code`.
async fn scripted(code: &Arc<Mutex<u8>>) -> (Scripted, Kit) {
    let code = Arc::clone(code);
    let server = Scripted::start(move |request| {
        Some(match request.operation {
            BIND => vec![done(0x61, *code.lock())],
            _ => vec![entry("cn=ada,dc=test", &[("cn", &[b"ada"])]), done(0x65, 0)],
        })
    })
    .await;

    let kit = mount(json!({"url": server.url, "userdn": "dc=test"}), json!({})).await;
    (server, kit)
}

#[tokio::test]
async fn a_renewal_needs_the_present_password_in_every_mode() {
    let slapd = Slapd::start();
    for mode in modes() {
        for passwords in [&["other"][..], &[]] {
            let mut kit = mount(slapd.config(), mode.clone()).await;
            let token = login(&mut kit, "ada").await.unwrap();
            assert!(token.renewable);

            // Only a bound user sees the group `Staff`.
            let terms = kit.renew_login("login/ada", &token).await.unwrap();
            assert_eq!((terms.outcome, terms.groups.unwrap().len()), (RenewalOutcome::Extended, 2));

            set(&slapd, ADA, "userPassword", passwords).await;
            assert!(is_rejection(&outcome(&mut kit, &token).await), "{mode} {passwords:?}");
            set(&slapd, ADA, "userPassword", &[PASSWORD]).await;
        }
    }
}

#[tokio::test]
async fn a_renewal_reads_the_groups_and_the_filter_again() {
    let slapd = Slapd::start();
    let mut kit = mount(slapd.config(), json!({"token_period": 90})).await;
    kit.write("groups/staff", json!({"policies": "staff"})).await.unwrap();
    let token = login(&mut kit, "ada").await.unwrap();

    set(&slapd, "cn=a/b,ou=groups,dc=test", "memberUid", &[]).await;
    let terms = kit.renew_login("login/ada", &token).await.unwrap();
    assert_eq!((terms.period.as_secs(), terms.groups.unwrap().len()), (90, 1));

    set(&slapd, "cn=Staff,ou=groups,dc=test", "member", &["cn=other"]).await;
    assert_fails(kit.renew_login("login/ada", &token).await, "policies have changed");
    kit.write("config", json!({"userdn": "ou=groups,dc=test"})).await.unwrap();
    assert_fails(kit.renew_login("login/ada", &token).await, "deleted or does not match");
}

#[tokio::test]
async fn a_token_without_a_password_is_not_extended() {
    let (server, mut kit) = scripted(&Arc::default()).await;
    server.take_requests();

    let imported = auth_ldap::import::session("ada").unwrap()["session"].clone();
    let of_0_3_0 =
        json!({"username": "ada", "dn": ADA, "password_changed": "", "groups_hash": "00"});
    let of_0_6_0 = json!({
        "username": "ada", "entry": "entryUUID:0", "dn": ADA, "password_changed": "1",
        "groups_hash": "00", "origin": {"server": "host:389", "time": "2027-01-01T00:00:00Z"},
        "imported": {"time": "2027-01-01T00:00:00Z", "groups": ["staff"]},
    });
    for session in [imported, of_0_3_0, of_0_6_0] {
        let token = Login { internal: sdk::session_data(&session).unwrap(), ..Login::default() };
        assert_eq!(outcome(&mut kit, &token).await, RenewalOutcome::SecretMissing);
    }
    assert!(server.take_requests().is_empty());
}

#[tokio::test]
async fn a_failing_directory_does_not_reject_the_password() {
    let code = Arc::default();
    let (_server, mut kit) = scripted(&code).await;
    let token = login(&mut kit, "ada").await.unwrap();

    // The codes are operationsError, busy, unavailable and other.
    for failure in [1, 51, 52, 80] {
        *code.lock() = failure;
        assert_eq!(kit.renew_login("login/ada", &token).await.unwrap_err().code, Code::Upstream);
    }

    *code.lock() = 0;
    assert_eq!(outcome(&mut kit, &token).await, RenewalOutcome::Extended);
}

#[tokio::test]
async fn concurrent_renewals_of_several_tokens_send_a_wrong_password_once() {
    let code = Arc::default();
    let (server, mut kit) = scripted(&code).await;
    let tokens = [login(&mut kit, "ada").await.unwrap(), login(&mut kit, "ADA").await.unwrap()];

    *code.lock() = 49;
    server.take_requests();
    let renewals = tokens.iter().cycle().take(6).map(async |token| {
        let renewal = LoginRenewal {
            path: "login/ada",
            internal: &token.internal,
            mount: &kit.mount,
            view: &kit.storage,
            policies: &token.policies,
            groups: &token.groups,
            token: TokenFacts { secret: token.renewal_secret.as_ref(), ..TokenFacts::default() },
            peer: &kit.peer,
            now: kit.now,
            memo: &Memo::default(),
        };
        kit.backend.renew_login(renewal).await.unwrap().outcome
    });
    assert!(join_all(renewals).await.iter().all(is_rejection));
    assert_eq!(server.take_requests().len(), 1);

    // The account was only locked, and a login shows that the password is valid again.
    *code.lock() = 0;
    let token = login(&mut kit, "ada").await.unwrap();
    assert_eq!(outcome(&mut kit, &token).await, RenewalOutcome::Extended);
}
