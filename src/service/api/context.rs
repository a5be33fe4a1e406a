//! The context of one call: who calls, what the call may see, and how it changes the cluster.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use backend::{Backend, Membership};
use clock::{Now, WallTime};
use integration::payload_codec::Step;
use lorawan::{DevEui, GatewayEui, ParseIdError};
use node::{GatewayPath, NetworkSettings, Snapshot};
use planted_bugs::Bug;
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};
use secrets::Vault;
use store::audit::Subject;
use store::levels::FINISH_FIRST;
use store::model::{Application, Device, DeviceProfile, Gateway, Tenant, User};
use store::{Command, Id, Reply, State, Update};
use user_text::Natural;

use crate::audit_trail::Trail;
use crate::auth::{Principal, Rights};
use crate::call::Credentials;
use crate::endpoint::{Access, Kind};
use crate::login_throttle::{ClientIp, source_of};
use crate::memory::Memory;
use crate::wire::{Created, Empty, ListQuery, Tags};
use crate::{ApiError, Process};

/// Maximum number of items on one page of a list of objects, which is made outside the node's loop.
pub(super) const LIST_MAX: u32 = 100_000;
/// Maximum number of items on one page of anything else.
pub(super) const PAGE_MAX: u32 = 1_000;
/// Maximum length of an object's name, such as a tenant name or device name, in characters.
const NAME_MAX: usize = 200;

/// Maximum length of an object's description, in bytes.
const DESCRIPTION_BYTES_MAX: usize = 4_096;
/// Maximum number of tags per object, and maximum number of variables per device.
const TAGS_MAX: usize = 64;
/// Maximum combined size of an object's tag names and values, in bytes.
const TAGS_BYTES_MAX: usize = 8_192;

/// What a handler works with: the caller, a snapshot of the node, and the way to the node.
///
/// The cluster can change while a handler runs, so `apply` checks again whatever must hold.
pub struct RequestContext {
    pub(super) now: Now,
    pub(super) state: State,
    pub(super) vault: Vault,
    pub(super) settings: Arc<NetworkSettings>,
    /// Filled only for [`Kind::ListWithPaths`].
    pub(super) gateway_paths: BTreeMap<GatewayEui, GatewayPath>,
    pub(super) local_deliveries: node::integrations::LocalDeliveries,
    pub(super) caller: Principal,
    pub(super) client_ip: ClientIp,
    pub(super) trail: Arc<Trail>,
    /// Whether the call is served without a quorum.
    pub(super) is_stale: bool,
    /// Whether what the call creates or renames may take a name that is in use.
    pub(super) allows_equal_name: bool,
    pub(super) backend: Arc<dyn Backend>,
    pub(super) memory: Arc<Memory>,
    pub(super) process: Option<Arc<dyn Process>>,
    kind: Kind,
    rng: Mutex<ChaCha20Rng>,
}

impl RequestContext {
    pub(super) fn new(
        backend: Arc<dyn Backend>,
        memory: Arc<Memory>,
        snapshot: Snapshot,
        trail: Arc<Trail>,
        credentials: &Credentials,
        kind: Kind,
    ) -> Self {
        Self {
            now: snapshot.now,
            state: snapshot.state,
            vault: snapshot.vault,
            settings: snapshot.settings,
            gateway_paths: BTreeMap::new(),
            local_deliveries: snapshot.local_deliveries,
            caller: Principal::default(),
            trail,
            is_stale: false,
            client_ip: source_of(credentials),
            allows_equal_name: false,
            backend,
            memory,
            process: None,
            kind,
            rng: Mutex::new(ChaCha20Rng::from_seed(snapshot.seed)),
        }
    }

    /// Gives up the snapshot before a long wait. It would keep all memory that the node replaces.
    pub(super) fn into_backend(self) -> Arc<dyn Backend> {
        self.backend
    }

    /// Returns the operations on the cluster and its members.
    pub(super) fn membership(&self) -> Result<&dyn Membership, ApiError> {
        self.backend.membership()
    }

    /// Returns the program around the node.
    pub(super) fn process(&self) -> Result<&dyn Process, ApiError> {
        let lacks = || ApiError::Unimplemented("only `tern serve` can do this".to_owned());
        self.process.as_deref().ok_or_else(lacks)
    }

    /// Has the cluster commit these commands in order. The first that fails ends the series.
    pub(super) async fn commit(
        &self,
        commands: impl Into<Vec<Command>>,
    ) -> Result<Empty, ApiError> {
        self.commit_with_reply(commands.into()).await.map(|_| Empty {})
    }

    /// Like [`Self::commit`], and returns the reply to the last command.
    pub(super) async fn commit_with_reply(
        &self,
        mut commands: Vec<Command>,
    ) -> Result<Reply, ApiError> {
        self.trail.set_recorded(commands.last().is_none_or(|last| self.state.is_audited(last)));
        if commands.is_empty() {
            return Ok(Reply::Done);
        }
        // A read may be retried, and a local operation passes no read barrier.
        debug_assert_eq!(self.kind, Kind::Write, "only a write proposes commands");
        if self.allows_equal_name {
            commands = commands.into_iter().map(Command::allowing_equal_name).collect();
        }
        // A member that runs the previous version could not decode the entry.
        if !commands.iter().all(|command| self.state.may_propose(command)) {
            let why = format!("this is switched off until an upgrade is finished: {FINISH_FIRST}");
            return Err(ApiError::Conflict(why));
        }
        if planted_bugs::planted(Bug::ResponseBeforeCommit)
            && let Some(Command::Enqueue { .. }) = commands.last()
        {
            let caller = self.trail.caller();
            self.backend
                .with_node(|node, now| drop(node.propose_all(now, commands, caller)))
                .await?;
            return Ok(Reply::Done);
        }
        self.backend.propose(commands, self.trail.caller()).await
    }

    /// Returns the report of a payload codec, at once or when its script has run.
    pub(super) async fn run_codec(&self, step: Step) -> Result<codec::Report, ApiError> {
        match step {
            Step::Done(report) => Ok(report),
            Step::Script(job) => self.backend.run_script(*job).await,
        }
    }

    /// Returns an error if the caller lacks the role that `access` names.
    pub(super) fn require(&self, access: Access) -> Result<(), ApiError> {
        match access {
            Access::Public | Access::Authenticated | Access::PerObject => Ok(()),
            Access::AdminRead | Access::ClusterRead if self.caller.is_admin => Ok(()),
            Access::AdminRead => Err(denied("a global administrator")),
            Access::ClusterRead => {
                Err(ApiError::PermissionDenied("this needs a global administrator".into()))
            }
            Access::Admin => self.need_admin(),
        }
    }

    /// Returns the caller's permissions in a tenant.
    pub(super) fn rights(&self, tenant: Id) -> Rights {
        self.caller.rights(&self.state, tenant)
    }

    /// Returns the caller's permissions in an application.
    pub(super) fn rights_in(&self, application: Id) -> Rights {
        self.caller.rights_in(&self.state, application)
    }

    /// Returns the applications of a tenant that the caller can see.
    pub(super) fn applications_of(&self, tenant: Id) -> impl Iterator<Item = &Application> {
        let all = self.rights(tenant).read.then(|| self.state.applications_of(tenant));
        all.into_iter().flatten().filter(|one| self.rights_in(one.id).read)
    }

    /// Returns whether the caller may change devices in a tenant, in all applications or in one.
    pub(super) fn manages_devices(&self, tenant: Id) -> bool {
        let grants = self.caller.grants(&self.state, tenant);
        let mut granted = grants.into_iter().flat_map(|grants| grants.applications.keys());
        self.rights(tenant).devices || granted.any(|id| self.rights_in(*id).devices)
    }

    /// Returns whether the caller was granted a device profile, and may therefore change it.
    pub(super) fn is_granted(&self, profile: &DeviceProfile) -> bool {
        let grants = profile.tenant_id.and_then(|tenant| self.caller.grants(&self.state, tenant));
        !self.caller.is_read_only
            && grants.is_some_and(|it| it.device_profiles.contains(&profile.id))
    }

    /// Returns an error if the caller is not a global administrator or uses a read-only key.
    pub(super) fn need_admin(&self) -> Result<(), ApiError> {
        if self.caller.is_writing_admin() {
            return Ok(());
        }
        Err(denied("a global administrator"))
    }

    /// Generates random bytes.
    pub(super) fn random_bytes<const N: usize>(&self) -> [u8; N] {
        let mut bytes = [0; N];
        self.rng.lock().unwrap_or_else(PoisonError::into_inner).fill_bytes(&mut bytes);
        bytes
    }

    /// Generates a random identifier.
    pub(super) fn new_id(&self) -> Id {
        Id::from_random(self.random_bytes())
    }

    /// Checks the version `if_updated_at`, if the caller has given one. `apply` must check it
    /// again, because another node can accept a change at the same moment.
    pub(super) fn check_version(
        &self,
        update: &Update,
        if_updated_at: Option<WallTime>,
    ) -> Result<(), ApiError> {
        let Some(read) = if_updated_at else { return Ok(()) };
        let checked = self.state.check_unchanged(update, read);
        checked.map_err(|refusal| ApiError::Conflict(refusal.to_string()))
    }

    /// Returns the command for a change that must not overwrite one after `if_updated_at`.
    pub(super) fn update_command(
        &self,
        update: Update,
        if_updated_at: Option<WallTime>,
    ) -> Result<Command, ApiError> {
        self.check_version(&update, if_updated_at)?;
        Ok(update.into_command(if_updated_at))
    }

    /// Finds a tenant by its id or name, if the caller can see it. If `text` is empty and the
    /// caller can see only one tenant, returns that tenant.
    pub(super) fn tenant(&self, text: &str) -> Result<&Tenant, ApiError> {
        let state = &self.state;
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
        let named = || only("tenant", text, state.tenants_named(text).filter(visible));
        let found = by_id.filter(visible).map_or_else(named, Ok);
        found.inspect(|one| self.trail.concerns(Subject::Tenant(one.id)))
    }

    /// Finds a user by id or login name. The error tells whether the name exists, so the caller's
    /// rights must have been checked.
    pub(super) fn user(&self, text: &str) -> Result<&User, ApiError> {
        let state = &self.state;
        let by_id = text.parse().ok().and_then(|id| state.user(id));
        by_id.or_else(|| self.user_logging_in(text)).ok_or_else(|| missing("user", text))
    }

    /// Finds an application by its id or name, if the caller can see it. The name must be unique
    /// among the applications that the caller can see.
    pub(super) fn application(&self, text: &str) -> Result<&Application, ApiError> {
        let state = &self.state;
        let visible = |one: &&Application| self.rights_in(one.id).read;
        let named = state.tenants().flat_map(|tenant| state.applications_named(tenant.id, text));
        let found = match text.parse().ok().and_then(|id| state.application(id)) {
            Some(one) => Some(one).filter(visible).ok_or_else(|| missing("application", text)),
            None => only("application", text, named.filter(visible)),
        };
        found.inspect(|one| self.trail.concerns(Subject::Application(one.id)))
    }

    /// Finds a device profile by its id or name, if the caller can see it. If several profiles have
    /// the name, the profile that belongs to `tenant` is preferred. Otherwise the search covers
    /// every profile that the caller can see, and exactly one profile must have the name.
    pub(super) fn profile(
        &self,
        text: &str,
        tenant: Option<Id>,
    ) -> Result<&DeviceProfile, ApiError> {
        let state = &self.state;
        let visible =
            |one: &&DeviceProfile| one.tenant_id.is_none_or(|tenant| self.rights(tenant).read);
        if let Some(one) = text.parse().ok().and_then(|id| state.device_profile(id)) {
            return Some(one).filter(visible).ok_or_else(|| missing("device profile", text));
        }
        for owner in tenant.into_iter().flat_map(|tenant| [Some(tenant), None]) {
            let mut named = state.device_profiles_named(owner, text).peekable();
            if named.peek().is_some() {
                return only("device profile", text, named.filter(visible));
            }
        }
        let own = state.tenants().flat_map(|tenant| state.profiles_of(tenant.id));
        let named = own.chain(state.global_profiles()).filter(|one| one.name == text);
        only("device profile", text, named.filter(visible))
    }

    /// Finds a device by its DevEUI or name, if the caller can see it. The name must be unique
    /// among the devices that the caller can see.
    pub(super) fn device(&self, text: &str) -> Result<(&Device, Rights), ApiError> {
        let state = &self.state;
        let rights = |one: &Device| self.rights_in(one.application_id);
        // The name of a device can look like an EUI, for example `2026.12.18_00000001`.
        let by_eui = text.parse::<DevEui>().ok().and_then(|dev_eui| state.device(dev_eui));
        let named =
            || only("device", text, state.devices_named(text).filter(|one| rights(one).read));
        let one = by_eui.filter(|one| rights(one).read).map_or_else(named, Ok)?;
        self.trail.concerns(Subject::Device(one.dev_eui));
        Ok((one, rights(one)))
    }

    /// Finds a device by its DevEUI or name, and checks that the caller has permission to modify
    /// it.
    pub(super) fn device_to_change(&self, text: &str) -> Result<&Device, ApiError> {
        let (device, rights) = self.device(text)?;
        if rights.devices { Ok(device) } else { Err(denied("a device administrator")) }
    }

    /// Finds a gateway by its id or name, if the caller can see it. The name must be unique among
    /// the gateways that the caller can see.
    pub(super) fn gateway(&self, text: &str) -> Result<&Gateway, ApiError> {
        let state = &self.state;
        let visible = |one: &&Gateway| self.rights(one.tenant_id).read;
        let by_id = text.parse::<GatewayEui>().ok().and_then(|id| state.gateway(id));
        let named = state.gateways().filter(|one| one.name == text).filter(visible);
        let found = by_id.filter(visible).map_or_else(|| only("gateway", text, named), Ok);
        found.inspect(|one| self.trail.concerns(Subject::Gateway(one.gateway_id)))
    }
}

/// Returns the only object in `found`. The iterator `found` contains every object whose name is
/// equal to `text`.
///
/// * Errors: no object has this name, or several objects have it.
pub(super) fn only<'a, T>(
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

/// Builds the response that returns a newly created object's ID.
pub(super) fn created(id: Id) -> Created {
    Created { id: id.to_string() }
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

/// Checks that a number is at most `max`.
pub(super) fn small(field: &str, value: u32, max: u8) -> Result<u8, ApiError> {
    let small = u8::try_from(value).ok().filter(|value| *value <= max);
    small.ok_or_else(|| ApiError::invalid(field, format!("at most {max}, not {value}")))
}

/// Converts a number of objects for a response.
pub(super) fn counted(count: usize) -> u32 {
    u32::try_from(count).unwrap_or(u32::MAX)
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

/// Checks a name that also identifies its object in paths and metrics.
pub(crate) fn check_plain_name(name: &str) -> Result<(), ApiError> {
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "_-.".contains(letter);
    let begins_well = name.starts_with(|letter: char| letter.is_ascii_alphanumeric());
    if begins_well && name.len() <= 64 && name.chars().all(is_allowed) {
        return Ok(());
    }
    Err(ApiError::invalid("name", "up to 64 letters and digits, also `_`, `-` and `.` in between"))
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
    let (offset, limit) = (u64::from(offset), u64::from(limit.min(LIST_MAX)));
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

/// Like [`page`], in the natural order of the items' names.
pub(super) fn page_by_name<'a, T: 'a>(
    query: &ListQuery,
    all: impl IntoIterator<Item = &'a T>,
    name: impl Fn(&'a T) -> &'a str,
) -> (u32, Vec<&'a T>) {
    let mut all: Vec<_> = all.into_iter().collect();
    all.sort_by_key(|one| Natural(name(one)));
    page(query.limit, query.offset, all.into_iter())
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
