//! The provider `awskms` as a native library.

use seal_awskms as _;
