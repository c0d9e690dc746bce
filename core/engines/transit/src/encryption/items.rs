//! Runs the items of a request to encrypt, decrypt or rewrap, and builds the response.

use base64::Engine as _;
use sdk::{Code, Context, Encoded, Error, JsonSchema, Reply, Result};
use serde::{Deserialize, Serialize};

use crate::{
    batch::{self, ITEMS_MAX},
    cipher::{self, Options},
    key::Key,
};

/// Maximum number of items for an RSA key, which needs milliseconds for each decryption.
const RSA_ITEMS_MAX: usize = 1000;
/// Largest request that needs no separate thread, in items and in bytes.
const QUICK_ITEMS_MAX: usize = 256;
const QUICK_BYTES_MAX: usize = 256 * 1024;

/// The parameters that a batch takes only from its items.
const ITEM_PARAMETERS: &[&str] = &[
    "plaintext",
    "ciphertext",
    "context",
    "associated_data",
    "nonce",
    "key_version",
    "padding_scheme",
    "decrypt_padding_scheme",
    "encrypt_padding_scheme",
];

#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum Action {
    Encrypt,
    Decrypt,
    Rewrap,
}

/// One item in a request.
#[derive(Default, Deserialize, JsonSchema, PartialEq)]
pub(super) struct Item {
    /// Data to encrypt, in base64.
    pub(super) plaintext: Option<String>,
    /// Ciphertext to decrypt or rewrap.
    pub(super) ciphertext: Option<String>,
    /// Context for key derivation, in base64.
    pub(super) context: Option<String>,
    /// Data that is authenticated but not encrypted, in base64.
    pub(super) associated_data: Option<String>,
    /// Nonce in base64, only for convergent keys from Vault 0.6.1.
    pub(super) nonce: Option<String>,
    /// Key version to encrypt with. The default is the latest.
    pub(super) key_version: Option<i64>,
    /// Padding for RSA: "oaep" (default) or "pkcs1v15".
    pub(super) padding_scheme: Option<String>,
    /// Padding of the old ciphertext when rewrapping.
    pub(super) decrypt_padding_scheme: Option<String>,
    /// Padding of the new ciphertext when rewrapping.
    pub(super) encrypt_padding_scheme: Option<String>,
    /// Arbitrary string that is echoed in the result.
    pub(super) reference: Option<String>,
}

/// The result for one value.
#[derive(Default, JsonSchema, Serialize)]
pub(super) struct ItemResult {
    /// Ciphertext, prefixed with the key version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) ciphertext: Option<String>,
    /// Key version used for encryption.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) key_version: Option<u32>,
    /// Decrypted data, in base64.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) plaintext: Option<String>,
    /// Error message for a failed batch item.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    /// The batch item's reference.
    #[serde(skip_serializing_if = "Option::is_none")]
    reference: Option<String>,
}

/// The response for one value, or for a batch.
#[derive(JsonSchema, Serialize)]
pub(super) struct Results {
    #[serde(flatten)]
    single: Option<ItemResult>,
    /// Results in the order of batch_input.
    #[serde(skip_serializing_if = "Option::is_none")]
    batch_results: Option<Vec<ItemResult>>,
}

/// The values of a request.
#[derive(PartialEq)]
pub(super) struct Items {
    action: Action,
    items: Vec<Item>,
    is_batch: bool,
    /// Status for a batch in which only some items fail.
    partial_status: Option<i64>,
}

/// The reply to the items of a request.
pub(super) struct ItemsReply {
    pub(super) reply: Reply<Results>,
    /// Whether at least one item has succeeded.
    pub(super) has_success: bool,
}

/// The input of the work on the items, which may run on a separate thread. A repeated handler
/// reuses the result of an equal job.
#[derive(PartialEq)]
struct Job {
    key: Key,
    items: Items,
}

fn text(field: &Option<String>) -> &str {
    field.as_deref().unwrap_or_default()
}

impl Items {
    /// Takes the batch of a request, or else its single value.
    pub(super) fn new(
        action: Action,
        single: Item,
        batch: Option<Vec<Item>>,
        partial_status: Option<i64>,
    ) -> Result<Self> {
        let is_batch = batch.is_some();
        let items = batch.unwrap_or_else(|| vec![single]);
        let first =
            items.first().ok_or_else(|| Error::invalid("missing batch input to process"))?;
        if items.iter().any(|item| item.has_context() != first.has_context()) {
            let text = "context should be set either in all the request blocks or in none";
            return Err(Error::invalid(text));
        }
        Ok(Self { action, items, is_batch, partial_status })
    }

    pub(super) fn has_context(&self) -> bool {
        self.items.first().is_some_and(Item::has_context)
    }

    /// Runs all items.
    pub(super) async fn run(self, cx: &Context<'_>, key: Key) -> Result<ItemsReply> {
        let count = self.items.len();
        let limit = if key.kind.is_rsa() { RSA_ITEMS_MAX } else { ITEMS_MAX };
        if count > limit {
            return Err(Error::invalid(format!(
                "batch_input has {count} items, the limit for this key is {limit}; split the batch"
            )));
        }

        if self.is_batch {
            batch::refuse_shared(&cx.request.data, ITEM_PARAMETERS)?;
        }

        let Self { action, partial_status, .. } = self;
        let job = Job { key, items: self };
        if job.is_slow() {
            respond(action, &*Box::pin(cx.compute(job, Job::run)).await?, partial_status)
        } else {
            respond(action, &job.run()?, partial_status)
        }
    }
}

impl Job {
    /// Reports whether the job needs a separate thread.
    fn is_slow(&self) -> bool {
        let Items { action, items, is_batch, .. } = &self.items;
        let is_slow_rsa = self.key.kind.is_rsa() && (*is_batch || *action != Action::Encrypt);

        is_slow_rsa
            || items.len() > QUICK_ITEMS_MAX
            || items.iter().map(Item::bytes).sum::<usize>() > QUICK_BYTES_MAX
    }

    fn run(&self) -> Result<Results> {
        let Items { action, items, is_batch, .. } = &self.items;
        if !is_batch && let Some(item) = items.first() {
            let result = item.run(*action, &self.key)?;
            return Ok(Results { single: Some(result), batch_results: None });
        }

        let results = items.iter().map(|item| self.batch_result(item)).collect::<Result<_>>()?;
        Ok(Results { single: None, batch_results: Some(results) })
    }

    /// Runs an item of a batch. A mistake of the client fails only this item.
    fn batch_result(&self, item: &Item) -> Result<ItemResult> {
        let action = self.items.action;
        let result = match item.run(action, &self.key) {
            Err(error) if error.code == Code::InvalidRequest => ItemResult {
                error: Some(error.to_string()),
                plaintext: (action == Action::Decrypt).then(String::new),
                ..ItemResult::default()
            },
            result => result?,
        };
        Ok(ItemResult { reference: Some(text(&item.reference).to_owned()), ..result })
    }
}

impl Results {
    /// Encodes the results. A single value is mostly base64, which needs no search for escapes.
    fn encode(&self) -> Result<Encoded<Self>> {
        Encoded::from_json(match &self.single {
            Some(ItemResult { ciphertext: Some(text), key_version: Some(version), .. }) => {
                let version = version.to_string();
                [r#"{"ciphertext":""#, text.as_str(), r#"","key_version":"#, version.as_str(), "}"]
                    .concat()
            }
            Some(ItemResult { plaintext: Some(text), .. }) => {
                [r#"{"plaintext":""#, text.as_str(), r#""}"#].concat()
            }
            _ => return Encoded::new(self),
        })
    }
}

/// Builds the reply. A batch with failed items gets the status 400, or `partial_status` if some
/// items have succeeded. Failed items do not change the status of a rewrap.
fn respond(action: Action, results: &Results, partial_status: Option<i64>) -> Result<ItemsReply> {
    let items = results.batch_results.as_deref().unwrap_or_default();
    let failures = items.iter().filter(|item| item.error.is_some()).count();
    let has_success = failures == 0 || failures < items.len();

    // Vault answers a rewrap with 200 whatever its items do.
    if failures == 0 || action == Action::Rewrap {
        return Ok(ItemsReply { reply: Reply::encoded(&results.encode()?), has_success });
    }

    let requested_status = if has_success { partial_status } else { None };
    let reply = match requested_status.map(u16::try_from) {
        None => batch::failed(400, results)?,
        Some(Ok(status @ 200..=599)) => batch::failed(status, results)?,
        Some(_) => batch::failed(400, results)?
            .with_warning("partial_failure_response_code is not from 200 to 599; using 400"),
    };
    Ok(ItemsReply { reply, has_success })
}

impl Item {
    fn has_context(&self) -> bool {
        !text(&self.context).is_empty()
    }

    fn bytes(&self) -> usize {
        let fields = [&self.plaintext, &self.ciphertext, &self.context, &self.associated_data];
        fields.into_iter().map(|field| text(field).len()).sum()
    }

    pub(super) fn run(&self, action: Action, key: &Key) -> Result<ItemResult> {
        let context = batch::decode(text(&self.context))?;
        let associated_data = batch::decode(text(&self.associated_data))?;
        let nonce = batch::decode(text(&self.nonce))?;
        let (old_padding, new_padding) = match action {
            Action::Rewrap => (&self.decrypt_padding_scheme, &self.encrypt_padding_scheme),
            Action::Encrypt | Action::Decrypt => (&self.padding_scheme, &self.padding_scheme),
        };
        let options = Options {
            context: &context,
            associated_data: &associated_data,
            nonce: &nonce,
            padding_scheme: text(old_padding),
        };

        let plaintext = match (action, &self.plaintext) {
            (Action::Encrypt, Some(plaintext)) => batch::decode(plaintext)?,
            (Action::Encrypt, None) => return Err(Error::invalid("missing plaintext to encrypt")),
            _ => cipher::decrypt(key, text(&self.ciphertext), options)?,
        };
        if action == Action::Decrypt {
            let plaintext = Some(batch::BASE64.encode(&*plaintext));
            return Ok(ItemResult { plaintext, ..ItemResult::default() });
        }

        let options = Options { padding_scheme: text(new_padding), ..options };
        let encrypted = cipher::encrypt(key, self.key_version.unwrap_or(0), &plaintext, options)?;
        Ok(ItemResult {
            ciphertext: Some(encrypted.ciphertext),
            key_version: Some(encrypted.key_version),
            ..ItemResult::default()
        })
    }
}
