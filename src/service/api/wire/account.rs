//! The API's data types for users, API keys, MQTT accounts and logins.

use clock::WallTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::schema::{Time, needs};

/// A user who can log in.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = needs("email"))]
pub struct User {
    /// UUID of the user, assigned by the server.
    pub id: String,
    /// Whether the user is a global administrator, who can do everything.
    pub is_admin: bool,
    /// Whether the user can log in.
    pub is_active: bool,
    /// Login name, usually an e-mail address. Login names are unique.
    pub email: String,
    /// Free-form note about the user.
    pub note: String,
}

/// A user, with creation and modification timestamps.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct UserDetails {
    /// The user's details.
    pub user: User,
    /// When the user was created.
    #[schemars(with = "Option<Time>")]
    pub created_at: Option<WallTime>,
    /// Time of the last change to the user account.
    #[schemars(with = "Option<Time>")]
    pub updated_at: Option<WallTime>,
    /// Whether the user has a second factor. ChirpStack's API does not have this field.
    pub has_second_factor: bool,
    /// Whether the user logs in by single sign-on. ChirpStack's API does not have this field.
    pub is_from_provider: bool,
}

/// A summary of one user, as returned when listing users.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct UserListItem {
    /// UUID of the user, assigned by the server.
    pub id: String,
    /// When the user was created.
    #[schemars(with = "Option<Time>")]
    pub created_at: Option<WallTime>,
    /// Time of the last change to the user account.
    #[schemars(with = "Option<Time>")]
    pub updated_at: Option<WallTime>,
    /// Login name, usually an e-mail address. Login names are unique.
    pub email: String,
    /// Whether the user is a global administrator, who can do everything.
    pub is_admin: bool,
    /// Whether the user can log in.
    pub is_active: bool,
    /// Whether the user has a second factor. ChirpStack's API does not have this field.
    pub has_second_factor: bool,
    /// Whether the user logs in by single sign-on. ChirpStack's API does not have this field.
    pub is_from_provider: bool,
}

/// A new user's rights in one tenant.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct UserTenant {
    /// ID or name of the tenant.
    pub tenant_id: String,
    /// Whether the user can change everything in the tenant.
    pub is_admin: bool,
    /// Whether the user can change devices, applications and device profiles.
    pub is_device_admin: bool,
    /// Whether the user can create, edit and delete gateways.
    pub is_gateway_admin: bool,
    /// What it is limited to.
    #[serde(flatten)]
    pub grants: super::Grants,
}

/// A new user, including the user's password and tenant permissions.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = needs("user"))]
pub struct NewUser {
    /// The new user's details.
    pub user: User,
    /// Password of 8 to 128 characters. If the password is empty, the server generates a password
    /// and shows it only once. Password generation is a Tern extension to ChirpStack's API.
    pub password: String,
    /// The user's permissions in each tenant.
    pub tenants: Vec<UserTenant>,
}

impl core::fmt::Debug for NewUser {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "NewUser({})", self.user.email)
    }
}

/// The response to a request that creates a user.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct UserCreated {
    /// UUID of the user, assigned by the server.
    pub id: String,
    /// The password, if the server has generated it. The password is shown only in this response.
    /// ChirpStack's API does not have this field.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub password: String,
}

impl core::fmt::Debug for UserCreated {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "UserCreated({})", self.id)
    }
}

/// A password that the server has generated. The password is shown only in this response.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct NewPassword {
    /// Login name of the user.
    pub email: String,
    /// Password of the user.
    pub password: String,
}

impl core::fmt::Debug for NewPassword {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "NewPassword({})", self.email)
    }
}

/// An API key, which is a token that programs use to authenticate to the API.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = needs("name"))]
pub struct ApiKey {
    /// UUID of the API key, assigned by the server.
    pub id: String,
    /// Human-readable name of the API key.
    pub name: String,
    /// Whether the API key has the rights of a global administrator.
    pub is_admin: bool,
    /// The tenant that the API key administers. This field is ignored if `isAdmin` is set, because
    /// such a key has access to all tenants.
    pub tenant_id: String,
    /// Whether the API key is read-only.
    pub is_read_only: bool,
    /// What it is limited to.
    #[serde(flatten)]
    pub grants: super::Grants,
    /// When it expires; null for never. ChirpStack's API has none of the fields from here on.
    #[schemars(with = "Option<Time>")]
    pub expires_at: Option<WallTime>,
    /// Who has made it; empty if that is not known. The server sets this field and the next two.
    pub created_by: String,
    /// When it was made.
    #[schemars(with = "Option<Time>")]
    pub created_at: Option<WallTime>,
    /// When it was last used, to within five minutes.
    #[schemars(with = "Option<Time>")]
    pub last_used_at: Option<WallTime>,
}

/// A new API key. This response is the only place where the secret token is ever shown.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ApiKeyCreated {
    /// UUID of the API key, assigned by the server.
    pub id: String,
    /// The token to send in the `Authorization: Bearer` HTTP header.
    pub token: String,
}

impl core::fmt::Debug for ApiKeyCreated {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "ApiKeyCreated({})", self.id)
    }
}

/// The response to a successful login.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct LoginToken {
    /// The login token to send in the `Authorization: Bearer` HTTP header. The token is not a JWT,
    /// although ChirpStack's API calls the field `jwt`.
    pub jwt: String,
    /// When the login token expires. ChirpStack's API does not have this field.
    #[schemars(with = "Option<Time>")]
    pub expires_at: Option<WallTime>,
}

impl core::fmt::Debug for LoginToken {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "LoginToken(until {:?})", self.expires_at)
    }
}

/// The caller's user account and permissions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Profile {
    /// The user who made the request. Requests made with an API key or over the local socket have
    /// no user account. For these requests, the server returns a placeholder user with the caller's
    /// permissions.
    pub user: User,
    /// The user's permissions in each tenant.
    pub tenants: Vec<ProfileTenant>,
    /// The applications to which the caller is limited in some of them.
    pub applications: Vec<super::ApplicationGrant>,
    /// The device profiles that it may change there.
    pub device_profiles: Vec<super::ProfileGrant>,
    /// Whether the user has a second factor. ChirpStack's API does not have this field.
    pub has_second_factor: bool,
    /// Whether the user logs in by single sign-on. ChirpStack's API does not have this field.
    pub is_from_provider: bool,
    /// How many of its recovery codes are unused. ChirpStack's API does not have this field.
    pub recovery_codes_left: u32,
    /// Whether the user must activate a second factor before anything else. ChirpStack's API does
    /// not have this field.
    pub needs_second_factor: bool,
}

/// The caller's rights in one tenant.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ProfileTenant {
    /// When the user was added to the tenant.
    #[schemars(with = "Option<Time>")]
    pub created_at: Option<WallTime>,
    /// The time of the most recent change to the user's permissions.
    #[schemars(with = "Option<Time>")]
    pub updated_at: Option<WallTime>,
    /// Identifier of the tenant.
    pub tenant_id: String,
    /// Whether the user can change everything in the tenant.
    pub is_admin: bool,
    /// Whether the user can change devices, applications and device profiles.
    pub is_device_admin: bool,
    /// Whether the user can create, edit and delete gateways.
    pub is_gateway_admin: bool,
    /// Whether the caller sees only some applications. ChirpStack's API does not have this field.
    pub is_limited: bool,
}

/// An account on the MQTT broker. Exactly one of `applicationId`, `tenantId` and `all` must be set,
/// unless the account has topic access rules. MQTT accounts are not part of ChirpStack's API.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MqttUser {
    /// User name of the account. User names are unique.
    pub name: String,
    /// If set, the account can use only the topics of this application.
    pub application_id: String,
    /// If set, the account can use only the topics of this tenant's applications.
    pub tenant_id: String,
    /// Whether the account can see all topics.
    pub all: bool,
    /// Whether the account can also publish messages.
    pub can_publish: bool,
    /// Whether events have only the fields that ChirpStack's have, for parsers that refuse others.
    /// If a request omits this field, the account keeps its value.
    pub is_strict: Option<bool>,
    /// Topic access rules, such as `allow publish plant/%u/#`. Topic access rules take precedence
    /// over the fields `applicationId`, `tenantId`, `all` and `canPublish`. The first matching rule
    /// wins. If a request omits this field, the account keeps its current rules.
    pub rules: Option<Vec<String>>,
    /// New password of 8 to 128 characters. If the password is empty, a new account receives a
    /// generated password, and an existing account keeps its current password. The server never
    /// returns the password in this field.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[schemars(skip_serializing)]
    pub password: String,
    /// A password hash imported from another broker, as an alternative to `password`. The supported
    /// formats are Mosquitto (`$6$..`, `$7$..`), bcrypt and Argon2. Only global administrators can
    /// import a password hash.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[schemars(skip_serializing)]
    pub password_hash: String,
    /// When the account was created. The server sets this field.
    #[schemars(with = "Option<Time>")]
    pub created_at: Option<WallTime>,
    /// When the account was last changed. The server sets this field.
    #[schemars(with = "Option<Time>")]
    pub updated_at: Option<WallTime>,
}

impl core::fmt::Debug for MqttUser {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "MqttUser({})", self.name)
    }
}

/// A newly created MQTT account, with the details that a client needs to connect. MQTT accounts are
/// not part of ChirpStack's API.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MqttUserCreated {
    /// User name of the account.
    pub name: String,
    /// The password, if the server has generated it. The password is shown only in this response.
    pub password: String,
    /// A topic filter that matches every event visible to the account.
    pub topic: String,
    /// Port of the MQTT broker.
    pub port: u16,
}

impl core::fmt::Debug for MqttUserCreated {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "MqttUserCreated({})", self.name)
    }
}
