//! Tests of the embedded files.

use std::{collections::BTreeSet, io::Read};

use flate2::read::GzDecoder;

use super::{ASSETS, DEPTH_MAX, find};

const NAMES: [&str; 4] = ["index.html", "app.js", "app.css", "icon.svg"];

#[test]
fn the_page_refers_to_the_assets_from_each_depth() {
    let deepest = "a/".repeat(DEPTH_MAX);
    for (path, up) in [
        ("", "./"),
        ("index.html", "./"),
        ("a%2Fb", "./"),
        ("vault/", "../"),
        ("vault/app.js", "../"),
        ("vault/auth/oidc/oidc/callback", "../../../../"),
        (&deepest, &"../".repeat(DEPTH_MAX)),
    ] {
        let page = str::from_utf8(find(path).unwrap().content()).unwrap();
        for (name, ..) in &ASSETS {
            assert!(page.contains(&format!("=\"{up}{name}\"")), "{path}: {name} in {page}");
        }
    }
    assert!(find(&format!("{deepest}a/")).is_none());
}

#[test]
fn different_content_has_different_tags() {
    let tags = NAMES.iter().chain(&["a/"]).map(|name| &find(name).unwrap().etag);
    assert_eq!(tags.collect::<BTreeSet<_>>().len(), NAMES.len() + 1);
}

#[test]
fn the_compressed_files_are_complete_and_below_250_kb() {
    let mut total = 0;
    for name in NAMES {
        let file = find(name).unwrap();
        let mut content = Vec::new();
        GzDecoder::new(file.gzip().unwrap()).read_to_end(&mut content).unwrap();
        assert!(content == file.content(), "{name}");
        total += file.gzip().unwrap().len();
    }
    assert!(total < 250_000, "the UI has {total} bytes");
}
