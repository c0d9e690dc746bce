//! Tests of the KV `subkeys` response at several depths.

use serde_json::{Value, json};

use super::shape;

fn check(levels: usize, want: Value) {
    let secret = json!({"a": 1, "b": {"c": "x", "d": {"e": [1, {"f": 2}]}}, "g": {}});
    assert_eq!(shape(secret, levels), want, "{levels} levels");
}

#[test]
fn subkeys_are_cut_at_the_depth() {
    check(0, Value::Null);
    check(1, json!({"a": null, "b": null, "g": null}));
    check(2, json!({"a": null, "b": {"c": null, "d": null}, "g": null}));
    check(3, json!({"a": null, "b": {"c": null, "d": {"e": null}}, "g": null}));
    check(usize::MAX, json!({"a": null, "b": {"c": null, "d": {"e": null}}, "g": null}));
    assert_eq!(shape(json!({}), usize::MAX), json!({}));
}
