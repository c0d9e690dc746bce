//! QR codes as PNG images.
//!
//! A *module* is one black or white square of a QR code.

use std::io::Write;

use flate2::{Compression, write::ZlibEncoder};
use qrcode::{Color, QrCode};
use sdk::{Error, Result};

/// Width of the white margin that scanners need, in modules.
const MARGIN: usize = 4;
const PNG_SIGNATURE: &[u8] = b"\x89PNG\r\n\x1a\n";
/// The end of the PNG header: one bit for each pixel, gray, deflate, no filters, no interlacing.
const PNG_FORMAT: &[u8] = &[1, 0, 0, 0, 0];

/// Returns a square image of `size` pixels with the QR code of a text.
pub(crate) fn png(text: &str, size: u16) -> Result<Vec<u8>> {
    let code = QrCode::new(text).map_err(|_| {
        Error::invalid("the URL is too long for a QR code; shorten it, or set qr_size to 0")
    })?;
    let width = code.width();
    if usize::from(size) < width {
        return Err(Error::invalid(format!("qr_size must be at least {width} for this key")));
    }

    let mut pixels = ZlibEncoder::new(Vec::new(), Compression::default());
    pixels.write_all(&scanlines(&code, size.into())).map_err(Error::internal)?;

    let side = u32::from(size).to_be_bytes();
    let mut image = PNG_SIGNATURE.to_vec();
    add_chunk(&mut image, b"IHDR", &[side.as_slice(), &side, PNG_FORMAT].concat())?;
    add_chunk(&mut image, b"IDAT", &pixels.finish().map_err(Error::internal)?)?;
    add_chunk(&mut image, b"IEND", &[])?;
    Ok(image)
}

/// Returns the rows of the image. Each begins with the filter type 0, and a set bit is white.
fn scanlines(code: &QrCode, size: usize) -> Vec<u8> {
    let width = code.width();
    let modules = code.to_colors();
    // Each module has `scale` pixels a side. The pixels that are left over become the margin.
    let scale = (size / (width + 2 * MARGIN)).max(1);
    let margin = (size - width * scale) / 2;

    let module = |pixel: usize| Some(pixel.checked_sub(margin)? / scale).filter(|it| *it < width);
    let is_white = |x: usize, y: usize| {
        let color = module(x).zip(module(y)).and_then(|(x, y)| modules.get(y * width + x));
        color != Some(&Color::Dark)
    };

    let mut lines = Vec::new();
    for y in 0..size {
        lines.push(0);
        for left in (0..size).step_by(8) {
            let byte = (left..left + 8).fold(0, |bits, x| (bits << 1) | u8::from(is_white(x, y)));
            lines.push(byte);
        }
    }
    lines
}

/// Appends a PNG chunk: its length, its type, its data, and a checksum.
fn add_chunk(image: &mut Vec<u8>, kind: &[u8], data: &[u8]) -> Result<()> {
    let content = [kind, data].concat();
    image.extend(u32::try_from(data.len()).map_err(Error::internal)?.to_be_bytes());
    image.extend(&content);
    image.extend(crc32fast::hash(&content).to_be_bytes());
    Ok(())
}
