//! Arithmetic in GF(2⁸) modulo x⁸+x⁴+x³+x+1, in constant time: no table and no branch on a value.

/// Returns the product of two elements of GF(2^8).
pub(super) fn multiply(a: u8, b: u8) -> u8 {
    let mut product = 0;
    let mut shifted = a;
    for bit in 0..8 {
        product ^= shifted & mask(b >> bit);
        // Multiplies by x. On an overflow, 0x1b (x⁴+x³+x+1) replaces the term x⁸.
        shifted = (shifted << 1) ^ (0x1b & mask(shifted >> 7));
    }
    product
}

/// Returns the multiplicative inverse in GF(2⁸), and zero for zero.
pub(super) fn invert(a: u8) -> u8 {
    // The inverse is a²⁵⁴, because a²⁵⁵ = 1. That is the product of a², a⁴, …, a¹²⁸.
    let mut power = a;
    let mut inverse = 1;
    for _ in 0..7 {
        power = multiply(power, power);
        inverse = multiply(inverse, power);
    }
    inverse
}

/// Returns the value at `x` of a polynomial. The constant term is the first coefficient.
pub(super) fn evaluate(polynomial: &[u8], x: u8) -> u8 {
    polynomial.iter().rev().fold(0, |sum, &coefficient| multiply(sum, x) ^ coefficient)
}

/// Returns 0xff if the lowest bit is set, else 0.
fn mask(bit: u8) -> u8 {
    (bit & 1).wrapping_neg()
}
