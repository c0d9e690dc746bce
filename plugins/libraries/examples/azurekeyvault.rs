//! The provider `azurekeyvault` as a native library.

use seal_azurekeyvault as _;
