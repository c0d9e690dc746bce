//! Conformance group `S`: reads and writes of single keys.

use std::collections::BTreeMap;

use bytes::Bytes;
use plugin_api::{
    Check, ErrorKind, Write,
    key::{KEY_BYTES_MAX, check_key},
};

use crate::{
    case::{Verdict, ensure, equal, refused, refused_check, skip},
    storage::{Context, Suite, children, model, op, read, walk},
};

pub(super) async fn run(suite: &mut Suite<'_>) {
    suite.case("S01", "reading a missing key returns no value and no error", missing).await;
    suite.case("S02", "deleting a missing key succeeds", delete_missing).await;
    suite.case("S03", "get returns the written value, also an empty one", put_get).await;
    suite.case("S04", "put replaces an existing value", overwrite).await;
    suite.case("S05", "all instances see a write immediately", instances).await;
    suite.case("S06", "the keys a, a/b and a/b/c can all exist", coexist).await;
    suite
        .case("S07", "all valid UTF-8 keys are distinct, and invalid keys are refused", alphabet)
        .await;
    suite.case("S08", "the declared limits of keys and values are exact", limits).await;
    suite.case("S09", "a value of any size replaces one of any other size", sizes).await;
    suite.case("S10", "the storage reports that it is healthy", healthy).await;
    suite.case("S11", "the longest keys are distinct, listed and checked", longest_keys).await;
}

async fn missing(cx: &Context<'_>) -> Verdict {
    equal("get", cx.get("nothing").await?, None)?;
    equal("get in a missing folder", cx.get("no/such/folder").await?, None)
}

async fn delete_missing(cx: &Context<'_>) -> Verdict {
    cx.delete("nothing").await?;
    cx.delete("no/such/folder").await?;
    equal("the listing", cx.list("").await?, Vec::new())
}

async fn put_get(cx: &Context<'_>) -> Verdict {
    let every_byte: Vec<u8> = (0..=255).collect();
    for (name, value) in [("bytes", every_byte), ("empty", Vec::new()), ("zero", vec![0])] {
        cx.put(name, value.clone()).await?;
        equal(name, cx.get(name).await?, Some(Bytes::from(value)))?;
    }
    cx.delete("empty").await?;
    equal("a deleted empty value", cx.get("empty").await?, None)
}

async fn overwrite(cx: &Context<'_>) -> Verdict {
    for value in ["first", "first", "second, longer", "3"] {
        cx.put("k", value).await?;
        equal("get", cx.get("k").await?, Some(Bytes::from(value)))?;
    }
    cx.delete("k").await?;
    equal("get after delete", cx.get("k").await?, None)
}

async fn instances(cx: &Context<'_>) -> Verdict {
    let Some(second) = cx.factory.second().await? else {
        return skip(super::NO_SECOND);
    };
    let key = cx.key("shared");

    // An instance must not remember that a key was missing, or that a folder was empty.
    for value in [None, Some(Bytes::from("v"))] {
        let names = strings(if value.is_some() { &["shared"] } else { &[] });
        equal("a new key of the other instance", read(&second, &key).await?, value)?;
        equal("the listing of the other instance", walk(&*second, &cx.prefix, 0).await?, names)?;
        cx.put("shared", "v").await?;
    }

    for round in 0..20 {
        let value = Bytes::from(format!("round {round}"));
        let (writer, reader) =
            if round % 2 == 0 { (&cx.storage, &second) } else { (&second, &cx.storage) };
        writer.put(op(), &key, value.clone()).await?;
        equal("through the other instance", read(reader, &key).await?, Some(value))?;
    }

    second.delete(op(), &key).await?;
    equal("deleted through the other instance", read(&cx.storage, &key).await?, None)
}

async fn coexist(cx: &Context<'_>) -> Verdict {
    for name in ["a", "a/b", "a/b/c", "deep/er/and/deep/er"] {
        cx.put(name, name).await?;
    }
    equal("the top", cx.list("").await?, strings(&["a", "a/", "deep/"]))?;
    equal("a/", cx.list("a/").await?, strings(&["b", "b/"]))?;
    cx.delete("a").await?;
    equal("a/b after deleting a", cx.get("a/b").await?, Some(Bytes::from("a/b")))?;
    equal("the top without a", cx.list("").await?, strings(&["a/", "deep/"]))?;
    cx.delete("a/b/c").await?;
    equal("a/ without b/", cx.list("a/").await?, strings(&["b"]))?;
    cx.delete("a/b").await?;
    equal("the top without a/", cx.list("").await?, strings(&["deep/"]))?;
    cx.delete("deep/er/and").await?;
    cx.delete("deep/er/and/deep/er").await?;
    equal("the listing after deleting all keys", cx.list("").await?, Vec::new())
}

/// Key names that look equal, differ only in case, or are special in some storages.
const TRICKY_NAMES: &[&str] = &[
    "e\u{301}",
    "case",
    "CASE",
    "%2F",
    "%2e%2e",
    "%00",
    "...",
    "..x",
    ".x",
    "x..",
    ".tmp",
    "_",
    "_a",
    "_a/b",
    "a",
    "_/a",
    "__/a",
    "%/a",
    "%_a/b",
    "%%a/b",
    "%+a/b",
    "%+a",
    "%",
    "+",
    "con",
    "nul.txt",
    "a.",
    " a ",
    "a ",
    "a /b",
    "A/c",
    "a/d",
    "\u{ff5e}",
    "-rf",
    "~",
    "$HOME",
    "';--",
    "\\u0000",
    "\u{feff}bom",
    "日本",
];

async fn alphabet(cx: &Context<'_>) -> Verdict {
    let mut names: Vec<String> = "!\"#$%&'()*+,-.:;<=>?@[\\]^_`{|}~ aAzZ09"
        .chars()
        .chain("ß€𝄞\u{e9}\u{7f}\u{80}\u{200b}\t\n".chars())
        .flat_map(|c| [format!("{c}"), format!("{c}x"), format!("x{c}"), format!("{c}{c}/{c}")])
        .collect();
    names.extend(TRICKY_NAMES.iter().copied().map(str::to_owned));
    names.retain(|name| check_key(name).is_ok());
    let model: BTreeMap<String, Bytes> =
        names.iter().map(|name| (name.clone(), Bytes::from(format!("of {name}")))).collect();

    for (name, value) in &model {
        cx.put(name, value.to_vec()).await?;
    }
    for (name, value) in &model {
        equal(&format!("the key {name:?}"), cx.get(name).await?, Some(value.clone()))?;
    }
    let want = children(model.keys().map(String::as_str), "");
    equal("the listing", cx.list("").await?, want.clone())?;

    if !cx.is_quick() {
        // Each name becomes a cursor, and each folder a prefix.
        equal("pages of one name", &walk(&*cx.storage, &cx.prefix, 1).await?, &want)?;
        for folder in want.iter().filter(|name| name.ends_with('/')) {
            let inner = children(model.keys().map(String::as_str), folder);
            equal(&format!("the folder {folder:?}"), cx.list(folder).await?, inner)?;
        }
    }

    for name in model.keys() {
        cx.delete(name).await?;
        equal(&format!("the deleted key {name:?}"), cx.get(name).await?, None)?;
    }
    equal("the listing at the end", cx.list("").await?, Vec::new())?;

    for bad in ["", "/a", "a/", "a//b", ".", "..", "../a", "a/../b", "a/.", "a\0b", "/"] {
        let value = Bytes::from("v");
        refused(bad, cx.storage.get(op(), bad).await, ErrorKind::InvalidArgument)?;
        refused(bad, cx.storage.put(op(), bad, value).await, ErrorKind::InvalidArgument)?;
        refused(bad, cx.storage.delete(op(), bad).await, ErrorKind::InvalidArgument)?;
    }
    Ok(())
}

async fn limits(cx: &Context<'_>) -> Verdict {
    key_limit(cx).await?;
    value_limit(cx).await
}

/// Checks that the longest keys work, and that a longer one is refused.
async fn key_limit(cx: &Context<'_>) -> Verdict {
    let key_max = cx.caps.max_key_bytes;
    ensure(key_max <= KEY_BYTES_MAX, || {
        format!("max_key_bytes is {key_max}, the limit is {KEY_BYTES_MAX}")
    })?;

    // Keys with one segment, with many segments, and with characters of several bytes.
    for unit in ["k", "_/", "k/", "é"] {
        for length in [key_max - 1, key_max] {
            let key = long_key(cx, unit, length);
            cx.storage.put(op(), &key, Bytes::from("v")).await?;
            equal("a long key", read(&cx.storage, &key).await?, Some(Bytes::from("v")))?;
            cx.storage.delete(op(), &key).await?;
        }

        let key = long_key(cx, unit, key_max + 1);
        let result = cx.storage.put(op(), &key, Bytes::from("v")).await;
        refused("a key over the limit", result, ErrorKind::TooLarge)?;
    }
    Ok(())
}

/// Checks that the largest values work, and that a larger one is refused.
async fn value_limit(cx: &Context<'_>) -> Verdict {
    let value_max = cx.caps.max_value_bytes;
    for length in [value_max - 1, value_max] {
        let value = Bytes::from(cx.random().bytes(length));
        cx.storage.put(op(), &cx.key("value"), value.clone()).await?;
        let got = cx.get("value").await?;
        ensure(got == Some(value), || format!("a value of {length} bytes came back changed"))?;
    }

    let result = cx.put("over", vec![7; value_max + 1]).await;
    refused("a value over the limit", result, ErrorKind::TooLarge)?;
    equal("the data after a refused write", cx.get("over").await?, None)
}

/// Tests keys that differ only in their last byte, in a long name and in a long folder.
async fn longest_keys(cx: &Context<'_>) -> Verdict {
    let stem = long_key(cx, "k", cx.caps.max_key_bytes - 2);
    for (separator, folder) in [("k", cx.prefix.clone()), ("/", format!("{stem}/"))] {
        let keys = ["1", "2", "3"].map(|last| format!("{stem}{separator}{last}"));
        let [one, two, absent] = &keys;
        let version = cx.storage.put(op(), one, Bytes::from("one")).await?;
        cx.storage.put(op(), two, Bytes::from("two")).await?;

        equal("the first key", read(&cx.storage, one).await?, Some(Bytes::from("one")))?;
        equal("a key that was not written", read(&cx.storage, absent).await?, None)?;
        let want = children([one.as_str(), two].into_iter(), &folder);
        equal("the listing", walk(&*cx.storage, &folder, 1).await?, want)?;

        if cx.caps.checks {
            let writes = [Write::Delete(cx.key("other"))];
            cx.apply(&[Check::VersionIs(one.clone(), version)], &writes).await?;
            cx.apply(&[Check::Absent(absent.clone())], &writes).await?;
            let result = cx.apply(&[Check::Absent(two.clone())], &writes).await;
            refused_check("a check that an existing key is absent", result, &[false])?;
        }

        cx.storage.delete(op(), one).await?;
        equal("the second key", read(&cx.storage, two).await?, Some(Bytes::from("two")))?;
        cx.storage.delete(op(), two).await?;
    }
    Ok(())
}

/// Returns a storage key with exactly `length` bytes, filled with `unit`.
fn long_key(cx: &Context<'_>, unit: &str, length: usize) -> String {
    let mut key = cx.key("");
    while key.len() + unit.len() < length {
        key.push_str(unit);
    }
    while key.len() < length {
        key.push('z');
    }
    key
}

async fn sizes(cx: &Context<'_>) -> Verdict {
    let values = cx.values();
    let other = if cx.is_quick() { cx.storage.clone() } else { cx.other().await? };
    model::check(cx, &*other, &values, 0, &model::sweep::steps(cx, &values)).await
}

async fn healthy(cx: &Context<'_>) -> Verdict {
    Ok(cx.storage.health(op()).await?)
}

fn strings(names: &[&str]) -> Vec<String> {
    names.iter().map(|&name| name.to_owned()).collect()
}
