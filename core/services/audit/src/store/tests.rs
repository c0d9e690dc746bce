//! Tests of enabling, listing and disabling audit devices. Error texts equal OpenBao's.

use std::{collections::BTreeMap, path::Path};

use logical::{Clock, testing::Memory};

use super::*;

fn device_options(kind: &str, options: &[(&str, &str)]) -> DeviceOptions {
    let options = options.iter().map(|&(k, v)| (k.to_owned(), v.to_owned())).collect();
    DeviceOptions { kind: kind.to_owned(), options, ..DeviceOptions::default() }
}

async fn loaded(store: &Memory, declared: &[DeclaredDevice]) -> Broker {
    let folder = Some(std::env::temp_dir());
    let limits = DeviceRestrictions { allowed: true, folder, ..DeviceRestrictions::default() };
    let broker = Broker::new(Clock::System, limits);
    broker.load(store, declared).await.unwrap();
    store.commit();
    broker
}

fn file(folder: &Path, name: &str) -> String {
    folder.join(name).to_str().unwrap().to_owned()
}

fn declared(path: &str) -> Vec<DeclaredDevice> {
    vec![DeclaredDevice {
        name: "from-config".into(),
        device: device_options("file", &[("file_path", path)]),
    }]
}

#[tokio::test]
async fn enabling_checks_the_device_options() {
    let folder = tempfile::tempdir().unwrap();
    let a = file(folder.path(), "a.log");
    let (store, cfg) = (Memory::default(), file(folder.path(), "cfg.log"));
    let broker = loaded(&store, &declared(&cfg)).await;
    let check = async |path: &str, device: DeviceOptions, want: &str| {
        let answer = broker.enable(&store, path, device).await;
        store.commit();
        let answer = answer.map_or_else(|e| e.public.into_owned(), |()| "ok".to_owned());
        assert_eq!(answer, want, "{path}");
    };
    let path = ("file_path", a.as_str());
    let new = file(folder.path(), "new/dir/x.log");
    check("f1", device_options("file", &[path]), "ok").await;
    check("f1", device_options("file", &[path]), "path already in use").await;
    check("f1/sub", device_options("file", &[path]), "path already in use").await;
    check("from-config", device_options("file", &[path]), "path already in use").await;
    check("f2", device_options("", &[path]), "unknown backend type: \"\"").await;
    check("f2", device_options("nosuch", &[path]), "unknown backend type: \"nosuch\"").await;
    check("f2", device_options("file", &[]), "file_path is required").await;
    check("f2", device_options("file", &[("file_path", &new)]), "ok").await;
    let prefix = [path, ("format", "jsonx"), ("prefix", "p: ")];
    check("f3", device_options("file", &prefix), "audit log prefixing is not allowed").await;
    check("f4", device_options("file", &[path, ("format", "xml")]), "unknown format type \"xml\"")
        .await;
    let filter = "filter is not supported, so log_raw would log all secrets; remove one of the two";
    check("f4", device_options("file", &[path, ("filter", "a"), ("log_raw", "1")]), filter).await;
    let mode = "strconv.ParseUint: parsing \"9z\": invalid syntax";
    check("f4", device_options("file", &[path, ("mode", "9z")]), mode).await;
    check("f6", device_options("file", &[("file_path", "discard")]), "ok").await;
    let names: Vec<_> = broker.list().into_iter().map(|record| record.path).collect();
    assert_eq!(names, ["f1/", "f2/", "f6/", "from-config/"]);
    let log = std::fs::read_to_string(&a).unwrap();
    assert_eq!(log.lines().count(), 1);
    assert!(log.contains("\"path\":\"sys/audit/test\""));
}

#[tokio::test]
async fn only_devices_of_the_api_can_be_disabled() {
    let store = Memory::default();
    let broker = loaded(&store, &declared("discard")).await;
    let discard = || device_options("file", &[("file_path", "discard")]);
    broker.enable(&store, "f1", discard()).await.unwrap();
    store.commit();
    assert!(broker.disable(&store, "f1/").await.unwrap());
    store.commit();
    assert!(!broker.disable(&store, "f1").await.unwrap());
    assert!(!broker.disable(&store, "nosuch").await.unwrap());
    let error = broker.disable(&store, "from-config").await.unwrap_err();
    assert_eq!(error.public, "cannot disable configuration-managed audit device");
    broker.enable(&store, "f1", discard()).await.unwrap();
    let keys = store.keys();
    assert_eq!(keys.iter().filter(|key| key.starts_with("core/audit/")).count(), 1, "{keys:?}");
}

#[tokio::test]
async fn hashes_survive_a_restart() {
    let store = Memory::default();
    let broker = loaded(&store, &declared("discard")).await;
    broker.enable(&store, "f1", device_options("file", &[("file_path", "discard")])).await.unwrap();
    broker.show_header(&store, "X-My", true).await.unwrap();
    store.commit();
    let again = loaded(&store, &declared("discard")).await;
    for device in ["f1", "f1/", "from-config"] {
        let hash = broker.hash(device, "hello").unwrap();
        assert_eq!(hash, again.hash(device, "hello").unwrap());
        assert_eq!(hash.len(), "hmac-sha256:".len() + 64);
    }
    assert_ne!(broker.hash("f1", "x").unwrap(), broker.hash("from-config", "x").unwrap());
    let error = broker.hash("nosuch", "hello").unwrap_err();
    assert_eq!(error.public, "unknown audit backend \"nosuch/\"");
    assert_eq!(again.headers(), BTreeMap::from([("x-my".to_owned(), true)]));
    again.hide_header(&store, "X-MY").await.unwrap();
    again.hide_header(&store, "X-Other").await.unwrap();
    store.commit();
    assert!(again.headers().is_empty());
}

#[tokio::test]
async fn device_that_cannot_be_opened_rejects_entries() {
    let store = Memory::default();
    let broken = loaded(&store, &declared("/proc/nowhere/x.log")).await;
    assert!(broken.state.load().devices[0].device.write(b"x\n").await.is_err());
}

#[tokio::test]
async fn an_invalid_flag_of_a_declared_device_does_not_prevent_the_activation() {
    let options = [("file_path", "discard"), ("hmac_accessor", "x")];
    let device = DeclaredDevice { name: "a".into(), device: device_options("file", &options) };
    let broker = loaded(&Memory::default(), &[device]).await;
    assert_eq!(broker.list().len(), 1);
    let refused = broker.enable(&Memory::default(), "b", device_options("file", &options)).await;
    assert!(refused.unwrap_err().public.contains("ParseBool"));
}

#[tokio::test]
async fn an_audited_header_can_be_changed_at_the_limit() {
    let store = Memory::default();
    let broker = loaded(&store, &[]).await;
    let mut count = 0;
    while broker.show_header(&store, &format!("x-{count}"), false).await.is_ok() {
        count += 1;
    }
    broker.show_header(&store, "X-0", true).await.unwrap();
}
