//! Tests of loading, enabling and disabling mounts. The expected errors are those of OpenBao.

use std::time::Duration;

use logical::{LeaseCall, testing::Memory};

use super::*;
use crate::{
    BackendType, EnableRequest, IssuedTokens, MountConfig, Scope, UnsupportedBackend,
    catalog::not_built_in,
};

fn kind(name: &'static str, class: MountClass) -> BackendType {
    BackendType::new(name, class, "v1", Box::new(|_| Ok(Arc::new(UnsupportedBackend))))
}

fn open_kv(record: &MountRecord) -> Result<Arc<dyn logical::Backend>> {
    match record.option("version") {
        "" | "1" | "2" => Ok(Arc::new(UnsupportedBackend)),
        _ => Err(Error::invalid("nil backend of type \"kv\" returned from factory")),
    }
}

pub(crate) fn catalog() -> Arc<BackendCatalog> {
    let kv = BackendType::new("kv", MountClass::Secret, "v1", Box::new(open_kv));
    Arc::new(BackendCatalog::new(vec![
        kv.alias("kv-v1", &[("version", "1")])
            .alias("kv-v2", &[("version", "2")])
            .alias("generic", &[]),
        kind("transit", MountClass::Secret),
        kind("system", MountClass::Secret).builtin(Scope::Barrier),
        kind("cubbyhole", MountClass::Secret).builtin(Scope::Mount),
        kind("identity", MountClass::Secret).builtin(Scope::Mount),
        kind("token", MountClass::Auth).builtin(Scope::Barrier),
        kind("approle", MountClass::Auth),
        kind("userpass", MountClass::Auth),
        kind("jwt", MountClass::Auth),
    ]))
}

/// Returns an empty store and its loaded mount table, with the default lease times.
pub(crate) async fn new_table() -> (Memory, MountTable) {
    let store = Memory::default();
    let month = Duration::from_secs(2_764_800);
    let table = MountTable::new(SystemTtls { default: month, max: month });
    table.load(&store, catalog()).await.unwrap();
    store.commit();
    (store, table)
}

/// Returns "ok" for a successful result, or else the text of its error.
pub(crate) fn text<T>(result: Result<T>) -> String {
    result.map_or_else(|error| error.public.into_owned(), |_| "ok".to_owned())
}

fn enable_request(kind: &str) -> EnableRequest {
    EnableRequest { kind: kind.to_owned(), ..EnableRequest::default() }
}

async fn enable(
    store: &Memory,
    table: &MountTable,
    class: MountClass,
    path: &str,
    request: EnableRequest,
) -> String {
    let answer = text(table.enable(store, class, path, request).await);
    store.commit();
    answer
}

#[tokio::test]
async fn a_fresh_store_gets_the_built_in_mounts() {
    let (store, table) = new_table().await;
    let paths = |class| -> Vec<String> {
        table.list(class).iter().map(|mount| mount.path().to_owned()).collect()
    };
    assert_eq!(paths(MountClass::Secret), ["cubbyhole/", "identity/", "sys/"]);
    assert_eq!(paths(MountClass::Auth), ["auth/token/"]);
    let token = table.at("auth/token").unwrap();
    assert_eq!(token.record.config.token_type, Some(IssuedTokens::DefaultService));
    assert!(token.record.accessor.starts_with("auth_token_"));
    assert!(token.builtin);
    assert_eq!(token.scope, Scope::Barrier);
    assert_eq!(table.by_accessor(&token.record.accessor).unwrap().path(), "auth/token/");
    assert_eq!(store.keys().len(), 4);
}

#[tokio::test]
async fn enabling_checks_path_and_type() {
    let (store, table) = new_table().await;
    let check = async |class, path: &str, kind: &str, want: &str| {
        assert_eq!(
            enable(&store, &table, class, path, enable_request(kind)).await,
            want,
            "{path} {kind}"
        );
    };
    use MountClass::{Auth, Secret};
    check(Secret, "kv1", "kv", "ok").await;
    check(Secret, "kv2", "kv-v2", "ok").await;
    check(Secret, "gen/", "generic", "ok").await;
    check(Secret, "a/b/c", "kv", "ok").await;
    check(Secret, "kv1", "kv", "path is already in use at kv1/").await;
    check(Secret, "kv1/sub", "kv", "path is already in use at kv1/").await;
    check(Secret, "a/b", "kv", "path is already in use at a/b/c/").await;
    check(Secret, "a", "kv", "path is already in use at a/b/c/").await;
    check(Secret, "t1", "nosuch", &not_built_in(Secret, "nosuch", None).public).await;
    check(Secret, "t1", "approle", &not_built_in(Secret, "approle", None).public).await;
    for typo in ["kv2", "kvv2", "KV_V2", "kv-2"] {
        check(Secret, "t1", typo, &not_built_in(Secret, typo, Some("kv-v2")).public).await;
    }
    check(Secret, "t1", "kv3", &not_built_in(Secret, "kv3", None).public).await;
    check(Auth, "t1", "aprole", &not_built_in(Auth, "aprole", Some("approle")).public).await;
    for path in ["sys", "sys/x", "auth", "auth/x", "identity", "cubbyhole", "audit/x"] {
        check(Secret, path, "kv", &format!("cannot mount \"{path}/\"")).await;
    }
    check(Secret, "cub", "cubbyhole", "mount type of \"cubbyhole\" is not mountable").await;
    check(Secret, "s2", "system", "mount type of \"system\" is not mountable").await;
    for path in ["ns_x", "sp ", "st*r", "pl+s", "UPPER"] {
        check(Secret, path, "kv", "ok").await;
    }
    check(Auth, "approle", "approle", "ok").await;
    check(Auth, "approle", "approle", "path is already in use at approle/").await;
    check(Auth, "approle/sub", "approle", "path is already in use at approle/").await;
    check(Auth, "token", "approle", "path is already in use at token/").await;
    check(Auth, "t-token", "token", "token credential backend cannot be instantiated").await;
    check(Auth, "t-kv", "kv", &not_built_in(Auth, "kv", None).public).await;
    check(Secret, &"x".repeat(600), "kv", "a mount path has at most 512 bytes").await;
    assert_eq!(table.at("kv2").unwrap().record.option("version"), "2");
    assert_eq!(table.at("gen").unwrap().record.kind, "kv");
    assert_eq!(table.resolve("auth/approle/login").unwrap().1, "login");
}

#[tokio::test]
async fn enabling_checks_the_settings() {
    let (store, table) = new_table().await;
    let check = async |config: MountConfig, options: &[(&str, &str)], want: &str| {
        let options = options.iter().map(|&(k, v)| (k.to_owned(), v.to_owned())).collect();
        let request =
            EnableRequest { kind: "kv".into(), config, options, ..EnableRequest::default() };
        assert_eq!(enable(&store, &table, MountClass::Secret, "t", request).await, want);
        table.disable(&store, MountClass::Secret, "t").await.unwrap();
        store.commit();
    };
    let config = MountConfig::default;
    let hour = 3600;
    check(MountConfig { max_lease_ttl: 9999 * hour, ..config() }, &[], "ok").await;
    check(
        MountConfig { default_lease_ttl: 48 * hour, max_lease_ttl: 24 * hour, ..config() },
        &[],
        "given default lease TTL greater than given max lease TTL",
    )
    .await;
    check(
        MountConfig { default_lease_ttl: 9999 * hour, ..config() },
        &[],
        "given default lease TTL greater than system max lease TTL of 2764800",
    )
    .await;
    check(
        MountConfig { listing_visibility: "maybe".into(), ..config() },
        &[],
        "invalid listing_visibility maybe",
    )
    .await;
    check(
        MountConfig { plugin_version: "v9".into(), ..config() },
        &[],
        "cannot select non-builtin version of secrets plugin kv",
    )
    .await;
    check(config(), &[("version", "3")], "nil backend of type \"kv\" returned from factory").await;
}

#[tokio::test]
async fn disabling_deletes_the_data_of_a_mount() {
    let (store, table) = new_table().await;
    enable(&store, &table, MountClass::Secret, "kv", enable_request("kv")).await;
    let prefix = table.at("kv").unwrap().data_prefix().to_owned();
    for n in 0..700 {
        store.put(&format!("{prefix}d{}/k{n}", n % 7), Bytes::from_static(b"x")).unwrap();
    }
    assert!(table.disable(&store, MountClass::Secret, "kv/").await.unwrap());
    store.commit();
    assert!(table.resolve("kv/a").is_none());
    let left = || store.keys().iter().filter(|key| key.starts_with(&prefix)).count();
    assert_eq!(left(), 700);
    let key = store.keys().into_iter().find(|key| key.starts_with(crate::PURGE_INTENTS)).unwrap();
    while store.keys().contains(&key) {
        crate::purge(&store, &key, false).await.unwrap();
    }
    assert_eq!(left(), 0);
    assert!(!store.keys().iter().any(|key| key.starts_with("core/removed/")));
    let check = async |class, path: &str, want: &str| {
        assert_eq!(text(table.disable(&store, class, path).await), want, "{path}");
    };
    check(MountClass::Secret, "kv", "ok").await;
    check(MountClass::Secret, "nosuch", "ok").await;
    check(MountClass::Secret, "sys", "cannot unmount \"sys/\"").await;
    check(MountClass::Secret, "cubbyhole", "cannot unmount \"cubbyhole/\"").await;
    check(MountClass::Secret, "auth/token", "cannot unmount \"auth/token/\"").await;
    check(MountClass::Auth, "token", "token credential backend cannot be disabled").await;
}

#[tokio::test]
async fn mounts_survive_a_restart() {
    let (store, table) = new_table().await;
    enable(&store, &table, MountClass::Secret, "kv", enable_request("kv-v2")).await;
    enable(&store, &table, MountClass::Auth, "up", enable_request("userpass")).await;
    let again = MountTable::new(table.system_ttls());
    again.load(&store, catalog()).await.unwrap();
    assert!(again.at("kv").is_none(), "nothing serves before the commit");
    store.commit();
    for path in ["sys", "kv", "auth/up", "auth/token"] {
        let (old, new) = (table.at(path).unwrap(), again.at(path).unwrap());
        assert_eq!(old.record.uuid, new.record.uuid, "{path}");
        assert_eq!(old.record.accessor, new.record.accessor, "{path}");
    }
    again.clear();
    assert!(again.at("sys").is_none());
}

#[tokio::test]
async fn requests_of_a_missing_backend_return_the_reason() {
    let (store, table) = new_table().await;
    enable(&store, &table, MountClass::Secret, "t", enable_request("transit")).await;
    let again = MountTable::new(table.system_ttls());
    again.load(&store, Arc::new(BackendCatalog::default())).await.unwrap();
    store.commit();
    let mount = again.at("t").unwrap();
    assert_eq!(mount.record.kind, "transit");
    // A lease that nobody can revoke is kept.
    let internal = logical::Data::new();
    let (issued, now) = (Default::default(), Default::default());
    let call =
        LeaseCall { path: "", internal: &internal, mount: &mount.info, view: &store, issued, now };
    let error = mount.backend.revoke(call).await.unwrap_err();
    assert!(error.public.contains("the mount t/ cannot be used"), "{error}");
}

#[tokio::test]
async fn concurrent_changes_conflict() {
    let (store, table) = new_table().await;
    table.enable(&store, MountClass::Secret, "one", enable_request("kv")).await.unwrap();
    // The first change is committed, but its callback has not run yet.
    let error = table
        .enable(&store, MountClass::Secret, "one/two", enable_request("kv"))
        .await
        .unwrap_err();
    assert!(error.is_conflict());
    store.commit();
    let second = table.enable(&store, MountClass::Secret, "one/two", enable_request("kv")).await;
    assert_eq!(text(second), "path is already in use at one/");
}

#[tokio::test]
async fn backends_see_only_their_part_of_the_storage() {
    let (store, table) = new_table().await;
    enable(&store, &table, MountClass::Secret, "kv", enable_request("kv")).await;
    for (path, whole) in [("kv", false), ("cubbyhole", false), ("sys", true)] {
        let mount = table.at(path).unwrap();
        mount.view(&store).put(path, Bytes::new()).unwrap();
        let own = format!("logical/{}/{path}", mount.record.uuid);
        let key = if whole { path.to_owned() } else { own };
        assert!(store.keys().contains(&key), "{path}");
    }
}
