//! `L`: storage conformance cases for listings.

use bytes::Bytes;
use plugin_api::{ErrorKind, Write};
use tokio::task::JoinHandle;

use crate::{
    case::{Verdict, ensure, equal, refused, task_result},
    storage::{Context, Suite, bulk, children, op, walk},
};

mod large;

/// Storage keys for the listing tests, whose order depends on the position of `/` in the character
/// set.
const KEYS: [&str; 13] =
    ["a", "a-b", "a.b", "a/b", "a/c/d", "a0", "b/x", "b/y/z", "c", "c!", "d/1", "e", "é/f"];

pub(super) async fn run(suite: &mut Suite<'_>) {
    let title = "a listing contains the keys of a folder, and each subfolder once";
    suite.case("L01", title, direct_children).await;

    suite.case("L02", "the key a and the folder a/ are both listed", key_and_folder).await;

    let title = "only names greater than after are listed, which need not exist";
    suite.case("L03", title, after).await;

    suite.case("L04", "pages of any size give the complete listing", pages).await;
    suite.case("L05", "the listing of a missing folder is empty", missing).await;
    suite.case("L06", "a prefix must end in a slash", bad_prefix).await;

    let title = "no limit of the service ends the listing of a large tree";
    suite.case_with_instances("L07", title, large::run).await;

    suite.case("L08", "pattern characters in a prefix are literal", literal).await;
    suite.case("L09", "unchanged keys are listed once during concurrent writes", concurrent).await;
    suite.case("L10", "the empty prefix lists the top folder", top).await;
}

/// Writes [`KEYS`] to the storage.
async fn put_keys(cx: &Context<'_>) -> Verdict {
    for key in KEYS {
        cx.put(key, "v").await?;
    }
    Ok(())
}

async fn direct_children(cx: &Context<'_>) -> Verdict {
    put_keys(cx).await?;
    for folder in ["", "a/", "a/c/", "b/", "b/y/", "é/"] {
        let want = children(KEYS.into_iter(), folder);
        equal(folder, cx.list(folder).await?, want)?;
    }
    Ok(())
}

async fn key_and_folder(cx: &Context<'_>) -> Verdict {
    cx.put("a", "leaf").await?;
    cx.put("a/b", "child").await?;
    equal("the listing", cx.list("").await?, vec!["a".to_owned(), "a/".to_owned()])
}

async fn after(cx: &Context<'_>) -> Verdict {
    put_keys(cx).await?;
    let all = children(KEYS.into_iter(), "");
    let absent =
        ["!", ".", "a-", "a/0", "a/b", "a/zzz", "b", "b/x", "c/", "zzz", "~", "\u{10ffff}"];
    for after in all.iter().map(String::as_str).chain(absent) {
        let page = cx.storage.list(op(), &cx.prefix, after, 0).await?;
        let want: Vec<String> = all.iter().filter(|name| name.as_str() > after).cloned().collect();
        equal(&format!("after {after:?}"), page.keys, want)?;
    }
    Ok(())
}

async fn pages(cx: &Context<'_>) -> Verdict {
    put_keys(cx).await?;
    let all = children(KEYS.into_iter(), "");
    for limit in 1..=all.len() + 1 {
        let names = walk(&*cx.storage, &cx.prefix, limit).await?;
        equal(&format!("pages of {limit}"), names, all.clone())?;
    }
    let page = cx.storage.list(op(), &cx.prefix, "", all.len()).await?;
    ensure(!page.more, || "the last page has `more` set".into())
}

async fn missing(cx: &Context<'_>) -> Verdict {
    cx.put("a", "leaf").await?;
    for folder in ["none/", "a/", "no/such/folder/"] {
        equal(folder, cx.list(folder).await?, Vec::new())?;
    }
    Ok(())
}

async fn bad_prefix(cx: &Context<'_>) -> Verdict {
    cx.put("a/b", "v").await?;
    let without = cx.key("a");
    for prefix in [without.as_str(), "/", "//", "a//", "../", "a/../", "./"] {
        let result = cx.storage.list(op(), prefix, "", 0).await;
        refused(prefix, result, ErrorKind::InvalidArgument)?;
    }
    Ok(())
}

/// Writes `count` keys into a folder, and returns their names in byte order.
pub(super) async fn fill_folder(
    cx: &Context<'_>,
    folder: &str,
    count: usize,
) -> Verdict<Vec<String>> {
    let names: Vec<String> = (0..count).map(|n| format!("entry-{n:06}")).collect();
    let puts: Vec<Write> = names.iter().map(|it| cx.write(&format!("{folder}{it}"), "v")).collect();
    bulk::apply_all(&*cx.storage, &puts).await?;
    Ok(names)
}

async fn literal(cx: &Context<'_>) -> Verdict {
    let folders =
        ["a%", "a_", "a*", "a?", "a[b]", "a.", "a\\", "a'", "a+", "(a)", "^a", "ab", "aB", "a|b"];

    // Each folder has its own name, so that a match of another folder changes the listing.
    for (number, folder) in folders.iter().enumerate() {
        cx.put(&format!("{folder}/{number}"), "v").await?;
    }
    for (number, folder) in folders.iter().enumerate() {
        equal(folder, cx.list(&format!("{folder}/")).await?, vec![number.to_string()])?;
    }
    Ok(())
}

async fn concurrent(cx: &Context<'_>) -> Verdict {
    let unchanged: Vec<String> = (0..60).map(|n| format!("stay-{n:03}")).collect();
    for name in &unchanged {
        cx.put(name, "v").await?;
    }

    let storage = cx.storage.clone();
    let prefix = cx.prefix.clone();
    let writer: JoinHandle<Verdict> = tokio::spawn(async move {
        for n in 0..120 {
            let key = format!("{prefix}stay-{:03}x", n % 60);
            storage.put(op(), &key, Bytes::from_static(b"v")).await?;
            storage.delete(op(), &key).await?;
        }
        Ok(())
    });

    for limit in [0, 1, 7, 25, 60] {
        let names = walk(&*cx.storage, &cx.prefix, limit).await?;
        let listed: Vec<String> = names.into_iter().filter(|name| !name.ends_with('x')).collect();
        equal(&format!("the unchanged keys with a limit of {limit}"), listed, unchanged.clone())?;
    }
    task_result(writer.await)
}

/// Lists each folder above the keys of the case. The storage may contain other data, so the
/// listings may have further names.
async fn top(cx: &Context<'_>) -> Verdict {
    cx.put("k", "v").await?;
    let mut folder = String::new();
    for name in cx.prefix.split_inclusive('/') {
        let is_listed = |names: &[String]| names.iter().any(|listed| listed == name);
        for limit in [0, 1] {
            let names = walk(&*cx.storage, &folder, limit).await?;
            ensure(is_listed(&names), || format!("the listing of {folder:?} lacks {name:?}"))?;
        }
        let later = cx.storage.list(op(), &folder, name, 0).await?.keys;
        ensure(later.iter().all(|listed| listed.as_str() > name), || {
            format!("the listing of {folder:?} after {name:?} has {later:?}")
        })?;
        folder.push_str(name);
    }
    Ok(())
}
