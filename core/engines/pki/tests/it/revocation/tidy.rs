//! Tests of the removal of expired data.

use super::*;

/// Runs a tidy operation to its end, and returns its status.
async fn tidy(kit: &mut Kit, settings: Value) -> Value {
    kit.write("tidy", settings).await.unwrap();
    kit.work().await.unwrap();
    let status = kit.read("tidy-status").await.unwrap();
    assert_eq!(status["state"], "Finished");
    status
}

async fn is_stored(kit: &mut Kit, issued: &Value) -> bool {
    keys(kit, "certs", Value::Null).await.contains(&text(issued, "serial_number"))
}

#[tokio::test]
async fn tidy_deletes_only_what_has_expired_for_longer_than_its_buffer() {
    let (mut kit, _) = prepared().await;
    let (old, old_revoked) = (issue(&mut kit, "root").await, issue_revoked(&mut kit, "root").await);
    pass(&mut kit, 73);
    let (new, new_revoked) = (issue(&mut kit, "root").await, issue_revoked(&mut kit, "root").await);
    let both = json!({ "tidy_cert_store": true, "tidy_revocation_list": true });
    let status = tidy(&mut kit, both.clone()).await;
    assert_eq!(
        [&status["cert_store_deleted_count"], &status["revoked_cert_deleted_count"]],
        [0, 0]
    );

    kit.now += SignedDuration::from_secs(1);
    let mut longer = both.clone();
    longer["revoked_safety_buffer"] = json!("100h");
    assert_eq!(tidy(&mut kit, longer).await["cert_store_deleted_count"], 1);
    assert!(!is_stored(&mut kit, &old).await && is_stored(&mut kit, &old_revoked).await);
    assert_eq!(listed(&mut kit, "root").await.len(), 2);

    assert_eq!(tidy(&mut kit, both).await["revoked_cert_deleted_count"], 1);
    assert_eq!(listed(&mut kit, "root").await, serials_of([&new_revoked]));
    assert_eq!(keys(&mut kit, "certs/revoked", Value::Null).await, serials_of([&new_revoked]));
    assert!(is_stored(&mut kit, &new).await && !is_stored(&mut kit, &old_revoked).await);
}

#[tokio::test]
async fn tidy_continues_over_many_commits() {
    let (mut kit, _) = prepared().await;
    for _ in 0..100 {
        issue_revoked(&mut kit, "root").await;
    }
    pass(&mut kit, 2);
    let kept = issue_revoked(&mut kit, "root").await;
    let status = tidy(&mut kit, json!({ "tidy_cert_store": true, "safety_buffer": 1 })).await;
    assert_eq!(status["cert_store_deleted_count"], 100);
    assert_eq!(listed(&mut kit, "root").await.len(), 101);
    let settings = json!({ "tidy_revoked_certs": true, "safety_buffer": 1, "page_size": 40 });
    assert_eq!(tidy(&mut kit, settings).await["revoked_cert_deleted_count"], 100);
    assert_eq!(listed(&mut kit, "root").await, serials_of([&kept]));
}

#[tokio::test]
async fn tidy_deletes_expired_issuers_except_the_default() {
    let (mut kit, _) = prepared().await;
    for name in ["old", "chosen"] {
        add_root(&mut kit, name, json!({ "ttl": "2h" })).await;
    }
    kit.write("config/issuers", json!({ "default": "chosen" })).await.unwrap();
    issue_revoked(&mut kit, "old").await;
    pass(&mut kit, 4);
    tidy(&mut kit, json!({ "tidy_expired_issuers": true })).await;
    assert_eq!(keys(&mut kit, "issuers", Value::Null).await.len(), 3);
    tidy(&mut kit, json!({ "tidy_expired_issuers": true, "issuer_safety_buffer": "1h" })).await;
    assert_eq!(keys(&mut kit, "issuers", Value::Null).await.len(), 2);
    assert!(kit.read("issuer/old").await.is_err());
    let status = tidy(&mut kit, json!({ "tidy_revoked_cert_issuer_associations": true })).await;
    assert_eq!(status["missing_issuer_cert_count"], 1);
}

#[tokio::test]
async fn tidy_deletes_unreadable_certificates_only_on_request() {
    use logical::View as _;
    let (mut kit, _) = prepared().await;
    issue(&mut kit, "root").await;
    kit.storage.local().put("certs/01", "damaged".into()).unwrap();
    let settings = json!({ "tidy_cert_store": true, "pause_duration": "1ms" });
    assert_eq!(tidy(&mut kit, settings).await["cert_store_deleted_count"], 0);
    let status = tidy(&mut kit, json!({ "tidy_invalid_certs": true })).await;
    assert_eq!(status["cert_store_deleted_count"], 1);
}

#[tokio::test]
async fn one_tidy_runs_at_a_time_and_can_be_cancelled() {
    let (mut kit, _) = prepared().await;
    let issued = issue(&mut kit, "root").await;
    pass(&mut kit, 100);
    let status = kit.read("tidy-status").await.unwrap();
    assert_eq!([&status["state"], &status["safety_buffer"]], [&json!("Inactive"), &Value::Null]);
    assert_eq!(kit.write("tidy-cancel", Value::Null).await.unwrap(), Value::Null);
    kit.write("tidy", json!({ "tidy_cert_store": true, "pause_duration": "1s" })).await.unwrap();
    let second = kit.send(Operation::Update, "tidy", json!({ "tidy_acme": true })).await.unwrap();
    assert_eq!(second.warnings.body(), ["Tidy operation already in progress."]);
    assert_eq!(kit.read("tidy-status").await.unwrap()["state"], "Running");
    assert_eq!(kit.write("tidy-cancel", Value::Null).await.unwrap()["state"], "Cancelled");
    kit.work().await.unwrap();
    assert!(is_stored(&mut kit, &issued).await);
}

#[tokio::test]
async fn auto_tidy_runs_in_its_interval() {
    let (mut kit, _) = prepared().await;
    let settings = json!({
        "enabled": true, "tidy_cert_store": true, "safety_buffer": "1m", "interval_duration": "10h",
        "maintain_stored_certificate_counts": true, "publish_stored_certificate_count_metrics": true,
    });
    let recorder = metrics_exporter_prometheus::PrometheusBuilder::new().build_recorder();
    let _recording = metrics::set_default_local_recorder(&recorder);
    let written = kit.write("config/auto-tidy", settings).await.unwrap();
    assert_eq!(kit.read("config/auto-tidy").await.unwrap(), written);
    kit.work().await.unwrap();
    issue_revoked(&mut kit, "root").await;
    for (hours, stored) in [(9, 1), (1, 0)] {
        pass(&mut kit, hours);
        kit.work().await.unwrap();
        let status = kit.read("tidy-status").await.unwrap();
        assert_eq!(status["current_cert_store_count"], stored);
        assert_eq!(status["current_revoked_cert_count"], 1);
        assert!(recorder.handle().render().contains("_total_revoked_certificates_stored 1\n"));
    }
}

#[tokio::test]
async fn auto_tidy_does_not_wait_for_the_time_of_a_clock_that_was_ahead() {
    let (mut kit, _) = prepared().await;
    let settings = json!({"enabled": true, "tidy_cert_store": true, "interval_duration": "10h"});
    kit.write("config/auto-tidy", settings).await.unwrap();
    let right = kit.now;
    pass(&mut kit, 1000);
    kit.work().await.unwrap();
    let wrong = kit.read("tidy-status").await.unwrap()["time_started"].clone();
    kit.now = right;
    kit.work().await.unwrap();
    assert_ne!(kit.read("tidy-status").await.unwrap()["time_started"], wrong);
}

#[tokio::test]
async fn bad_settings_of_tidy_are_refused() {
    let (mut kit, _) = prepared().await;
    let before = kit.storage.entries();
    for path in ["tidy", "config/auto-tidy"] {
        for (name, value) in [
            ("safety_buffer", json!(0)),
            ("issuer_safety_buffer", json!(-1)),
            ("acme_account_safety_buffer", json!(0)),
            ("pause_duration", json!("-1s")),
            ("page_size", json!(0)),
        ] {
            assert_refused(kit.write(path, json!({ name: value })).await, name);
        }
    }
    assert_refused(kit.write("config/auto-tidy", json!({ "enabled": true })).await, "no tidy");
    assert_eq!(kit.storage.entries(), before);
}
