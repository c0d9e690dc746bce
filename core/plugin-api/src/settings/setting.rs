//! The declaration of one setting.

use std::{borrow::Cow, mem};

use serde::{Deserialize, Serialize};

use super::SettingType;

/// The declaration of a provider's setting, for its parser, the setup wizard and the manual.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Setting {
    /// Key in the provider's stanza.
    pub name: Cow<'static, str>,
    /// Help text. If the wizard asks for the setting, this is one short sentence without Markdown.
    #[serde(default)]
    pub help: Cow<'static, str>,
    /// Value that the provider uses if the setting is missing, if that is a constant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default: Option<Cow<'static, str>>,
    /// Whether the provider needs the setting, or its environment variable.
    #[serde(default, rename = "required")]
    pub is_required: bool,
    /// Whether the wizard asks for the setting even if it is optional.
    #[serde(default, rename = "asked")]
    pub is_asked: bool,
    /// Whether the value may be a secret.
    #[serde(default, rename = "secret")]
    pub is_secret: bool,
    /// Whether the setting belongs to the login, and selects neither the service nor its data.
    #[serde(default, rename = "credential")]
    pub is_credential: bool,
    /// Whether the server replaces `env://NAME` and `file://PATH` with their text.
    #[serde(default, rename = "resolve")]
    pub is_resolved: bool,
    /// Type that the server checks before it opens the provider.
    #[serde(default, rename = "type", skip_serializing_if = "Option::is_none")]
    pub value_type: Option<SettingType>,
}

/// Declares an optional setting that few operators need.
pub const fn optional(name: &'static str, help: &'static str) -> Setting {
    Setting {
        name: Cow::Borrowed(name),
        help: Cow::Borrowed(help),
        default: None,
        is_required: false,
        is_asked: false,
        is_secret: false,
        is_credential: false,
        is_resolved: false,
        value_type: None,
    }
}

/// Declares an optional setting that the setup wizard asks for.
pub const fn asked(name: &'static str, help: &'static str) -> Setting {
    let mut setting = optional(name, help);
    setting.is_asked = true;
    setting
}

/// Declares a mandatory setting.
pub const fn required(name: &'static str, help: &'static str) -> Setting {
    let mut setting = asked(name, help);
    setting.is_required = true;
    setting
}

impl Setting {
    /// Marks the value as a secret.
    #[must_use]
    pub const fn secret(mut self) -> Self {
        self.is_secret = true;
        self
    }

    /// Marks the setting as part of the login, such as a user name, a PIN or the path of a PIN file.
    #[must_use]
    pub const fn credential(mut self) -> Self {
        self.is_credential = true;
        self
    }

    /// Makes the server resolve the value like [`take_secret`](crate::Settings::take_secret), each
    /// time it opens the provider.
    #[must_use]
    pub const fn resolved(mut self) -> Self {
        self.is_resolved = true;
        self
    }

    /// Sets the type of the value.
    #[must_use]
    pub const fn of_type(mut self, value_type: SettingType) -> Self {
        self.value_type = Some(value_type);
        self
    }

    /// Sets the default value, as a stanza would contain it.
    #[must_use]
    pub const fn or(mut self, default: &'static str) -> Self {
        // A constant function cannot drop the previous value.
        mem::forget(self.default.replace(Cow::Borrowed(default)));
        self
    }
}
