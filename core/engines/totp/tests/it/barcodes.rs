//! Tests of the QR codes of generated keys.

use std::{
    io::{Read, Write},
    process::{Command, Stdio},
};

use base64::{Engine, prelude::BASE64_STANDARD};
use flate2::read::ZlibDecoder;
use qrcode::{Color, QrCode};
use serde_json::{Value, json};

use crate::{generate, mount};

/// Generates a key, and returns its URL and its image.
async fn export(fields: Value) -> (String, Vec<u8>) {
    let exported = generate(&mut mount(), fields).await;
    let image = BASE64_STANDARD.decode(exported["barcode"].as_str().unwrap()).unwrap();
    (exported["url"].as_str().unwrap().to_owned(), image)
}

#[tokio::test]
async fn the_image_shows_the_modules_of_the_url() {
    let (url, image) = export(json!({})).await;
    assert_eq!(image[12..24], *b"IHDR\0\0\0\xc8\0\0\0\xc8");
    let mut lines = Vec::new();
    ZlibDecoder::new(&image[41..]).read_to_end(&mut lines).unwrap();
    assert_eq!(lines.len(), 200 * 26);
    let is_dark = |x: usize, y: usize| lines[y * 26 + 1 + x / 8] & (0x80 >> (x % 8)) == 0;
    let (code, margin) =
        (QrCode::new(url).unwrap(), (0..200).find(|it| is_dark(*it, *it)).unwrap());
    let (width, scale) = (code.width(), (200 - 2 * margin) / code.width());
    assert!(margin >= 4 * scale && scale >= 3, "{margin} {scale}");
    for (index, color) in code.to_colors().into_iter().enumerate() {
        let [x, y] = [index % width, index / width].map(|module| margin + module * scale);
        assert_eq!(is_dark(x, y), color == Color::Dark, "{x} {y}");
    }
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_scanner_reads_the_url() {
    for size in [131, 200, 2048] {
        let (url, image) = export(json!({"qr_size": size})).await;
        let mut command = Command::new("zbarimg");
        command.args(["--nodbus", "--raw", "--quiet", "png:-"]);
        let mut scanner = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        scanner.stdin.take().unwrap().write_all(&image).unwrap();
        assert_eq!(
            String::from_utf8(scanner.wait_with_output().unwrap().stdout).unwrap(),
            url + "\n"
        );
    }
}
