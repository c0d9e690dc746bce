//! The items of `sign`, `hmac` and `verify`. A request without `batch_input` has one item.

use logical::budget;
use sdk::{Context, Error, JsonSchema, Reply, Result};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use zeroize::Zeroizing;

use crate::{batch, key::Key};

/// Estimated time in microseconds above which the items are processed on a separate thread.
const INLINE_MICROS_MAX: usize = 1000;
/// Maximum estimated time of a request in microseconds. The separate threads serve all mounts.
const REQUEST_MICROS_MAX: usize = 5_000_000;
/// Estimated number of bytes that are decoded and hashed in a microsecond.
const BYTES_PER_MICRO: usize = 256;

#[derive(Default, Deserialize, JsonSchema, PartialEq)]
#[serde(default)]
pub(crate) struct Item {
    /// The data, encoded in base64.
    pub(crate) input: Option<String>,
    /// Context for key derivation, in base64.
    pub(crate) context: Option<String>,
    /// Must be empty for Ed25519 keys, because Ed25519ctx and Ed25519ph are not supported.
    pub(crate) signature_context: Option<String>,
    /// The signature to verify.
    pub(crate) signature: Option<String>,
    /// The HMAC to verify.
    pub(crate) hmac: Option<String>,
    /// Arbitrary string that is echoed in this item's result.
    pub(crate) reference: Value,
}

impl Item {
    /// Returns the decoded input. An empty input is valid, but a missing one is not.
    pub(crate) fn input(&self) -> Result<Zeroizing<Vec<u8>>> {
        let text = self.input.as_deref().ok_or_else(|| Error::invalid("missing input"))?;
        decode("unable to decode input as base64", text)
    }

    /// Returns the decoded context, which may be empty.
    pub(crate) fn context(&self) -> Result<Zeroizing<Vec<u8>>> {
        decode("failed to base64-decode context", self.context.as_deref().unwrap_or_default())
    }
}

/// Decodes base64. An error begins with `failure`.
pub(crate) fn decode(failure: &str, text: &str) -> Result<Zeroizing<Vec<u8>>> {
    batch::decode(text).map_err(|error| Error::invalid(format!("{failure}: {}", error.public)))
}

/// The result of an item, or of a request.
#[derive(Clone, Default, JsonSchema, Serialize)]
pub(crate) struct Output {
    /// The signature, with the version of the key as a prefix.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) signature: Option<String>,
    /// The HMAC, with the version of the key as a prefix.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) hmac: Option<String>,
    /// Key version used for signing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) key_version: Option<u32>,
    /// Public key that was derived from the context, encoded in base64.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) public_key: Option<String>,
    /// Whether the signature or HMAC is valid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) valid: Option<bool>,
}

#[derive(Clone, JsonSchema, Serialize)]
struct BatchResult {
    #[serde(flatten)]
    output: Output,
    /// Name of "public_key" in a batch.
    #[serde(skip_serializing_if = "Option::is_none")]
    publickey: Option<String>,
    /// Error message for a failed item.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    /// The reference of the item.
    reference: String,
}

#[derive(Default, JsonSchema, Serialize)]
pub(crate) struct Response {
    #[serde(flatten)]
    output: Output,
    /// Results of "batch_input", in its order.
    #[serde(skip_serializing_if = "Option::is_none")]
    batch_results: Option<Vec<BatchResult>>,
}

/// What a request does with each item.
pub(crate) trait Operation: PartialEq + Send + Sync + 'static {
    /// Returns the estimated time for an item in microseconds, without the hash of its input.
    fn micros(&self) -> usize;

    /// Processes an item.
    fn run(&self, key: &Key, item: &Item) -> Result<Output>;

    /// Returns the fields that Vault has in each result of a batch, even in a failed one.
    fn default_output() -> Output {
        Output { valid: Some(false), ..Output::default() }
    }
}

/// The items of a request.
#[derive(PartialEq)]
pub(crate) enum Items {
    Single(Item),
    Batch(Vec<Item>),
}

impl Items {
    /// Returns the batch if the request has one, and else the single item.
    pub(crate) fn new(batch_input: Option<Vec<Item>>, single: Item) -> Result<Self> {
        match batch_input {
            None => Ok(Self::Single(single)),
            Some(items) if items.is_empty() => {
                Err(Error::invalid("missing batch input to process"))
            }
            Some(items) => Ok(Self::Batch(items)),
        }
    }

    pub(crate) fn as_slice(&self) -> &[Item] {
        match self {
            Self::Single(item) => std::slice::from_ref(item),
            Self::Batch(items) => items,
        }
    }

    /// Processes the items. A failed item of a batch does not fail the request.
    pub(crate) async fn process<O: Operation>(
        self,
        cx: Context<'_>,
        key: Key,
        operation: O,
    ) -> Result<Reply<Response>> {
        let items = self.as_slice();
        let count = items.len();
        let micros = operation.micros().max(1);
        let count_max = batch::ITEMS_MAX.min(REQUEST_MICROS_MAX / micros);
        if count > count_max {
            return Err(Error::invalid(format!(
                "batch_input has {count} items, but the limit for this operation and key type is \
                 {count_max}; split the batch"
            )));
        }

        let bytes: usize = items.iter().flat_map(|item| &item.input).map(String::len).sum();
        if matches!(self, Self::Batch(_)) {
            let names = ["input", "context", "signature_context", "signature", "hmac"];
            batch::refuse_shared(&cx.request.data, &names)?;
        }

        let job = Job { key, operation, items: self };
        if count * micros + bytes / BYTES_PER_MICRO > INLINE_MICROS_MAX {
            Reply::new(&*cx.compute(job, Job::run).await?)
        } else {
            // The factor 2/3 makes a request of 0.2 ms reach `budget::LARGE`.
            budget::spend(budget::of_bytes(bytes) + count * micros * 2 / 3).await;
            Reply::new(&job.run()?)
        }
    }
}

#[derive(PartialEq)]
struct Job<O> {
    key: Key,
    operation: O,
    items: Items,
}

impl<O: Operation> Job<O> {
    fn run(&self) -> Result<Response> {
        Ok(match &self.items {
            Items::Single(item) => {
                Response { output: self.operation.run(&self.key, item)?, batch_results: None }
            }
            Items::Batch(items) => {
                let results = items.iter().map(|item| self.result_of(item)).collect();
                Response { batch_results: Some(results), ..Response::default() }
            }
        })
    }

    fn result_of(&self, item: &Item) -> BatchResult {
        let (mut output, error) = match self.operation.run(&self.key, item) {
            Ok(output) => {
                (Output { valid: output.valid.or(O::default_output().valid), ..output }, None)
            }
            Err(error) => (O::default_output(), Some(error.public.to_string())),
        };
        let reference = match &item.reference {
            Value::Null => String::new(),
            Value::String(text) => text.clone(),
            other => other.to_string(),
        };
        BatchResult { publickey: output.public_key.take(), output, error, reference }
    }
}
