//! The memory allocator of every program that links this crate.
//!
//! It is not in `main.rs`, so that a binary with providers of its own cannot leave it out. A second
//! global allocator is a compile error.

use mimalloc::MiMalloc;
use zeroizing_alloc::ZeroAlloc;

/// Wipes memory when it is freed, because libraries copy keys and tokens into buffers that they do
/// not wipe. Requests make many small allocations, for which the allocator of the C library took a
/// fifth of the time of a write; mimalloc is faster.
#[global_allocator]
static ALLOCATOR: ZeroAlloc<MiMalloc> = ZeroAlloc(MiMalloc);
