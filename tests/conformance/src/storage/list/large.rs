//! Conformance case `L07`: listings of a tree with more keys than a service returns at once.
//!
//! A storage may ask its service for names, or for all keys below the prefix. So the tree has a
//! folder with many names, a folder with many subfolders, and small folders above both.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    time::{Duration, Instant},
};

use bytes::Bytes;
use plugin_api::{Storage, Write};
use tokio::time::sleep;

use crate::{
    case::{Verdict, ensure, skip},
    storage::{
        Setup, bulk, children, op,
        sizes::{Values, difference, draw},
        walk,
    },
};

/// The page sizes that the server asks for: none, that of a walk, and that of a snapshot.
const SERVER_LIMITS: [usize; 3] = [0, 1_024, SNAPSHOT_LIMIT];
const SNAPSHOT_LIMIT: usize = 100_000;
/// The folder with many names.
const FLAT: &str = "m/flat/";
/// The folder with many subfolders.
const NESTED: &str = "m/nested/";
/// The folders that the case lists.
const FOLDERS: [&str; 4] = ["", "m/", FLAT, NESTED];
/// Keys before and after the large folders.
const SIBLINGS: [&str; 7] = ["a", "m/a", "m/flat0", "m/z/k", "m0", "n/k", "z"];
/// Number of large values at the start of the flat folder, for services that limit a page by bytes.
const LARGE_VALUES: usize = 5;
/// Number of keys that the case reads back.
const SAMPLE: usize = 300;
/// Maximum time for writing the tree.
const FILL_TIME_MAX: Duration = Duration::from_secs(20 * 60);
/// Time after which the speed of the writes is known.
const SAMPLE_TIME: Duration = Duration::from_secs(60);

pub(super) async fn run(setup: &Setup<'_>, storage: Arc<dyn Storage>) -> Verdict {
    let (mut storage, can_reopen) = setup.try_reopen(storage).await?;
    let mut names = tree(setup);
    let writes = puts(setup, &names);

    fill(&*storage, &writes).await?;
    ensure_complete(setup, &*storage, &names, &SERVER_LIMITS).await?;
    if setup.is_quick() {
        return Ok(());
    }
    ensure_random_pages(setup, &*storage, &names).await?;
    ensure_complete_during_writes(setup, &*storage, &names).await?;

    if can_reopen {
        storage = setup.reopen(storage).await?;
        ensure_complete(setup, &*storage, &names, &[SNAPSHOT_LIMIT]).await?;
    }
    ensure_sample_stored(&*storage, &writes).await?;

    // A service may count deleted keys against its limit, and then return an empty page.
    for folder in [FLAT, NESTED] {
        let inner: Vec<String> =
            names.iter().filter(|it| it.starts_with(folder)).cloned().collect();
        let middle = inner.get(1..inner.len().saturating_sub(1)).unwrap_or_default();
        let keys: Vec<String> = middle.iter().map(|name| setup.key(name)).collect();

        bulk::delete_all(&*storage, &keys).await?;
        names.retain(|name| middle.binary_search(name).is_err());
    }
    ensure_complete(setup, &*storage, &names, &SERVER_LIMITS).await
}

/// Returns the names of all keys, relative to the prefix of the case.
fn tree(setup: &Setup<'_>) -> BTreeSet<String> {
    let mut names: BTreeSet<String> = SIBLINGS.map(str::to_owned).into();
    for number in 0..setup.pick(2_400, 40_000_usize) {
        names.insert(format!("{FLAT}entry-{number:06}"));

        // These names sort differently with and without the slash of a folder.
        if number.is_multiple_of(250) {
            names.extend(["-x", "/k"].map(|ending| format!("{FLAT}entry-{number:06}{ending}")));
        }
    }

    for folder in 0..setup.pick(20, 1_100) {
        names.extend((0..10).map(|number| format!("{NESTED}{folder:04}/{number}")));
    }
    names
}

/// Returns the writes of the tree, in byte order. Each key has its own value.
fn puts(setup: &Setup<'_>, names: &BTreeSet<String>) -> Vec<Write> {
    let values = Values::new(setup.seed, setup.caps.max_value_bytes.min(setup.pick(0, 1 << 20)));
    let mut large = (0..LARGE_VALUES).map(|number| values.numbered(number, values.max));

    let put = |name: &String| {
        let value = name.starts_with(FLAT).then(|| large.next()).flatten();
        Write::Put(setup.key(name), value.unwrap_or_else(|| Bytes::from(name.clone())))
    };
    names.iter().map(put).collect()
}

/// Writes the tree. Skips the case if that would take too long.
async fn fill(storage: &dyn Storage, writes: &[Write]) -> Verdict {
    let start = Instant::now();
    let mut written = 0;

    for part in writes.chunks(bulk::RUNNING_WRITES_MAX) {
        bulk::apply_all(storage, part).await?;
        written += part.len();

        let elapsed = start.elapsed();
        let expected = elapsed.mul_f64(writes.len() as f64 / written as f64);
        if elapsed > SAMPLE_TIME && expected > FILL_TIME_MAX {
            return skip(&format!(
                "{} writes would take {} minutes; run the suite closer to the service, or let the \
                 storage make concurrent calls",
                writes.len(),
                expected.as_secs() / 60
            ));
        }
    }
    Ok(())
}

fn listing(names: &BTreeSet<String>, folder: &str) -> Vec<String> {
    children(names.iter().map(String::as_str), folder)
}

/// Fails the case unless pages of each size give all names of each folder.
async fn ensure_complete(
    setup: &Setup<'_>,
    storage: &dyn Storage,
    names: &BTreeSet<String>,
    limits: &[usize],
) -> Verdict {
    for folder in FOLDERS {
        let want = listing(names, folder);
        let small_limits = [1, 2].into_iter().filter(|_| want.len() <= SIBLINGS.len());

        for limit in limits.iter().copied().chain(small_limits) {
            let got = walk(storage, &setup.key(folder), limit).await?;
            ensure_same(&format!("pages of {limit} of {folder:?}"), &got, &want)?;
        }
    }
    Ok(())
}

fn ensure_same(what: &str, got: &[String], want: &[String]) -> Verdict {
    ensure(got == want, || {
        let same = got.iter().zip(want).take_while(|(got, want)| got == want).count();
        format!(
            "{what} have {} of {} names, and {:?} in place of {:?}; set `more` whenever the \
             service may have further keys, even if the page is not full",
            got.len(),
            want.len(),
            got.get(same),
            want.get(same)
        )
    })
}

/// Lists single pages with random sizes, which begin at random names.
async fn ensure_random_pages(
    setup: &Setup<'_>,
    storage: &dyn Storage,
    names: &BTreeSet<String>,
) -> Verdict {
    let mut random = setup.random();
    for folder in [FLAT, NESTED] {
        let all = listing(names, folder);

        for _ in 0..setup.sized(0, 15) {
            let start = random.below(all.len() - 1);
            let Some([after, rest @ ..]) = all.get(start..) else { continue };
            let limit = draw(&mut random, SNAPSHOT_LIMIT).max(1);
            let page = storage.list(op(), &setup.key(folder), after, limit).await?;

            let size = if page.more { page.keys.len().clamp(1, limit) } else { rest.len() };
            let what = format!("pages of {limit} of {folder:?} after {after:?}");
            ensure_same(&what, &page.keys, rest.get(..size).unwrap_or(rest))?;
        }
    }
    Ok(())
}

/// Lists the flat folder while its first key comes and goes. A storage that continues at an offset
/// then repeats or omits names.
async fn ensure_complete_during_writes(
    setup: &Setup<'_>,
    storage: &dyn Storage,
    names: &BTreeSet<String>,
) -> Verdict {
    const CHANGING: &str = "changing";
    let folder = setup.key(FLAT);
    let key = format!("{folder}{CHANGING}");
    let is_over = AtomicBool::new(false);

    let list = async {
        let listed = walk(storage, &folder, SNAPSHOT_LIMIT).await;
        is_over.store(true, SeqCst);
        listed
    };
    let change = async {
        while !is_over.load(SeqCst) {
            for write in [Write::Put(key.clone(), Bytes::new()), Write::Delete(key.clone())] {
                storage.apply(op(), &[], &[write]).await?;
                sleep(Duration::from_millis(1)).await;
            }
        }
        Verdict::Ok(())
    };
    let (listed, changed) = tokio::join!(list, change);
    changed?;

    let mut got = listed?;
    got.retain(|name| name != CHANGING);
    ensure_same("pages during writes", &got, &listing(names, FLAT))
}

/// Fails the case unless keys from all parts of the tree have their values.
async fn ensure_sample_stored(storage: &dyn Storage, writes: &[Write]) -> Verdict {
    let sample: Vec<&Write> = writes.iter().step_by(writes.len().div_ceil(SAMPLE)).collect();
    let keys: Vec<String> = sample.iter().map(|write| write.key().to_owned()).collect();

    for (write, entry) in sample.into_iter().zip(bulk::get_all(storage, &keys).await?) {
        let Write::Put(key, want) = write else { continue };
        let got = entry.as_ref().map(|entry| &entry.value);
        ensure(got == Some(want), || format!("{key}: {}", difference(got, Some(want))))?;
    }
    Ok(())
}
