//! Tests of the mount parameters that real clients send.

use std::sync::{Arc, Mutex};

use sdk::{Context, Engine, Input, Reply, Routes, testing::Kit};
use serde_json::json;

use super::*;

/// An engine that keeps the input of its only handler.
struct Recorder<I>(Arc<Mutex<Option<I>>>);

impl<I: Input> Engine for Recorder<I> {
    const HELP: &'static str = "Keeps its input.";

    fn routes(routes: &mut Routes<Self>) {
        routes.at(":path", "Keeps its input.").write(record::<I>);
    }
}

async fn record<I: Input>(engine: &Recorder<I>, _: Context<'_>, input: I) -> Result<Reply> {
    *engine.0.lock().unwrap() = Some(input);
    Ok(Reply::none())
}

fn input<I: Input>(given: &Value) -> Result<I> {
    let recorded = Arc::new(Mutex::new(None));
    let mut kit = Kit::new(sdk::backend(Recorder::<I>(Arc::clone(&recorded))));
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    runtime.block_on(kit.write("mount", given.clone()))?;
    Ok(recorded.lock().unwrap().take().unwrap())
}

fn enabled(class: MountClass, given: &Value) -> Result<EnableRequest> {
    enable(class, input(given)?)
}

fn message<T>(result: Result<T>) -> String {
    result.map_or_else(|error| error.public.into_owned(), |_| "ok".to_owned())
}

#[test]
fn enable_parameters_are_checked() {
    let check = |class, given: Value, want: &str| {
        let result = enabled(class, &given);
        assert_eq!(message(result), want, "{given}");
    };
    use MountClass::{Auth, Secret};
    let no_type = "backend type must be specified as a string";
    check(Secret, json!({}), no_type);
    check(Secret, json!({"type": ""}), no_type);
    check(Secret, json!({"plugin_name": "kv"}), no_type);
    check(Secret, json!({"type": "plugin"}), "plugin_name must be provided for plugin backend");
    check(Auth, json!({"type": "plugin", "plugin_name": "approle"}), "ok");
    let two_types = "plugin_name differs from type; send only type";
    check(Secret, json!({"type": "kv", "plugin_name": "pki"}), two_types);
    check(Secret, json!({"type": "kv", "options": {"version": 2}, "description": 5}), "ok");
    let options = "Field validation failed: error converting input for field \"options\": invalid \
                   key pair \"x\"";
    check(Secret, json!({"type": "kv", "options": "x"}), options);
    let config = |config: Value| json!({"type": "x", "config": config});
    let ttl = "unable to parse default TTL of abc: time: invalid duration \"abc\"";
    check(Secret, config(json!({"default_lease_ttl": "abc"})), ttl);
    check(Secret, config(json!({"default_lease_ttl": "1h", "max_lease_ttl": 7200})), "ok");
    let lockout = |lockout: Value| config(json!({"user_lockout_config": lockout}));
    let refused = message(enabled(Auth, &lockout(json!({"lockout_threshold": 4}))));
    assert!(refused.starts_with("unknown parameter \"config.user_lockout_config\""), "{refused}");
    check(Auth, lockout(Value::Null), "ok");
    check(Auth, config(json!({"token_type": "x"})), "invalid value for 'token_type'");
}

#[test]
fn settings_of_a_new_mount() {
    let given = json!({"type": "kv", "config": {
        "default_lease_ttl": "1h", "max_lease_ttl": 7200,
        "audit_non_hmac_request_keys": ["a"], "audit_non_hmac_response_keys": "b,c",
        "listing_visibility": "unauth", "passthrough_request_headers": ["X-Foo"],
    }});
    let request = enabled(MountClass::Secret, &given).unwrap();
    let config = request.config;
    assert_eq!((config.default_lease_ttl, config.max_lease_ttl), (3600, 7200));
    assert_eq!(config.audit_non_hmac_response_keys, ["b", "c"]);
    assert_eq!(config.listing_visibility, "unauth");
}

#[test]
fn tune_parameters_are_checked() {
    let check = |given: Value, want: &str| {
        assert_eq!(message(input(&given).and_then(tune)), want, "{given}");
    };
    check(json!({"default_lease_ttl": "2h", "max_lease_ttl": 86400}), "ok");
    check(json!({"max_lease_ttl": "zz"}), "time: invalid duration \"zz\"");
    let lockout = |lockout: Value| json!({"user_lockout_config": lockout});
    let lockout_error = "unable to convert given user lockout config information";
    check(lockout(json!({"lockout_threshold": "7", "lockout_disable": "false"})), lockout_error);
    check(lockout(json!({"lockout_threshold": "7", "lockout_duration": "1m"})), "ok");
    let threshold =
        "unable to parse user lockout threshold: strconv.ParseUint: parsing \"x\": invalid syntax";
    check(lockout(json!({"lockout_threshold": "x"})), threshold);
}

#[test]
fn empty_members_keep_the_lockout_settings() {
    for empty in [json!(""), Value::Null] {
        let given = json!({"user_lockout_config": {
            "lockout_threshold": empty, "lockout_duration": empty, "lockout_disable": null,
            "lockout_counter_reset_duration": "1m",
        }});
        let changes = tune(input(&given).unwrap()).unwrap().user_lockout.unwrap();
        let LockoutChanges { threshold, duration, disable, counter_reset } = changes;
        assert_eq!((threshold, duration, disable, counter_reset), (None, None, None, Some(60)));
    }
}

#[test]
fn tune_accepts_system_and_negative_ttls() {
    let check = |given: Value, want: Option<i64>| {
        let changes = input(&json!({"default_lease_ttl": given})).unwrap();
        assert_eq!(tune(changes).unwrap().default_lease_ttl, want);
    };
    check(json!("system"), Some(0));
    check(json!("-1h"), Some(-3600));
    check(json!(0), Some(0));
    check(Value::Null, None);
}
