//! Handlers for hashes and random bytes, which `sys/tools` and the engine `transit` share.

use base64::{Engine, engine::general_purpose::STANDARD};
use logical::budget;
use serde::{Deserialize, Serialize};

use crate::{Context, Error, JsonSchema, Reply, Result};

/// Maximum number of random bytes in one response.
const RANDOM_BYTES_MAX: usize = 128 << 10;

/// The parameters of [`hash`].
#[derive(Deserialize, JsonSchema)]
pub struct HashInput {
    /// The data, encoded in base64.
    #[serde(default)]
    input: String,
    /// "sha2-" or "sha3-", followed by 224, 256, 384 or 512. The default is "sha2-256".
    #[schemars(extend("x-ignores-null" = true))]
    algorithm: Option<String>,
    /// The algorithm, as part of the path. It overrides "algorithm".
    #[schemars(extend("x-stands-for" = "algorithm"))]
    urlalgorithm: Option<String>,
    /// Encoding of the hash: "hex" (the default) or "base64".
    #[schemars(extend("x-ignores-null" = true))]
    format: Option<String>,
}

/// The response of [`hash`].
#[derive(JsonSchema, Serialize)]
pub struct Hash {
    /// The hash of the input.
    sum: String,
}

/// The parameters of [`random`].
#[derive(Deserialize, JsonSchema)]
pub struct RandomInput {
    /// Number of bytes. The default is 32.
    #[schemars(extend("x-ignores-null" = true))]
    bytes: Option<i64>,
    /// The number of bytes, as part of the path. It must agree with "bytes".
    #[schemars(extend("x-stands-for" = "bytes"))]
    urlbytes: Option<String>,
    /// "platform", "seal" or "all". The bytes always come from the platform's random number
    /// generator.
    source: Option<String>,
    /// "auto" or "hmacdrbg". Accepted, but has no effect.
    drbg: Option<String>,
    /// Encoding of the bytes: "base64" (the default) or "hex".
    #[schemars(extend("x-ignores-null" = true))]
    format: Option<String>,
}

/// The response of [`random`].
#[derive(JsonSchema, Serialize)]
pub struct Random {
    /// The random bytes.
    random_bytes: String,
}

/// Returns the hash of the input. The path may have the segment `:urlalgorithm`.
pub async fn hash<E>(_: &E, _: Context<'_>, input: HashInput) -> Result<Reply<Hash>> {
    budget::spend(budget::of_bytes(input.input.len())).await;
    let data = crypto::base64::decode(&input.input);
    let data = data.map_err(|_| Error::invalid("unable to decode input as base64"))?;

    let algorithm = input.urlalgorithm.filter(|name| !name.is_empty()).or(input.algorithm);
    let algorithm = algorithm.as_deref().unwrap_or("sha2-256");
    let sum = crypto::hash::by_name(algorithm, &data);
    let sum = sum.ok_or_else(|| Error::invalid(format!("unsupported algorithm {algorithm}")))?;
    Reply::new(&Hash { sum: encode(&sum, input.format.as_deref().unwrap_or("hex"))? })
}

/// Returns random bytes. The path may have the segments `:source` and `:urlbytes`.
pub async fn random<E>(_: &E, cx: Context<'_>, input: RandomInput) -> Result<Reply<Random>> {
    // A single segment of the path is either the source or the number of bytes.
    let segments = cx.path.trim_end_matches('/').split_once("random/");
    let has_both = segments.is_some_and(|(_, rest)| rest.contains('/'));
    let (source, in_path) = match input.urlbytes.filter(|text| !text.is_empty()) {
        Some(word) if !has_both && is_source(&word) => (Some(word), None),
        in_path => (input.source, in_path),
    };
    check_generator(source.as_deref(), input.drbg.as_deref())?;
    let count = byte_count(in_path.as_deref(), input.bytes)?;

    budget::spend(budget::of_bytes(count)).await;
    let format = input.format.as_deref().unwrap_or("base64");
    let random_bytes = encode(crypto::random::secret(count).expose(), format)?;
    let reply = Reply::new(&Random { random_bytes })?;

    if source.as_deref() == Some("seal") {
        let text = "no seal/entropy augmentation available, using platform entropy source";
        return Ok(reply.with_warning(text));
    }
    Ok(reply)
}

/// Checks the parameters `source` and `drbg`.
fn check_generator(source: Option<&str>, drbg: Option<&str>) -> Result<()> {
    if source.is_some_and(|source| !source.is_empty() && !is_source(source)) {
        let text = "unsupported entropy source; source must be \"platform\", \"seal\" or \"all\"";
        return Err(Error::invalid(text));
    }
    if !matches!(drbg, None | Some("" | "auto" | "hmacdrbg")) {
        return Err(Error::invalid(
            "invalid setting for drbg; it must be \"auto\" or \"hmacdrbg\"",
        ));
    }
    Ok(())
}

/// Returns the number of random bytes, from the path or the parameter.
fn byte_count(in_path: Option<&str>, parameter: Option<i64>) -> Result<usize> {
    let in_path = in_path.map(str::parse::<i64>).transpose();
    let in_path = in_path.map_err(|_| {
        Error::invalid("error parsing url-set byte count: urlbytes is not a number")
    })?;
    if in_path.zip(parameter).is_some_and(|(in_path, parameter)| in_path != parameter) {
        return Err(Error::invalid("bytes differs from the number in the path; leave it out"));
    }

    match usize::try_from(in_path.or(parameter).unwrap_or(32)) {
        Ok(0) | Err(_) => Err(Error::invalid("'bytes' cannot be less than 1")),
        Ok(count) if count > RANDOM_BYTES_MAX => {
            Err(Error::invalid(format!("'bytes' should be less than {RANDOM_BYTES_MAX}")))
        }
        Ok(count) => Ok(count),
    }
}

fn is_source(word: &str) -> bool {
    matches!(word, "platform" | "seal" | "all")
}

fn encode(bytes: &[u8], format: &str) -> Result<String> {
    match format {
        "hex" => Ok(hex::encode(bytes)),
        "base64" => Ok(STANDARD.encode(bytes)),
        _ => Err(Error::invalid(format!(
            "unsupported encoding format {format:?}; must be \"hex\" or \"base64\""
        ))),
    }
}
