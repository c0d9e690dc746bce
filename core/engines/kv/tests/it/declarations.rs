//! Tests of what other parts rely on: parameters for policies, descriptions, and stored formats.

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use engine_kv::kv::{PlannedSecret, RecoveryProgress};
use logical::{Code, FieldType, INTENTS, Operation, Page, PrefixView, ValueFormat, View};
use serde_json::{Value, json};

use crate::mount::Mount;

#[test]
fn policies_know_the_parameters_and_their_types() {
    let settings = "cas_required:Bool delete_version_after:Duration max_versions:Int \
        metadata_cas_required:Bool";
    let metadata = "after:String cas_required:Bool custom_metadata:Map \
        delete_version_after:Duration limit:Int max_versions:Int metadata_cas:Int \
        metadata_cas_required:Bool";
    for (mount, path, want) in [
        (Mount::kv("1"), "a", ""),
        (Mount::of(engine_kv::cubbyhole::open()), "a", ""),
        (Mount::kv("2"), "a", ""),
        (Mount::kv("2"), "config", settings),
        (Mount::kv("2"), "data/a", "cas:Int data:Map options:Map version:Int"),
        (Mount::kv("2"), "delete/a", "versions:IntList"),
        (Mount::kv("2"), "undelete/a", "versions:IntList"),
        (Mount::kv("2"), "destroy/a", "versions:IntList"),
        (Mount::kv("2"), "metadata/a", metadata),
        (Mount::kv("2"), "detailed-metadata/a", "after:String limit:Int"),
        (Mount::kv("2"), "subkeys/a", "depth:Int version:Int"),
    ] {
        let mut fields = mount.kit.backend.endpoint(path, Operation::Update).fields.to_vec();
        fields.sort_by_key(|field| field.name);
        let got: Vec<_> = fields.iter().map(|it| format!("{}:{:?}", it.name, it.kind)).collect();
        assert_eq!(got.join(" "), want, "{path}");
        for field in fields {
            let is_secret = (field.name, field.kind) == ("data", FieldType::Map);
            let format = if is_secret { ValueFormat::Parameters } else { ValueFormat::Plain };
            assert_eq!(field.format, format, "{path} {}", field.name);
        }
    }
}

#[test]
fn all_parameters_and_fields_of_responses_are_described() {
    for endpoint in Mount::kv("2").kit.backend.describe().endpoints {
        for schema in endpoint.operations.iter().flat_map(|it| it.output.iter().chain([&it.input]))
        {
            for (name, property) in schema["properties"].as_object().into_iter().flatten() {
                let text = property["description"].as_str().unwrap_or_default();
                assert!(text.ends_with('.'), "{} {name}: {property}", endpoint.pattern.0);
            }
        }
    }
}

#[tokio::test]
async fn stored_entries_keep_their_format() {
    let mut kit = Mount::kv("2").kit;
    // Without a caller, a record has the format of the releases that stored no authors.
    let mut caller = kit.caller.take().unwrap();
    let config = json!({"max_versions": -1, "delete_version_after": "-1m"});
    kit.write("config", config).await.unwrap();
    kit.write("config", json!({"cas_required": false})).await.unwrap();
    kit.write("metadata/a", json!({"custom_metadata": {"n": 1}})).await.unwrap();
    kit.write("data/a", json!({"data": {"k": "<"}})).await.unwrap();
    kit.write("data/a", json!({"data": null})).await.unwrap();
    let entries = kit.storage.entries();
    let text =
        |key: &str| str::from_utf8(&entries[key]).unwrap().replace("1767323045678901234", "T");
    let config = r#"{"max_versions":4294967295,"cas_required":false,"metadata_cas_required":false,"delete_version_after":-60}"#;
    let record = r#"{"created":T,"updated":T,"current":2,"oldest":0,"versions":{"1":{"created":T},"2":{"created":T}},"max_versions":0,"cas_required":false,"delete_version_after":0,"custom_metadata":{"n":"1"},"metadata_version":1,"metadata_cas_required":false,"data":null}"#;
    assert_eq!(["config", "keys/a", "versions/a/1"].map(text), [config, record, r#"{"k":"<"}"#]);

    (caller.display_name, caller.entity_id) = ("a".to_owned(), "e".to_owned());
    kit.caller = Some(caller);
    kit.write("data/a", json!({"data": null})).await.unwrap();
    let record = String::from_utf8(kit.storage.entries()["keys/a"].to_vec()).unwrap();
    let authors = r#""authors":[{"actor":"a","client_id":"e","entity_id":"e","operation":"update"}],"updated_by":0,"#;
    assert!(record.contains(authors) && record.contains(r#","created_by":0}"#), "{record}");
}

fn value_of(read: logical::Result<logical::Response>) -> Result<Value, Code> {
    let mut response = read.map_err(|error| error.code)?;
    response.decode().unwrap();
    Ok(response.data.unwrap()["data"]["k"].clone())
}

#[tokio::test]
async fn a_compressed_record_with_an_inline_and_an_unrecovered_version_opens() {
    let record = "H4sIAAAAAAACA22PywrDIBBF/2XWLppm57cExOoEJD5SH20h+O8d0yR90I3MHI73MguoiDKjBt4xKLM+\
        ZlViRJ+B9wyC1ZhoPDG4YUwm+AR8ga49n/+Nt8YjcFgGmAZCFSqD87dGpP8hhJx8iHc2FSmZRMRrMbE5\
        o7QJGWi0mHEXhRwzxpddUg5OOMySTpCU3zK3bfdX84B/C4xXwc1ryQVtuK/nb4kw0VbrE8So3Z8zAQAA";
    let mut kit = Mount::kv("2").kit;
    kit.storage.put("keys/a", STANDARD.decode(record).unwrap().into()).unwrap();
    for (version, want) in [(1, Ok(json!(1))), (2, Err(Code::Unavailable)), (3, Ok(json!(3)))] {
        let read = kit.send(Operation::Read, "data/a", json!({"version": version})).await;
        assert_eq!(value_of(read), want);
    }
}

#[tokio::test]
async fn no_step_of_a_recovery_shows_the_replaced_history() {
    let (mut live, mut staged) = (Mount::kv("2").kit, Mount::kv("2").kit);
    for _ in 0..5 {
        live.write("data/a", json!({"data": {"k": "replaced"}})).await.unwrap();
        let saved = json!({"data": {"k": "saved", "filler": "f".repeat(100 << 10)}});
        staged.write("data/a", saved).await.unwrap();
    }
    let replaces = PlannedSecret::stamp(&live.storage, "a").await.unwrap();
    let plan = sdk::encode("", &PlannedSecret { key: "keys/a".into(), replaces }).unwrap();
    staged.storage.put(&PlannedSecret::key_of(0), plan).unwrap();
    let (mut progress, mut seen) = (RecoveryProgress::default(), Vec::new());
    while progress.advance(&live.storage, "2", &staged.storage).await.unwrap() {
        let read = live.send(Operation::Read, "data/a", json!({"version": 4})).await;
        seen.push(value_of(read));
    }
    seen.dedup();
    assert_eq!(seen, [Err(Code::Unavailable), Ok(json!("saved"))]);
}

/// The view of a primary whose secondary stores only small values.
struct SmallSecondary<'a>(&'a dyn View);

#[async_trait::async_trait]
impl View for SmallSecondary<'_> {
    async fn get(&self, key: &str) -> logical::Result<Option<Bytes>> {
        self.0.get(key).await
    }

    async fn peek(&self, key: &str) -> logical::Result<Option<Bytes>> {
        self.0.peek(key).await
    }

    async fn list(&self, prefix: &str, after: &str, limit: usize) -> logical::Result<Page> {
        self.0.list(prefix, after, limit).await
    }

    fn put(&self, key: &str, value: Bytes) -> logical::Result<()> {
        match value.len() <= self.value_room() {
            true => self.0.put(key, value),
            false => Err(logical::Error::new(Code::TooLarge, "too large for the secondary")),
        }
    }

    fn delete(&self, key: &str) -> logical::Result<()> {
        self.0.delete(key)
    }

    fn value_room(&self) -> usize {
        4096
    }

    fn on_commit(&self, effect: Box<dyn FnOnce() + Send>) {
        self.0.on_commit(effect);
    }

    fn local(&self) -> PrefixView<'_> {
        self.0.local()
    }
}

#[tokio::test]
async fn a_recovery_compresses_a_record_that_is_too_large_for_a_secondary() {
    let (mut live, mut staged) = (Mount::kv("2").kit, Mount::kv("2").kit);
    let value = json!("v".repeat(4000));
    staged.write("data/a", json!({"data": {"k": value}})).await.unwrap();
    let plan = sdk::encode("", &PlannedSecret { key: "keys/a".into(), replaces: None }).unwrap();
    staged.storage.put(&PlannedSecret::key_of(0), plan).unwrap();
    let mut progress = RecoveryProgress::default();
    assert!(progress.advance(&SmallSecondary(&live.storage), "2", &staged.storage).await.unwrap());
    assert_eq!(value_of(live.send(Operation::Read, "data/a", json!({})).await), Ok(value));
}

#[tokio::test]
async fn intents_of_earlier_releases_are_carried_out() {
    let mut kit = Mount::kv("2").kit;
    assert!(kit.backend.has_internal_intents());
    kit.storage.put("versions/a/7", "{}".into()).unwrap();
    let intent = r#"{"remove":{"path":"a","versions":[7]}}"#;
    kit.storage.put(&format!("{INTENTS}x"), intent.into()).unwrap();
    kit.work().await.unwrap();
    assert_eq!(kit.storage.keys(), Vec::<String>::new());
}

#[tokio::test]
async fn a_secret_may_have_the_names_of_parameters() {
    let secret = json!({"path": "other", "data": null});
    for mut kit in [Mount::kv("1").kit, Mount::of(engine_kv::cubbyhole::open()).kit] {
        kit.write("a", secret.clone()).await.unwrap();
        assert_eq!(kit.read("a").await.unwrap(), secret);
        assert_eq!(kit.read("other").await.unwrap(), Value::Null);
    }
}
