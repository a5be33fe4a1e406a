//! The API's data types for logins, second factors and single sign-on. ChirpStack's API does not
//! have them.

use clock::WallTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::schema::Time;

/// One login of a user.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct LoginItem {
    /// Its identifier.
    pub id: String,
    /// When it began.
    #[schemars(with = "Option<Time>")]
    pub began_at: Option<WallTime>,
    /// When it expires.
    #[schemars(with = "Option<Time>")]
    pub expires_at: Option<WallTime>,
    /// The IP address from which it began.
    pub address: String,
    /// `page`, `rest`, `grpc` or `socket`.
    pub channel: String,
    /// Whether this call was made with it.
    pub is_current: bool,
}

/// A secret for an authenticator app. It counts only when it is activated.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SecondFactorOffer {
    /// The secret, in base32.
    pub secret: String,
    /// The same as an `otpauth` URI.
    pub uri: String,
    /// That URI as a QR code, row by row. A dark module is a 1.
    pub qr_code: Vec<String>,
}

impl core::fmt::Debug for SecondFactorOffer {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("SecondFactorOffer")
    }
}

/// The request to activate a second factor.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SecondFactorActivation {
    /// The secret of the offer.
    pub secret: String,
    /// The code that the app shows now.
    pub code: String,
    /// The user's password.
    pub password: String,
}

impl core::fmt::Debug for SecondFactorActivation {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("SecondFactorActivation")
    }
}

/// Codes that each stand in once for the app. They are shown only in this response.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RecoveryCodes {
    /// Ten codes.
    pub recovery_codes: Vec<String>,
}

impl core::fmt::Debug for RecoveryCodes {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("RecoveryCodes")
    }
}

/// The request to change one's own password.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct PasswordChange {
    /// The password until now.
    pub old_password: String,
    /// The new one, 8 to 128 characters. The most common ones are refused.
    pub password: String,
}

impl core::fmt::Debug for PasswordChange {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("PasswordChange")
    }
}

/// The token of a link, with the password that its owner has chosen.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct LinkUse {
    /// The end of the link, behind its last slash.
    pub token: String,
    /// The password, where one is needed.
    pub password: String,
}

impl core::fmt::Debug for LinkUse {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("LinkUse")
    }
}

/// The ways to log in, as the login page needs them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct LoginOptions {
    /// The name of the identity provider; empty if there is none.
    pub provider_name: String,
    /// Where a browser begins a login at that provider.
    pub sign_on_url: String,
    /// Whether this node can mail links.
    pub can_mail: bool,
}

/// How people log in.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct LoginSettings {
    /// The address at which people open the web page, like `https://lora.example.org`. Single
    /// sign-on and links in mails need it.
    pub public_url: String,
    /// Who must have a second factor: `nobody`, `administrators` or `everybody`.
    pub second_factor: String,
    /// The OpenID provider; null for none.
    pub provider: Option<Provider>,
    /// The redirect URI to register at the provider. The server sets this field.
    pub redirect_uri: String,
}

/// An OpenID provider.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Provider {
    /// What the login page calls it.
    pub name: String,
    /// Its issuer, like `https://id.example.org/realms/farm`.
    pub issuer: String,
    /// The client id.
    pub client_id: String,
    /// The client secret. It is never shown. If a request omits it, it stays, unless the issuer
    /// changes. An empty one makes a public client.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_secret: Option<String>,
    /// The scopes beside `openid`; `email` and `profile` if it is empty.
    pub scopes: Vec<String>,
    /// The claims that list groups; `groups` and `roles` if it is empty. A dot leads into an
    /// object.
    pub group_claims: Vec<String>,
    /// The values that Google's claim `hd` may have.
    pub hosted_domains: Vec<String>,
    /// The authorities to trust, as PEM; empty for those of the system.
    pub ca_certificate: String,
    /// What the members of each group may do. Only somebody whom a rule fits becomes a user.
    pub rules: Vec<GroupRule>,
}

impl core::fmt::Debug for Provider {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("Provider")
    }
}

/// The rights of the members of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct GroupRule {
    /// A group, a verified e-mail address, or `*` for all users of the provider.
    pub group: String,
    /// ID or name of the tenant. Without one, `isAdmin` makes a global administrator.
    pub tenant_id: String,
    /// The rights.
    #[serde(flatten)]
    pub roles: super::Roles,
}

/// The way to an identity provider.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SignOnStart {
    /// The authorization request.
    pub location: String,
    /// What the browser must bring back, in a cookie.
    pub flow: String,
}

impl core::fmt::Debug for SignOnStart {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("SignOnStart")
    }
}

/// The end of a login at an identity provider.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SignOnEnd {
    /// The login of the browser, unless a terminal has asked.
    pub login: Option<super::LoginToken>,
    /// The code for that terminal.
    pub code: String,
    /// Where the browser goes on.
    pub location: String,
}

impl core::fmt::Debug for SignOnEnd {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("SignOnEnd")
    }
}

/// The request for the login that a terminal has begun in a browser.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SignOnCode {
    /// The code that the browser has shown.
    pub code: String,
    /// The text whose SHA-256 was the challenge.
    pub verifier: String,
}

impl core::fmt::Debug for SignOnCode {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("SignOnCode")
    }
}
