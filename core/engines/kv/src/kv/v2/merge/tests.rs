//! The examples of RFC 7396 in which both documents are objects.

use serde_json::{Value, json};

use super::merge;

fn check(target: Value, change: Value, want: Value) {
    let Value::Object(mut got) = target else { panic!("an object") };
    merge(&mut got, change.as_object().unwrap());
    assert_eq!(Value::Object(got), want, "after {change}");
}

#[test]
fn merge_follows_the_examples_of_rfc_7396() {
    check(json!({"a": "b"}), json!({"a": "c"}), json!({"a": "c"}));
    check(json!({"a": "b"}), json!({"b": "c"}), json!({"a": "b", "b": "c"}));
    check(json!({"a": "b"}), json!({"a": null}), json!({}));
    check(json!({"a": "b", "b": "c"}), json!({"a": null}), json!({"b": "c"}));
    check(json!({"a": ["b"]}), json!({"a": "c"}), json!({"a": "c"}));
    check(json!({"a": "c"}), json!({"a": ["b"]}), json!({"a": ["b"]}));
    check(json!({"a": {"b": "c"}}), json!({"a": {"b": "d", "c": null}}), json!({"a": {"b": "d"}}));
    check(json!({"a": [{"b": "c"}]}), json!({"a": [1]}), json!({"a": [1]}));
    check(json!({"e": null}), json!({"a": 1}), json!({"e": null, "a": 1}));
    check(json!({}), json!({"a": {"bb": {"ccc": null}}}), json!({"a": {"bb": {}}}));
    check(json!({"a": 1}), json!({"a": {"b": null}}), json!({"a": {}}));
}
