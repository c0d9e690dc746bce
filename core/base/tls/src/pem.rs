//! Reader for PEM files as people have them.
//!
//! It accepts byte order marks, UTF-16, all line ends, indentation, `\n` written as two characters,
//! and blocks without a line end between them. A damaged block is an error, so a chain never loses
//! a certificate unnoticed.

use std::{
    io::ErrorKind,
    path::{Path, PathBuf},
};

use base64::{Engine, engine::general_purpose::STANDARD};
use rustls::pki_types::CertificateDer;
use watched::Files;
use x509::Certificate;
use zeroize::Zeroizing;

use crate::{Error, Result};

/// Maximum size of a file with certificates or a key.
pub(crate) const FILE_BYTES_MAX: u64 = 16 << 20;
/// Maximum length of the label of a PEM block.
const LABEL_BYTES_MAX: usize = 64;
const BEGIN: &str = "-----BEGIN ";
const DASHES: &str = "-----";

/// Reads a file with certificates or a key. Blocks the thread.
pub fn read(path: &Path) -> Result<Zeroizing<Vec<u8>>> {
    read_watched(&mut Files::default(), path)
}

/// Reads a file with certificates or a key for a loader, such as that of [`crate::Identity::watch`].
pub fn read_watched(files: &mut Files, path: &Path) -> Result<Zeroizing<Vec<u8>>> {
    files.read(path, FILE_BYTES_MAX).map_err(|error| match error.kind() {
        ErrorKind::FileTooLarge => Error::TooLarge,
        _ => Error::Read(error),
    })
}

/// Returns the files that a setting such as `ca_path` names: the file itself, or those in the folder,
/// sorted by name and without subfolders. Blocks the thread.
pub fn files(path: &Path) -> Result<Vec<PathBuf>> {
    Files::default().list(path).map_err(Error::Read)
}

/// Reports whether the input has the start of a PEM block.
pub fn is_pem(input: &[u8]) -> bool {
    ascii(input).contains(BEGIN)
}

/// Returns the certificates of PEM or DER input, in their order. The list is never empty.
pub fn certificates(input: &[u8]) -> Result<Vec<CertificateDer<'static>>> {
    if Certificate::parse(input).is_some() {
        return Ok(vec![input.to_vec().into()]);
    }
    let text = ascii(input);
    let blocks = blocks(&text)?;
    let wanted = |block: &&Block<'_>| matches!(block.label, "CERTIFICATE" | "X509 CERTIFICATE");
    let decoded = blocks.iter().filter(wanted).map(|block| Ok(block.decode()?.to_vec().into()));
    let found = decoded.collect::<Result<Vec<_>>>()?;
    if found.is_empty() { Err(Error::NoCertificate(describe(&blocks))) } else { Ok(found) }
}

/// Returns the certificates of the input as standard PEM, for libraries that accept only this form.
pub fn certificates_pem(input: &[u8]) -> Result<String> {
    Ok(certificates(input)?.iter().map(|der| encode("CERTIFICATE", der)).collect())
}

/// Returns the first public key of PEM input in DER, as a `SubjectPublicKeyInfo` or in the form of
/// PKCS #1. The key may be that of a certificate, which is not verified.
pub fn public_key(input: &[u8]) -> Result<Vec<u8>> {
    let text = ascii(input);
    let blocks = blocks(&text)?;
    for block in &blocks {
        match block.label {
            "PUBLIC KEY" | "RSA PUBLIC KEY" => return Ok(block.decode()?.to_vec()),
            "CERTIFICATE" | "X509 CERTIFICATE" => {
                let der = block.decode()?;
                let certificate = Certificate::parse(&der).ok_or(Error::DamagedCertificate(1))?;
                return Ok(certificate.public_key);
            }
            _ => {}
        }
    }
    Err(Error::NoPublicKey(describe(&blocks)))
}

/// Returns a `SubjectPublicKeyInfo` as standard PEM.
pub fn public_key_pem(der: &[u8]) -> String {
    encode("PUBLIC KEY", der)
}

/// Returns the contents of the PEM blocks with a label such as `X509 CRL`. Not for secrets.
pub fn pem_contents(input: &[u8], label: &str) -> Result<Vec<Vec<u8>>> {
    let text = ascii(input);
    let wanted = blocks(&text)?.into_iter().filter(|block| block.label == label);
    wanted.map(|block| Ok(block.decode()?.to_vec())).collect()
}

/// A decoded PEM block.
pub struct PemBlock {
    /// Label of the block, such as `CERTIFICATE`.
    pub label: String,
    /// Content of the block.
    pub der: Zeroizing<Vec<u8>>,
    /// Whether a passphrase protects the content.
    pub is_encrypted: bool,
}

/// Returns all PEM blocks of the input, in their order.
pub fn pem_blocks(input: &[u8]) -> Result<Vec<PemBlock>> {
    let text = ascii(input);
    let decode = |block: Block<'_>| {
        let is_encrypted =
            block.label.starts_with("ENCRYPTED") || block.header("DEK-Info:").is_some();
        Ok(PemBlock { label: block.label.to_owned(), der: block.decode()?, is_encrypted })
    };
    blocks(&text)?.into_iter().map(decode).collect()
}

/// Returns a standard PEM block, which ends with a line end.
pub fn encode(label: &str, der: &[u8]) -> String {
    let mut text = format!("{BEGIN}{label}{DASHES}\n");
    // 48 bytes are one line of 64 characters.
    for line in der.chunks(48) {
        STANDARD.encode_string(line, &mut text);
        text.push('\n');
    }
    text + &format!("-----END {label}{DASHES}\n")
}

/// A PEM block that is not decoded yet.
pub(crate) struct Block<'a> {
    pub(crate) label: &'a str,
    /// Number of the first line, from 1.
    line: usize,
    /// Headers and base64 text.
    body: &'a str,
}

impl Block<'_> {
    /// Returns the value of a header. The name includes the colon.
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.body.split_whitespace().skip_while(|word| *word != name).nth(1)
    }

    /// Returns the content of the block.
    pub(crate) fn decode(&self) -> Result<Zeroizing<Vec<u8>>> {
        let mut base64 = Zeroizing::new(String::with_capacity(self.body.len()));
        let mut words = self.body.split_whitespace();
        while let Some(word) = words.next() {
            // A header such as `DEK-Info:` and its value are not part of the base64 text.
            if word.ends_with(':') {
                words.next();
            } else {
                base64.push_str(word);
            }
        }
        let content = STANDARD.decode(base64.as_bytes());
        content.map(Zeroizing::new).map_err(|_| self.damaged("is not valid base64"))
    }

    fn damaged(&self, problem: &'static str) -> Error {
        Error::DamagedBlock { label: self.label.to_owned(), line: self.line, problem }
    }
}

/// Returns the ASCII characters of the input, with `\n` as the only line end.
///
/// PEM is ASCII. So dropping all other bytes and the zero bytes removes byte order marks and
/// decodes UTF-16, even in a concatenation of files with different encodings.
pub(crate) fn ascii(input: &[u8]) -> Zeroizing<String> {
    let bytes = input.iter().filter(|byte| byte.is_ascii() && **byte != 0);
    let mut text = Zeroizing::new(bytes.map(|byte| char::from(*byte)).collect::<String>());
    for line_end in ["\r\n", "\r", "\\r\\n", "\\n"] {
        text = Zeroizing::new(text.replace(line_end, "\n"));
    }
    text
}

/// Splits a text into its PEM blocks, and skips all other text.
pub(crate) fn blocks(mut text: &str) -> Result<Vec<Block<'_>>> {
    let mut found = Vec::new();
    let mut line = 1;
    while let Some((before, rest)) = text.split_once(BEGIN) {
        line += before.matches('\n').count();
        text = rest;

        // A marker counts only after indentation or quotes. Any other text may be a comment sign,
        // and a certificate that was commented out must not be trusted.
        let indentation = before.rsplit('\n').next().unwrap_or_default();
        if !indentation.chars().all(|c| c.is_whitespace() || matches!(c, '"' | '\'')) {
            continue;
        }

        let is_label = |label: &str| label.len() <= LABEL_BYTES_MAX && !label.contains('\n');
        let Some((label, rest)) = rest.split_once(DASHES).filter(|(label, _)| is_label(label))
        else {
            return Err(Block { label: "BEGIN", line, body: "" }.damaged("has a damaged marker"));
        };
        let end = rest.split_once(&format!("-----END {label}{DASHES}"));
        let Some((body, rest)) = end.filter(|(body, _)| !body.contains(BEGIN)) else {
            return Err(Block { label, line, body: "" }.damaged("has no END line"));
        };

        found.push(Block { label, line, body });
        line += body.matches('\n').count();
        text = rest;
    }
    Ok(found)
}

/// Returns the second half of an error message: what the input has instead of the expected block,
/// and the remedy.
pub(crate) fn describe(blocks: &[Block<'_>]) -> String {
    let Some(Block { label, .. }) = blocks.first() else {
        return "and no line that starts with -----BEGIN; name a file in PEM format".to_owned();
    };
    let remedy = match *label {
        "PKCS7" => "to convert it, run: openssl pkcs7 -print_certs -in FILE",
        "TRUSTED CERTIFICATE" => "to convert it, run: openssl x509 -in FILE",
        "OPENSSH PRIVATE KEY" => "to convert it, run: ssh-keygen -p -m PKCS8 -f FILE",
        label if label.ends_with("REQUEST") => "use the certificate that was issued for it",
        _ => "name a file that has one",
    };
    format!("but the PEM block {label}; {remedy}")
}
