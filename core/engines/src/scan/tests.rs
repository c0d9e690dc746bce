//! Tests of the order in which a recursive listing returns keys.

use bytes::Bytes;
use logical::{View, testing::Memory};

#[tokio::test]
async fn a_scan_visits_all_folders_breadth_first() {
    let want = ["a", "b", "c", "b-2/w", "b/x", "d/y", "b/deep/z"];
    let view = Memory::default();
    for key in want {
        view.put(&format!("top/{key}"), Bytes::new()).unwrap();
    }
    assert_eq!(super::keys(&view as &dyn View, "top/").await.unwrap(), want);
}
