//! The features of Active Directory, with a scripted server.

use logical::Operation;
use parking_lot::Mutex;
use serde_json::{Value, json};
use testkit::slapd::PASSWORD;

use crate::{
    scripted::{BIND, Request, SEARCH, Scripted, ber, done, entry},
    support::{REFUSAL, assert_fails, groups, login, login_with, mount},
};

const ADA: &str = "CN=Ada L,DC=corp";
/// The SIDs `S-1-5-32-544`, `S-1-5-21-4294967295` and `S-1-9`.
const ADMINISTRATORS: &[u8] = &[1, 2, 0, 0, 0, 0, 0, 5, 32, 0, 0, 0, 32, 2, 0, 0];
const TEAM: &[u8] = &[1, 2, 0, 0, 0, 0, 0, 5, 21, 0, 0, 0, 255, 255, 255, 255];
const DELETED: &[u8] = &[1, 0, 0, 0, 0, 0, 0, 9];

fn answer(request: &Request) -> Option<Vec<Vec<u8>>> {
    let found = |entry: Vec<u8>| vec![entry, done(0x65, 0)];
    let is_known = ["ada@corp.test", ADA, "CN=reader"].iter().any(|name| request.has(name));
    Some(match request.operation {
        BIND => vec![done(0x61, if is_known && request.has(PASSWORD) { 0 } else { 49 })],
        SEARCH if request.has("tokenGroups") => {
            found(entry(ADA, &[("tokenGroups", &[ADMINISTRATORS, TEAM, DELETED])]))
        }
        SEARCH if request.has("<SID=S-1-5-32-544>") => {
            found(entry("CN=Administrators,DC=corp", &[]))
        }
        SEARCH if request.has("<SID=S-1-5-21-4294967295>") => {
            found(entry(r"CN=R\, D,DC=corp", &[]))
        }
        SEARCH if is_known => vec![
            entry(ADA, &[("cn", &[b"Ada L"]), ("userPrincipalName", &[b"Ada@corp.test"])]),
            ber(0x73, &[&ber(0x04, &[b"ldap://zones.invalid/DC=zones"])]),
            done(0x65, 0),
        ],
        SEARCH => vec![done(0x65, 32)],
        _ => vec![done(0x67, 0)],
    })
}

fn config(server: &Scripted) -> Value {
    json!({"url": server.url, "userdn": "DC=corp", "upndomain": "corp.test", "use_token_groups": true})
}

fn account() -> Value {
    json!({"binddn": "CN=reader", "bindpass": PASSWORD, "schema": "ad"})
}

#[tokio::test]
async fn a_principal_name_logs_in_with_its_token_groups() {
    let server = Scripted::start(answer).await;
    for mode in [json!({}), account()] {
        let token = login(&mut mount(config(&server), mode).await, "ada").await.unwrap();
        assert_eq!(groups(&token), ["Administrators", "R, D"]);
        assert_eq!(token.alias.unwrap().name, "Ada L");
    }
}

#[tokio::test]
async fn an_unknown_user_causes_the_requests_of_a_wrong_password() {
    let server = Scripted::start(answer).await;
    for (mode, expected) in [(json!({}), &[BIND, SEARCH][..]), (account(), &[BIND, SEARCH, BIND])] {
        let mut kit = mount(config(&server), mode).await;
        server.take_requests();
        for name in ["ada", "nobody"] {
            assert_eq!(login_with(&mut kit, name, "wrong").await.unwrap_err().public, REFUSAL);
            let operations: Vec<_> = server.take_requests().iter().map(|it| it.operation).collect();
            assert_eq!(operations, expected, "{name}");
        }
    }
}

fn quoted(password: &[u8]) -> Vec<u8> {
    [b"\"", password, b"\""].concat().into_iter().flat_map(|byte| [byte, 0]).collect()
}

/// Starts a domain controller that allows changes of a password, resets, or neither.
async fn controller(allows_change: bool, allows_reset: bool) -> Scripted {
    let current = Mutex::new(quoted(PASSWORD.as_bytes()));
    Scripted::start(move |request| {
        let (mut current, last) = (current.lock(), request.values.last()?);
        let is_allowed = if request.has(&*current) { allows_change } else { allows_reset };
        Some(match request.operation {
            BIND => vec![done(0x61, if quoted(last) == *current { 0 } else { 49 })],
            SEARCH => {
                let root = entry("", &[("supportedCapabilities", &[b"1.2.840.113556.1.4.800"])]);
                vec![root, done(0x65, 0)]
            }
            _ if is_allowed && request.has("unicodePwd") => {
                current.clone_from(last);
                vec![done(0x67, 0)]
            }
            _ => vec![done(0x67, 19)],
        })
    })
    .await
}

#[tokio::test]
async fn a_rotation_changes_or_resets_the_unicode_password() {
    for (schema, allows_change, allows_reset) in
        [("ad", true, false), ("ad", false, true), ("openldap", true, true), ("ad", false, false)]
    {
        let server = controller(allows_change, allows_reset).await;
        let mut kit = mount(config(&server), account()).await;
        kit.write("config", json!({ "schema": schema })).await.unwrap();
        kit.write("config/rotate-root", Value::Null).await.unwrap();
        let is_possible = allows_change || allows_reset;
        match is_possible {
            true => kit.work().await.unwrap(),
            false => assert_fails(kit.work().await, "minimum password age"),
        }
        let stored: Value = serde_json::from_slice(&kit.storage.entries()["config"]).unwrap();
        assert_eq!(stored["bindpass"] != PASSWORD, is_possible);
        assert!(!server.take_requests().iter().any(|it| it.has("userPassword")));
    }
}

#[tokio::test]
async fn without_an_account_a_filter_gets_the_short_name_also_at_a_renewal() {
    let is_bound = Mutex::new(false);
    let server = Scripted::start(move |request| match request.operation {
        BIND => {
            *is_bound.lock() = request.has(PASSWORD);
            answer(request)
        }
        _ if !*is_bound.lock() => Some(vec![done(0x65, 1)]),
        _ if request.has("sAMAccountName") && !request.has("ada") => Some(vec![done(0x65, 0)]),
        _ => answer(request),
    })
    .await;
    let more = json!({"userfilter": "(sAMAccountName={{.Username}})"});
    let mut kit = mount(config(&server), more).await;
    let token = login(&mut kit, "ada").await.unwrap();
    let terms = kit.renew_login("login/ada", &token).await.unwrap();
    assert_eq!(terms.groups.unwrap(), token.groups);
}

#[tokio::test]
async fn without_an_account_a_busy_directory_does_not_end_a_token() {
    static IS_BUSY: Mutex<bool> = Mutex::new(false);
    let server = Scripted::start(|request| match request.operation {
        SEARCH if *IS_BUSY.lock() => Some(vec![done(0x65, 51)]),
        _ => answer(request),
    })
    .await;
    let mut kit = mount(config(&server), json!({})).await;
    let token = login(&mut kit, "ada").await.unwrap();
    *IS_BUSY.lock() = true;
    assert_fails(kit.renew_login("login/ada", &token).await, "rc=51");
}

#[tokio::test]
async fn the_short_name_cannot_evade_a_negation() {
    let server = Scripted::start(answer).await;
    for (filter, has_short_name) in [
        ("(&(!(a=b))(sAMAccountName={{.Username}})(!c=d))", true),
        ("(!(&(employeeType=guest)({{.UserAttr}}={{.Username}})))", false),
        ("(&({{.UserAttr}}={{.Username}})(!mail={{.Username}}))", false),
    ] {
        let mut kit = mount(config(&server), json!({ "userfilter": filter })).await;
        login(&mut kit, "ada").await.unwrap();
        let requests = server.take_requests();
        assert_eq!(requests.iter().any(|it| it.has("ada")), has_short_name, "{filter}");
    }
}

#[tokio::test]
async fn a_refused_rotation_outlasts_a_new_policy_and_ends_with_another_spelling_of_binddn() {
    let server = controller(false, false).await;
    let mut kit = mount(config(&server), account()).await;
    kit.write("config/rotate-root", Value::Null).await.unwrap();
    let reply = kit.send(Operation::Update, "config", json!({"password_policy": "p"})).await;
    assert!(reply.unwrap().warnings.header().unwrap().contains("unfinished rotation"));
    assert_fails(kit.work().await, "password_policy");
    kit.write("config", json!({"binddn": "cn=reader"})).await.unwrap();
    kit.work().await.unwrap();
    assert_eq!(kit.storage.keys(), ["config"]);
}

#[tokio::test]
async fn a_rotation_reuses_a_password_only_if_the_outcome_was_unknown() {
    // 19 is a violated constraint, and 52 an unavailable server.
    for (code, is_reused) in [(19, false), (52, true)] {
        let server = Scripted::start(move |request| {
            Some(match request.operation {
                BIND => vec![done(0x61, if request.has(PASSWORD) { 0 } else { 49 })],
                SEARCH => vec![done(0x65, 0)],
                _ => vec![done(0x67, code)],
            })
        })
        .await;
        let mut kit = mount(config(&server), account()).await;
        kit.write("config/rotate-root", Value::Null).await.unwrap();
        let first = kit.storage.entries()["next-bindpass"].clone();
        assert_fails(kit.work().await, "refused a change");

        kit.write("config/rotate-root", Value::Null).await.unwrap();
        assert_eq!(kit.storage.entries()["next-bindpass"] == first, is_reused, "{code}");
    }
}

#[tokio::test]
async fn a_sign_that_looks_like_a_letter_makes_another_user_and_another_group() {
    const NAMES: [&str; 4] = ["kim", "\u{e5}sa", "\u{3c9}", "\u{3b8}"];
    const WITH_SIGNS: [&str; 4] = ["\u{212a}im", "\u{212b}sa", "\u{2126}", "\u{3f4}"];
    // The directory has all these users, and each is in a group of its own name.
    let server = Scripted::start(|request| {
        let name = NAMES.iter().chain(&WITH_SIGNS).find(|name| request.has(name));
        let found = name.map(|it| entry(&format!("cn={it},dc=test"), &[("cn", &[it.as_bytes()])]));
        Some(match request.operation {
            BIND => vec![done(0x61, 0)],
            _ => found.into_iter().chain([done(0x65, 0)]).collect(),
        })
    })
    .await;
    let config = json!({"url": server.url, "userdn": "dc=test", "groupdn": "dc=test"});
    let mut kit = mount(config, json!({"username_as_alias": true, "discoverdn": true})).await;
    for (name, with_sign) in NAMES.into_iter().zip(WITH_SIGNS) {
        let upper = name.to_uppercase();
        kit.write(&format!("users/{upper}"), json!({"policies": "user"})).await.unwrap();
        kit.write(&format!("groups/{upper}"), json!({"policies": "group"})).await.unwrap();
        assert_eq!(login(&mut kit, name).await.unwrap().policies, ["group", "user"]);
        let token = login(&mut kit, with_sign).await.unwrap();
        assert_eq!(groups(&token), [with_sign]);
        assert_eq!(token.policies, [""; 0]);
        assert_eq!([&token.alias.unwrap().name, &token.metadata["username"]], [with_sign; 2]);
        kit.write(&format!("users/{with_sign}"), json!({"policies": "own"})).await.unwrap();
        assert_eq!(login(&mut kit, with_sign).await.unwrap().policies, ["own"]);
        assert_eq!(login(&mut kit, name).await.unwrap().policies, ["group", "user"]);
    }
}

#[tokio::test]
async fn an_entry_is_identified_by_its_guid_or_else_its_dn() {
    let without = Scripted::start(answer).await;
    let with = Scripted::start(|request| match request.operation {
        SEARCH if request.has("objectGUID") => {
            let user = entry(ADA, &[("cn", &[b"ada"]), ("objectGUID", &[&[0xff, 0, 1]])]);
            Some(vec![user, done(0x65, 0)])
        }
        _ => answer(request),
    })
    .await;

    for (server, id) in [(with, "objectGUID:ff0001"), (without, "dn:cn=ada l,dc=corp")] {
        let mut kit = mount(config(&server), account()).await;
        login(&mut kit, "ada").await.unwrap();
        assert_eq!(kit.read("bindings/ada").await.unwrap()["entry"], id);
    }
}
