//! Tests of the members that a changed record keeps.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize, de::IgnoredAny};

use super::{keep_unknown, paths, recode};

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
struct Record {
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<u8>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    list: Vec<Self>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    map: BTreeMap<String, Self>,
    #[serde(flatten)]
    flat: Flat,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
struct Flat {
    #[serde(alias = "former", skip_serializing_if = "String::is_empty")]
    text: String,
    #[serde(rename = "retired", skip_serializing)]
    _retired: IgnoredAny,
}

/// Each line has the old record, the new record and the stored result.
const CASES: &str = r#"{"x":1.10,"text":"a"} {} {"x":1.10}
{"text":"\\","x\"":"\"}"} {"text":"b"} {"text":"b","x\"":"\"}"}
{"former":"a","id":null,"x":1} {} {"x":1}
{"former":"a","retired":"b"} {"text":"c"} {"text":"c"}
{"map":{"a":{"x":1},"id":{"x":2}}} {"map":{"a":{},"c":{}}} {"map":{"a":{"x":1},"c":{}}}
{"map":{"1":{"x":1}}} {"map":{"1":{},"x":{}}} {"map":{"1":{"x":1},"x":{}}}
{"list":[{"id":1,"x":1},{"id":2,"x":2}]} {"list":[{"id":2,"text":"a"}]} {"list":[{"id":2,"text":"a","x":2}]}
{"list":[{"x":1},{"text":"a","x":2}]} {"list":[{"text":"b"},{}]} {"list":[{"text":"b"},{"x":1}]}
{"id":1,"x":1} {"id":2} {"id":2}
{"id":"corrupt","x":1} {} {}
}}"x":" {} {}"#;

#[test]
fn only_unknown_members_of_remaining_objects_are_kept() {
    for case in CASES.lines() {
        let texts: Vec<&str> = case.split(' ').collect();
        let stored = keep_unknown(Some(texts[0].as_bytes()), texts[1].into(), recode::<Record>);
        assert_eq!(str::from_utf8(&stored).unwrap(), texts[2], "{case}");
    }
}

#[test]
fn an_ordinary_change_needs_no_decoding() {
    let old = r#"{"versions":{"9":{"a":"\":{"}},"list":[{"b":1},{"b":2}]}"#;
    assert!(paths::are_kept(old, r#"{"versions":{"10":{"a":""}},"list":[{"b":3}],"c":1}"#));
    assert!(!paths::are_kept(old, r#"{"versions":{"10":{"b":""}},"list":[{"a":3}]}"#));
}
