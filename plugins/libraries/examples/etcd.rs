//! The provider `etcd` as a native library.

use storage_etcd as _;
