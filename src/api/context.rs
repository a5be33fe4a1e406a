//! Handles one API request: checks the caller's permissions, and looks up the objects that the
//! request refers to.

use clock::WallTime;
use lorawan::{DevEui, GatewayEui, ParseIdError};
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::Rng;
use secrets::Secret;
use store::model::{Application, Device, DeviceProfile, Gateway, PasswordHash, Tenant, User};
use store::{Command, Id};

use super::auth::{Principal, Rights};
use super::error::ApiError;
use super::feed::{EventReader, Watcher};
use super::list_query::ListRequest;
use super::machine::{ApiSettings, ApiView};
use super::operation::{Operation, Outcome};
use super::wire::{Empty, Tags, WatchLine};
use crate::effect::{ClusterRequest, Query};

/// Maximum number of items on one page of a list.
pub(super) const PAGE_MAX: u32 = 1_000;
/// Maximum length of an object's name, such as a tenant name or device name, in characters.
const NAME_MAX: usize = 200;

/// Maximum length of an object's description, in bytes.
const DESCRIPTION_BYTES_MAX: usize = 4_096;
/// Maximum number of tags per object, and maximum number of variables per device.
const TAGS_MAX: usize = 64;
/// Maximum combined size of an object's tag names and values, in bytes.
const TAGS_BYTES_MAX: usize = 8_192;

/// A callback that takes a password hash and builds the commands to propose to the cluster.
pub(super) type WithHash = Box<dyn FnOnce(PasswordHash) -> Vec<Command> + Send>;

/// A login whose password is being checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct LoginCheck {
    pub(super) user: Id,
    pub(super) generation: u32,
}

/// The action needed to complete an API request.
pub(super) enum Action {
    /// Send this response to the caller immediately.
    Respond(Outcome),
    /// Let the I/O layer compute the response to a list query, outside the node's main loop.
    List(Box<ListRequest>),
    /// Propose the commands to the cluster one at a time, then respond with `outcome`.
    Propose { commands: Vec<Command>, outcome: Outcome },
    /// Hash a password, then propose the Raft commands that depend on the hash. The `then` callback
    /// builds the commands from the hash.
    Hash { password: Secret, then: WithHash, outcome: Outcome },
    /// Verify the password of a login attempt.
    CheckPassword { password: Secret, phc: String, check: LoginCheck },
    /// Complete a login whose password has been verified.
    AcceptLogin(LoginCheck),
    /// Reject a login, but take as long as a real password check, so that the response time reveals
    /// nothing. This variant is used if the user is unknown or inactive. This variant also rejects
    /// a wrong password for an account with a server-generated password. Server-generated passwords
    /// are checked much faster than others. Without the delay, the unusually fast response would
    /// reveal that the account exists.
    NoSuchUser { password: Secret },
    /// Log out. The fields are the login token's hash and expiry time.
    Logout([u8; 32], WallTime),
    /// Respond with records from the event log.
    Read { reader: EventReader, wait: bool },
    /// Respond with recent entries from the activity feed that `tern watch` displays.
    Watch { watcher: Watcher, wait: bool },
    /// Send the cluster's membership events to the caller.
    WatchMembers { after: Option<u64>, wait: bool },
    /// Stop serving gateways, at an operator's request.
    Drain,
    /// Put a drained node back into service.
    EndDrain,
    /// Pass a cluster operation to the I/O layer. The I/O layer carries out the operation and
    /// responds to the caller.
    Host(ClusterRequest),
    /// Pass the request to the MQTT broker, which responds to the caller. An example is a request
    /// to list the MQTT clients.
    Broker(Query),
    /// Add an entry to the live view, the activity feed that `tern watch` displays.
    Report(WatchLine),
}

impl Action {
    /// Proposes one command to the cluster, then responds with an empty JSON object.
    pub(super) fn one(command: Command) -> Result<Self, ApiError> {
        Self::done(vec![command], Outcome::Empty(Empty {}))
    }

    /// Proposes commands to the cluster. If they all succeed, the API client receives `outcome` as
    /// the response.
    #[expect(clippy::unnecessary_wraps, reason = "ends every operation, which may fail")]
    pub(super) fn done(commands: Vec<Command>, outcome: Outcome) -> Result<Self, ApiError> {
        Ok(Self::Propose { commands, outcome })
    }
}

/// The context needed to handle one API request.
pub(super) struct RequestContext<'a> {
    pub(super) view: &'a ApiView<'a>,
    pub(super) caller: &'a Principal,
    pub(super) rng: &'a mut ChaCha20Rng,
    pub(super) settings: &'a ApiSettings,
}

impl<'a> RequestContext<'a> {
    /// Handles an API request from an authenticated caller.
    #[expect(clippy::wildcard_enum_match_arm, reason = "what is left is answered elsewhere")]
    pub(super) fn handle(&mut self, operation: Operation) -> Result<Action, ApiError> {
        use Operation as O;
        match operation {
            O::CreateTenant(tenant) => self.create_tenant(tenant),
            O::GetTenant(id) => self.get_tenant(&id),
            O::UpdateTenant(tenant) => self.update_tenant(tenant),
            O::DeleteTenant(id) => self.delete_tenant(&id),
            O::ListTenants(query) => self.list_tenants(&query),
            O::AddTenantUser(row) => self.set_tenant_user(&row, false),
            O::GetTenantUser { tenant, user } => self.get_tenant_user(&tenant, &user),
            O::UpdateTenantUser(row) => self.set_tenant_user(&row, true),
            O::DeleteTenantUser { tenant, user } => self.delete_tenant_user(&tenant, &user),
            O::ListTenantUsers(query) => self.list_tenant_users(&query),
            O::CreateUser(user) => self.create_user(user),
            O::GetUser(id) => self.get_user(&id),
            O::UpdateUser(user) => self.update_user(&user),
            O::DeleteUser(id) => self.delete_user(&id),
            O::ListUsers(query) => self.list_users(&query),
            O::SetPassword { user, password } => self.set_password(&user, password),
            O::CreateApiKey(key) => self.create_api_key(&key),
            O::DeleteApiKey(id) => self.delete_api_key(&id),
            O::ListApiKeys(query) => self.list_api_keys(&query),
            O::Logout => self.logout(),
            O::GetProfile => self.get_profile(),
            O::CreateApplication(one) => self.create_application(one),
            O::GetApplication(id) => self.get_application(&id),
            O::UpdateApplication(one) => self.update_application(one),
            O::DeleteApplication(id) => self.delete_application(&id),
            O::ListApplications(query) => self.list_applications(&query),
            O::CreateDeviceProfile(profile) => self.create_device_profile(*profile),
            O::GetDeviceProfile(id) => self.get_device_profile(&id),
            O::UpdateDeviceProfile(profile) => self.update_device_profile(*profile),
            O::DeleteDeviceProfile(id) => self.delete_device_profile(&id),
            O::ListDeviceProfiles(query) => self.list_device_profiles(&query),
            O::CreateGateway(gateway) => self.create_gateway(gateway),
            O::GetGateway(id) => self.get_gateway(&id),
            O::UpdateGateway(gateway) => self.update_gateway(gateway),
            O::DeleteGateway(id) => self.delete_gateway(&id),
            O::ListGateways(query) => self.list_gateways(&query),
            O::ListUnknownGateways => self.list_unknown_gateways(),
            O::ReadEvents(filter) => self.read_events(&filter),
            O::Watch(filter) => self.watch(&filter),
            O::WatchMembers(filter) => self.watch_members(&filter),
            O::GetNode => self.get_node(),
            O::Drain => self.drain(),
            O::EndDrain => self.end_drain(),
            O::GetCluster => self.get_cluster(ClusterRequest::Describe),
            O::GetDiscovery => self.get_cluster(ClusterRequest::DescribeDiscovery),
            O::EnableDiscovery => self.change_cluster(ClusterRequest::EnableDiscovery),
            O::GetUpgrade => self.get_cluster(ClusterRequest::Upgrade { finish: false }),
            O::FinishUpgrade => self.change_cluster(ClusterRequest::Upgrade { finish: true }),
            O::RotateCookie(rotation) => {
                self.change_cluster(ClusterRequest::RotateCookie(rotation))
            }
            O::GetPartitions => self.get_partitions(),
            O::GetClusterSettings => self.get_cluster_settings(),
            O::SetClusterSettings(settings) => self.set_cluster_settings(*settings),
            O::JoinCluster { target, discard_local, attach } => {
                self.change_cluster(ClusterRequest::Join { target, discard_local, attach })
            }
            O::LeaveCluster => self.change_cluster(ClusterRequest::Leave),
            O::StandAlone => self.change_cluster(ClusterRequest::StandAlone),
            O::RemoveMember { member } => self.change_cluster(ClusterRequest::Remove { member }),
            O::BackUp { passphrase, .. } => self.may_back_up(&passphrase),
            O::RecoverCluster { end_sessions } => {
                self.change_cluster(ClusterRequest::Recover { end_sessions })
            }
            O::NoteRefusals { reason, count } => self.note_refusals(&reason, count),
            O::GetHealth | O::GetMetrics | O::Login { .. } | O::Locally(_) => {
                unreachable!("answered before the caller is identified")
            }
            other => self.handle_broker(other),
        }
    }

    /// Returns the caller's permissions in a tenant.
    pub(super) fn rights(&self, tenant: Id) -> Rights {
        self.caller.rights(self.view.state, tenant)
    }

    /// Returns an error if the caller is not a global administrator or uses a read-only key.
    pub(super) fn need_admin(&self) -> Result<(), ApiError> {
        if self.caller.is_writing_admin() {
            return Ok(());
        }
        Err(denied("a global administrator"))
    }

    /// Generates random bytes.
    pub(super) fn random_bytes<const N: usize>(&mut self) -> [u8; N] {
        let mut bytes = [0; N];
        self.rng.fill_bytes(&mut bytes);
        bytes
    }

    /// Generates a random identifier.
    pub(super) fn new_id(&mut self) -> Id {
        Id::from_random(self.random_bytes())
    }

    /// Finds a tenant by its id or name, if the caller can see it. If `text` is empty and the
    /// caller can see only one tenant, returns that tenant.
    pub(super) fn tenant(&self, text: &str) -> Result<&'a Tenant, ApiError> {
        let state = self.view.state;
        let visible = |tenant: &&Tenant| self.rights(tenant.id).read;
        if text.is_empty() {
            let mut all = state.tenants().filter(visible);
            return match (all.next(), all.next()) {
                (Some(only), None) => Ok(only),
                (None, _) => Err(ApiError::invalid("tenantId", "you may see no tenant")),
                (Some(_), Some(_)) => {
                    let names: Vec<_> = state.tenants().filter(visible).take(10).collect();
                    let names: Vec<_> = names.iter().map(|one| one.name.as_str()).collect();
                    let why = format!("say which tenant, by id or name: {}", names.join(", "));
                    Err(ApiError::invalid("tenantId", why))
                }
            };
        }
        let by_id = text.parse().ok().and_then(|id| state.tenant(id));
        let found = by_id.or_else(|| state.tenant_named(text));
        found.filter(visible).ok_or_else(|| missing("tenant", text))
    }

    /// Finds a user by id or login name.
    pub(super) fn user(&self, text: &str) -> Result<&'a User, ApiError> {
        let state = self.view.state;
        let by_id = text.parse().ok().and_then(|id| state.user(id));
        by_id.or_else(|| state.user_named(text)).ok_or_else(|| missing("user", text))
    }

    /// Finds an application by its id or name, if the caller can see it. The name must be unique
    /// among the applications that the caller can see.
    pub(super) fn application(&self, text: &str) -> Result<&'a Application, ApiError> {
        let state = self.view.state;
        let visible = |one: &&Application| self.rights(one.tenant_id).read;
        if let Some(one) = text.parse().ok().and_then(|id| state.application(id)) {
            return Some(one).filter(visible).ok_or_else(|| missing("application", text));
        }
        let named = state.tenants().filter_map(|tenant| state.application_named(tenant.id, text));
        only("application", text, named.filter(visible))
    }

    /// Finds a device profile by its id or name, if the caller can see it. If several profiles have
    /// the name, the profile that belongs to `tenant` is preferred. Otherwise the search covers
    /// every profile that the caller can see, and exactly one profile must have the name.
    pub(super) fn profile(
        &self,
        text: &str,
        tenant: Option<Id>,
    ) -> Result<&'a DeviceProfile, ApiError> {
        let state = self.view.state;
        let visible =
            |one: &&DeviceProfile| one.tenant_id.is_none_or(|tenant| self.rights(tenant).read);
        if let Some(one) = text.parse().ok().and_then(|id| state.device_profile(id)) {
            return Some(one).filter(visible).ok_or_else(|| missing("device profile", text));
        }
        if let Some(one) = tenant.and_then(|tenant| state.device_profile_named(tenant, text)) {
            return Some(one).filter(visible).ok_or_else(|| missing("device profile", text));
        }
        let own = state.tenants().flat_map(|tenant| state.profiles_of(tenant.id));
        let named = own.chain(state.global_profiles()).filter(|one| one.name == text);
        only("device profile", text, named.filter(visible))
    }

    /// Finds a device by its DevEUI or name, if the caller can see it. The name must be unique
    /// among the devices that the caller can see.
    pub(super) fn device(&self, text: &str) -> Result<(&'a Device, Rights), ApiError> {
        let state = self.view.state;
        let rights = |one: &Device| {
            state.tenant_of(one.application_id).map_or(Rights::default(), |id| self.rights(id))
        };
        // The name of a device can look like an EUI, for example `2026.12.18_00000001`.
        let by_eui = text.parse::<DevEui>().ok().and_then(|dev_eui| state.device(dev_eui));
        if let Some(one) = by_eui.filter(|one| rights(one).read) {
            return Ok((one, rights(one)));
        }
        let named = state.devices_named(text).filter(|one| rights(one).read);
        only("device", text, named).map(|one| (one, rights(one)))
    }

    /// Finds a device by its DevEUI or name, and checks that the caller has permission to modify
    /// it.
    pub(super) fn device_to_change(&self, text: &str) -> Result<&'a Device, ApiError> {
        let (device, rights) = self.device(text)?;
        if rights.devices { Ok(device) } else { Err(denied("a device administrator")) }
    }

    /// Finds a gateway by its id or name, if the caller can see it. The name must be unique among
    /// the gateways that the caller can see.
    pub(super) fn gateway(&self, text: &str) -> Result<&'a Gateway, ApiError> {
        let state = self.view.state;
        let visible = |one: &&Gateway| self.rights(one.tenant_id).read;
        let by_id = text.parse::<GatewayEui>().ok().and_then(|id| state.gateway(id));
        if let Some(one) = by_id.filter(visible) {
            return Ok(one);
        }
        only("gateway", text, state.gateways().filter(|one| one.name == text).filter(visible))
    }
}

/// Returns the only object in `found`. The iterator `found` contains every object whose name is
/// equal to `text`.
///
/// * Errors: no object has this name, or several objects have it.
fn only<'a, T>(
    kind: &str,
    text: &str,
    mut found: impl Iterator<Item = &'a T>,
) -> Result<&'a T, ApiError> {
    let one = found.next().ok_or_else(|| missing(kind, text))?;
    if found.next().is_some() {
        let why = format!("more than one {kind} is called `{text}`: give its id");
        return Err(ApiError::invalid("id", why));
    }
    Ok(one)
}

/// The error for an object that does not exist or that the caller is not allowed to see.
pub(super) fn missing(kind: &str, text: &str) -> ApiError {
    let text: String = text.chars().take(64).collect();
    if text.is_empty() {
        return ApiError::invalid("id", format!("say which {kind}, by id or name"));
    }
    ApiError::NotFound(format!("there is no {kind} `{text}`"))
}

/// The error for a caller that lacks the role `role`.
pub(super) fn denied(role: &str) -> ApiError {
    ApiError::PermissionDenied(format!("this needs {role} (and no read-only key)"))
}

/// Parses an EUI. An empty string is an error.
pub(super) fn parse_eui<T>(field: &str, text: &str) -> Result<T, ApiError>
where
    T: core::str::FromStr<Err = ParseIdError>,
{
    if text.is_empty() {
        return Err(ApiError::invalid(field, "16 hexadecimal digits are needed"));
    }
    text.parse().map_err(|error: ParseIdError| ApiError::invalid(field, error.to_string()))
}

/// Trims a name, and checks that it has 1 to 200 characters and no control characters.
pub(super) fn checked_name(field: &str, name: &str) -> Result<String, ApiError> {
    let name = name.trim();
    let length = name.chars().count();
    if name.chars().any(char::is_control) {
        return Err(ApiError::invalid(field, "a name has no line break, tab or control character"));
    }
    if length == 0 || length > NAME_MAX {
        let why = format!("a name of 1 to {NAME_MAX} characters is needed");
        return Err(ApiError::invalid(field, why));
    }
    Ok(name.to_owned())
}

/// Checks that an object's description and tags are within their size limits. These lengths are
/// limited because the values are stored in the Raft log, and a device's tags are copied into each
/// of its events.
pub(super) fn check_text(description: &str, tags: &[(&str, &Tags)]) -> Result<(), ApiError> {
    if description.len() > DESCRIPTION_BYTES_MAX {
        let why = format!("at most {DESCRIPTION_BYTES_MAX} bytes");
        return Err(ApiError::invalid("description", why));
    }
    for (field, tags) in tags {
        let bytes: usize = tags.iter().map(|(name, value)| name.len() + value.len()).sum();
        if tags.len() > TAGS_MAX || bytes > TAGS_BYTES_MAX {
            let why = format!("at most {TAGS_MAX} of them, {TAGS_BYTES_MAX} bytes in all");
            return Err(ApiError::invalid(field, why));
        }
    }
    Ok(())
}

/// Paginates a list. Returns the length of the whole list, together with the requested page.
pub(super) fn page<T>(limit: u32, offset: u32, all: impl Iterator<Item = T>) -> (u32, Vec<T>) {
    let (offset, limit) = (u64::from(offset), u64::from(limit.min(PAGE_MAX)));
    let mut seen = 0u64;
    let mut items = Vec::new();
    for item in all {
        if seen >= offset && seen - offset < limit {
            items.push(item);
        }
        seen += 1;
    }
    (u32::try_from(seen).unwrap_or(u32::MAX), items)
}

/// Returns whether any of the strings in `texts` contains `search`. The comparison is
/// case-insensitive.
pub(super) fn contains(search: &str, texts: &[&str]) -> bool {
    let search = search.trim().to_lowercase();
    search.is_empty() || texts.iter().any(|text| text.to_lowercase().contains(&search))
}

/// Encodes a random secret as 43 base64url characters, and prepends `prefix`.
pub(super) fn text_of_secret(prefix: &str, secret: [u8; 32]) -> String {
    use base64::Engine as _;
    let text = base64::engine::general_purpose::URL_SAFE_NO_PAD.encode(secret);
    format!("{prefix}{text}")
}

/// Returns a random password that people can copy easily. The password has 24 letters and digits,
/// and more than 128 bits of entropy. The password avoids look-alike characters such as 0 and O.
pub(super) fn text_of_password(drawn: [u8; 24]) -> String {
    const LETTERS: &[u8; 55] = b"abcdefghijkmnopqrstuvwxyzABCDEFGHJKLMNPQRTUVWXYZ2346789";
    drawn.iter().map(|byte| char::from(LETTERS[usize::from(*byte) % LETTERS.len()])).collect()
}
