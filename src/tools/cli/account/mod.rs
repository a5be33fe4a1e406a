//! Runs the commands `tern user`, `tern api-key`, `tern mqtt-user` and `tern node`.

mod locate;
pub(crate) mod login;
pub(crate) mod own;
mod roles;
pub(crate) mod settings;
pub(crate) mod tenant;

use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

use api::ops;
use api::wire::{
    ApiKey, KeysOfUser, Link, ListQuery, MqttUser, MqttUserCreated, NewUser, User, UserDetails,
};
use clap::{Args, Subcommand};
use client::{CliError, Client};
use clock::WallTime;

use self::roles::{GrantArgs, reach};
use crate::args::options::{ListArgs, set};
use crate::args::{examples, values};
use crate::delete::{Confirmation, with_user};
use crate::monitor::history::{self, Of};
use crate::print::{Printer, cells, clean};

#[derive(Debug, Subcommand)]
pub(crate) enum UserCommand {
    /// List users.
    List(ListArgs),
    /// Show a user.
    Get { user: String },
    /// Add a user; the server generates a random password and shows it only once.
    #[command(visible_alias = "create")]
    Add {
        email: String,
        /// Allow the user to do everything in every tenant.
        #[arg(long)]
        admin: bool,
        #[arg(long)]
        note: Option<String>,
    },
    /// Change a user.
    Update {
        user: String,
        #[arg(long)]
        rename: Option<String>,
        #[arg(long)]
        admin: Option<bool>,
        #[arg(long)]
        active: Option<bool>,
        #[arg(long)]
        note: Option<String>,
    },
    /// Delete a user, and end all of that user's login sessions.
    Delete {
        user: String,
        #[command(flatten)]
        sure: Confirmation,
    },
    /// Generate a new password and show it only once; the user is logged out everywhere.
    ResetPassword { user: String },
    /// Make a link by which a user chooses a password. It works once, and for a week.
    PasswordLink {
        user: String,
        /// Mail it to the user.
        #[arg(long)]
        mail: bool,
    },
    /// List the logins of a user.
    Logins { user: String },
    /// End all logins of a user, or one.
    EndLogins {
        user: String,
        /// Only the login with this id.
        #[arg(long, value_name = "ID")]
        login: Option<String>,
    },
}

pub(crate) fn user(command: UserCommand, client: &Client, out: &Printer) -> Result<(), CliError> {
    use UserCommand as C;
    match command {
        C::List(list) => {
            let page = client.call(ops::ListUsers(list.query()))?;
            out.page(&page, ["ID", "USER", "ADMIN", "ACTIVE", "LOGIN"], |user| {
                let login = match (user.is_from_provider, user.has_second_factor) {
                    (true, _) => "single sign-on",
                    (false, true) => "password and code",
                    (false, false) => "password",
                };
                cells![user.id, user.email, user.is_admin, user.is_active, login]
            })
        }
        C::Get { user } => out.object(&client.call(ops::GetUser(user))?.json),
        C::Add { email, admin, note } => {
            let user = User {
                email: email.clone(),
                is_admin: admin,
                is_active: true,
                note: note.unwrap_or_default(),
                ..User::default()
            };
            let created = client.call(ops::CreateUser(NewUser { user, ..NewUser::default() }))?;
            out.done(&format!("user {email}, password {}", created.password), &created.json)
        }
        C::Update { user: name, rename, admin, active, note } => {
            let reply = client.update(ops::GetUser(name.clone()), |read| {
                let UserDetails { mut user, updated_at, .. } = read;
                set(&mut user.email, rename);
                set(&mut user.is_admin, admin);
                set(&mut user.is_active, active);
                set(&mut user.note, note);
                Ok(ops::UpdateUser(user, updated_at))
            })?;
            out.done(&format!("user {name} changed"), &reply.json)
        }
        C::Delete { user, sure } => {
            sure.confirm(out, &format!("user {user}"), || with_user(client, &user))?;
            let reply = client.call(ops::DeleteUser(user.clone()))?;
            out.done(&format!("user {user} deleted{}", remaining_keys(&reply)), &reply.json)
        }
        C::PasswordLink { user, mail } => {
            let reply = client.call(ops::CreatePasswordLink(user.clone(), mail))?;
            out.done(&link_text(&reply, &user, client), &reply.json)
        }
        C::Logins { user } => {
            let page = client.call(ops::ListLogins(user))?;
            out.page(&page, ["ID", "BEGAN", "BY", "ADDRESS", "THIS ONE"], |one| {
                cells![one.id, one.began_at, one.channel, one.address, one.is_current]
            })
        }
        C::EndLogins { user, login } => {
            let text =
                if login.is_some() { "this login has ended" } else { "all logins have ended" };
            out.done(text, &client.call(ops::EndLogins(user, login))?.json)
        }
        C::ResetPassword { user } => {
            let reply = client.call(ops::ResetPassword(user.clone()))?;
            out.done(&format!("new password of {user}: {}", reply.password), &reply.json)
        }
    }
}

/// Names the API keys that a user has made, as further lines.
fn remaining_keys(keys: &KeysOfUser) -> String {
    let line = |key: &ApiKey| {
        format!("\nits API key {} still works: tern api-key delete {}", clean(&key.name), key.id)
    };
    keys.api_keys.iter().map(line).collect()
}

fn link_text(link: &Link, name: &str, client: &Client) -> String {
    if link.link.is_empty() {
        return format!("the link is mailed to {name}");
    }
    format!("give this link to {name}; it is shown only once:\n{}", client.whole_link(link))
}

#[derive(Debug, Subcommand)]
pub(crate) enum ApiKeyCommand {
    /// List the API keys of a tenant, or those of global administrators.
    List {
        #[arg(long)]
        tenant: Option<String>,
        /// List the API keys of global administrators.
        #[arg(long)]
        admin: bool,
    },
    /// Add an API key; its token is shown only once.
    #[command(visible_alias = "create")]
    Add {
        name: String,
        /// The tenant that the API key belongs to; optional if only one tenant exists.
        #[arg(long)]
        tenant: Option<String>,
        /// Allow the API key to do everything in every tenant.
        #[arg(long)]
        admin: bool,
        /// Make the API key read-only.
        #[arg(long)]
        read_only: bool,
        /// How long it works, like 90d; for ever by default.
        #[arg(long, value_name = "DURATION", value_parser = values::duration)]
        expires_in: Option<Duration>,
        #[command(flatten)]
        grants: GrantArgs,
    },
    /// Delete an API key; requests that use the key are then rejected.
    Delete {
        /// API key, by name or identifier.
        id: String,
        #[command(flatten)]
        sure: Confirmation,
    },
}

pub(crate) fn api_key(
    command: ApiKeyCommand,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    use ApiKeyCommand as C;
    match command {
        C::List { tenant, admin: is_admin } => {
            let tenant_id = tenant.unwrap_or_default();
            let query = ListQuery { tenant_id, is_admin, limit: 1_000, ..ListQuery::default() };
            let page = client.call(ops::ListApiKeys(query))?;
            out.page(
                &page,
                ["ID", "NAME", "READ ONLY", "APPLICATIONS", "MADE BY", "EXPIRES", "LAST USED"],
                |key| {
                    cells![
                        key.id,
                        key.name,
                        key.is_read_only,
                        reach(&key.grants),
                        key.created_by,
                        key.expires_at,
                        key.last_used_at
                    ]
                },
            )
        }
        C::Add { name, tenant, admin, read_only, expires_in, grants } => {
            let since_1970 = expires_in
                .map(|time| time.saturating_add(UNIX_EPOCH.elapsed().unwrap_or_default()));
            let key = client.call(ops::CreateApiKey(ApiKey {
                name: name.clone(),
                tenant_id: tenant.unwrap_or_default(),
                is_admin: admin,
                is_read_only: read_only,
                expires_at: since_1970.map(|time| WallTime::UNIX_EPOCH.saturating_add(time)),
                grants: grants.grants(),
                ..ApiKey::default()
            }))?;
            out.done(&format!("API key {name}: {}\ntoken: {}", key.id, key.token), &key.json)
        }
        C::Delete { id, sure } => {
            let call = ops::DeleteApiKey(api_key_id(client, &id)?);
            sure.delete(client, out, &format!("API key {id}"), call, || Ok(vec![]))
        }
    }
}

/// Finds an API key by name, among all that the caller may list. The API takes only its id.
fn api_key_id(client: &Client, text: &str) -> Result<String, CliError> {
    if text.parse::<store::Id>().is_ok() {
        return Ok(text.to_owned());
    }
    let tenants = client.all(ops::ListTenants, ListQuery::default())?.into_iter();
    let of_tenants =
        tenants.map(|tenant| ListQuery { tenant_id: tenant.id, ..ListQuery::default() });
    let mut found = Vec::new();
    for filter in of_tenants.chain([ListQuery { is_admin: true, ..ListQuery::default() }]) {
        match client.all(ops::ListApiKeys, filter) {
            Err(CliError::Refused { status: 403, .. }) => {}
            keys => found.extend(keys?.into_iter().filter(|key| key.name == text)),
        }
    }
    match found.as_slice() {
        [only] => Ok(only.id.clone()),
        [] => Err(CliError::Usage(format!("there is no API key `{text}`"))),
        _ => Err(CliError::Usage(format!("more than one API key is called `{text}`: give its id"))),
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum MqttUserCommand {
    /// List MQTT accounts.
    List(ListArgs),
    /// Show an MQTT account.
    Get { name: String },
    /// Add an MQTT account, and print a shell command that subscribes to events with this account.
    #[command(visible_alias = "create", after_help = examples::MQTT_USER_ADD)]
    #[command(group = clap::ArgGroup::new("topics").required(true).multiple(true)
        .args(["application", "tenant", "all", "rule"]))]
    Add {
        name: String,
        /// The account can read only the topics of this application.
        #[arg(long)]
        application: Option<String>,
        /// The account can read the topics of all applications of this tenant.
        #[arg(long, conflicts_with = "application")]
        tenant: Option<String>,
        /// The account can read all topics.
        #[arg(long, conflicts_with_all = ["application", "tenant"])]
        all: bool,
        /// The account can also publish, for example to queue downlinks.
        #[arg(long)]
        publish: bool,
        #[command(flatten)]
        access: AccessArgs,
    },
    /// Change an MQTT account.
    Update {
        name: String,
        /// Whether the account is allowed to publish to topics that match none of its access rules.
        #[arg(long)]
        publish: Option<bool>,
        #[command(flatten)]
        access: AccessArgs,
        /// Remove all rules.
        #[arg(long, conflicts_with = "rule")]
        no_rules: bool,
    },
    /// Delete an MQTT account, and disconnect its clients.
    Delete {
        name: String,
        #[command(flatten)]
        sure: Confirmation,
    },
}

/// The access rules and the imported password hash of an MQTT account.
#[derive(Debug, clap::Args)]
pub(crate) struct AccessArgs {
    /// Whether events have only the fields that ChirpStack's have [default: false].
    #[arg(long, value_name = "BOOL")]
    strict: Option<bool>,
    /// An access rule such as 'allow publish plant/%u/#'; can be given more than once. This option
    /// replaces all of the account's existing access rules.
    #[arg(long)]
    rule: Vec<String>,
    /// A password hash imported from another broker: Mosquitto's $6$ or $7$, bcrypt, or Argon2.
    #[arg(long, value_name = "HASH")]
    password_hash: Option<String>,
}

pub(crate) fn mqtt_user(
    command: MqttUserCommand,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    use MqttUserCommand as C;
    match command {
        C::List(list) => list_mqtt_users(&list, client, out),
        C::Get { name } => out.object(&client.call(ops::GetMqttUser(name))?.json),
        C::Add { name, application, tenant, all, publish, access } => {
            let created = client.call(ops::CreateMqttUser(MqttUser {
                name: name.clone(),
                application_id: application.unwrap_or_default(),
                tenant_id: tenant.unwrap_or_default(),
                all,
                can_publish: publish,
                is_strict: access.strict,
                rules: Some(access.rule.clone()),
                password_hash: access.password_hash.clone().unwrap_or_default(),
                ..MqttUser::default()
            }))?;
            if access.password_hash.is_some() || name == store::ANONYMOUS {
                return out.done(&format!("MQTT user {name} added"), &created.json);
            }
            let host = client.endpoint().host();
            let line = subscribe_line(&created, &host);
            let mut text =
                format!("MQTT user {name}; this command has its password, shown once:\n{line}");
            if publish && access.rule.is_empty() {
                text += "\nThis command queues a downlink:\n";
                text += &publish_line(&created, &host);
            }
            out.done(&text, &created.json)
        }
        C::Update { name, publish, access, no_rules } => {
            let mut has_rules = false;
            let reply = client.update(ops::GetMqttUser(name.clone()), |mut user| {
                set(&mut user.can_publish, publish);
                set(&mut user.password_hash, access.password_hash);
                set(&mut user.is_strict, access.strict);
                if no_rules || !access.rule.is_empty() {
                    user.rules = Some(access.rule);
                }
                has_rules = user.rules.as_ref().is_some_and(|rules| !rules.is_empty());
                let version = user.updated_at;
                Ok(ops::UpdateMqttUser(user, version))
            })?;
            let rest = if has_rules { "; its rules come before --publish" } else { "" };
            out.done(&format!("MQTT user {name} changed{rest}"), &reply.json)
        }
        C::Delete { name, sure } => {
            sure.confirm(out, &format!("MQTT account {name}"), || Ok(vec![]))?;
            let reply = client.call(ops::DeleteMqttUser(name.clone()))?;
            out.done(&format!("MQTT user {name} deleted"), &reply.json)
        }
    }
}

fn list_mqtt_users(list: &ListArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    let page = client.call(ops::ListMqttUsers(list.query()))?;
    let mut names = BTreeMap::new();
    if !out.json && page.result.iter().any(|user| !user.application_id.is_empty()) {
        let applications = client.all(ops::ListApplications, ListQuery::default());
        names.extend(applications.into_iter().flatten().map(|row| (row.id, row.name)));
    }
    if !out.json && page.result.iter().any(|user| !user.tenant_id.is_empty()) {
        let tenants = client.all(ops::ListTenants, ListQuery::default());
        names.extend(tenants.into_iter().flatten().map(|row| (row.id, row.name)));
    }
    out.page(&page, ["NAME", "APPLICATION", "TENANT", "ALL", "PUBLISHES", "RULES"], |user| {
        // An id stands in for a name that could not be read.
        let application = names.get(&user.application_id).unwrap_or(&user.application_id);
        let tenant = names.get(&user.tenant_id).unwrap_or(&user.tenant_id);
        cells![user.name, application, tenant, user.all, user.can_publish, user.rules]
    })
}

/// Returns a shell command that prints MQTT events as they arrive.
fn subscribe_line(made: &MqttUserCreated, host: &str) -> String {
    let topic = quoted(&made.topic);
    format!("mosquitto_sub {} -q 1 -v -t {topic}", as_user(made, host))
}

/// Returns a shell command that queues a downlink. The command contains upper-case placeholders
/// that the user must replace.
fn publish_line(made: &MqttUserCreated, host: &str) -> String {
    let application = made.topic.split('/').nth(1).filter(|id| !["", "+"].contains(id));
    let application = application.unwrap_or("APPLICATION_ID");
    format!(
        "mosquitto_pub {} -q 1 -t application/{application}/device/DEV_EUI/command/down \
         -m '{{\"fPort\":10,\"confirmed\":false,\"data\":\"AQI=\"}}'",
        as_user(made, host)
    )
}

/// Returns the `mosquitto_sub` and `mosquitto_pub` options that specify the broker's address and
/// the account's credentials.
fn as_user(made: &MqttUserCreated, host: &str) -> String {
    format!("-h {host} -p {} -u {} -P {}", made.port, quoted(&made.name), quoted(&made.password))
}

/// Quotes a word for a POSIX shell if that is necessary.
fn quoted(word: &str) -> String {
    let plain = |letter: char| letter.is_ascii_alphanumeric() || "-_./@:".contains(letter);
    if !word.is_empty() && word.chars().all(plain) {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', "'\\''"))
}

#[derive(Debug, Subcommand)]
pub(crate) enum NodeCommand {
    /// Show the version, the state and the addresses of the node.
    #[command(visible_alias = "get")]
    Status,
    /// Show the history of a node: load, memory, disk and requests.
    #[command(after_help = history::HELP)]
    History {
        /// Name or raft id of a member; this node by default.
        node: Option<String>,
        #[command(flatten)]
        args: history::GraphArgs,
    },
    /// Move gateways, devices and MQTT clients to other nodes before shutting this node down.
    Drain(DrainArgs),
    /// Empty the data folder of a stopped node. The data is archived, and the cookie stays.
    Reset(crate::node::reset::ResetArgs),
}

#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct DrainArgs {
    /// Stop draining, so that the node accepts traffic again.
    #[arg(long)]
    undo: bool,
}

pub(crate) fn node(command: NodeCommand, client: &Client, out: &Printer) -> Result<(), CliError> {
    match command {
        NodeCommand::Status => out.object(&client.call(ops::GetNode)?.json),
        NodeCommand::History { node, args } => {
            history::graph(Of::Node(node.as_deref()), &args, client, out)
        }
        NodeCommand::Drain(DrainArgs { undo: false }) => {
            let reply = client.call(ops::Drain)?;
            out.done("the node drains: gateways and clients turn to other nodes", &reply.json)
        }
        NodeCommand::Drain(DrainArgs { undo: true }) => {
            let reply = client.call(ops::EndDrain)?;
            out.done("the node serves again", &reply.json)
        }
        // It needs no server, so it has run before.
        NodeCommand::Reset(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ready_line_survives_a_shell() {
        let made = MqttUserCreated {
            name: "o'hara".into(),
            password: "abc".into(),
            topic: "application/x/device/+/event/+".into(),
            port: 1983,
        };
        assert_eq!(
            subscribe_line(&made, "localhost"),
            "mosquitto_sub -h localhost -p 1983 -u 'o'\\''hara' -P abc -q 1 -v \
             -t 'application/x/device/+/event/+'"
        );
        assert_eq!(
            publish_line(&made, "localhost"),
            "mosquitto_pub -h localhost -p 1983 -u 'o'\\''hara' -P abc -q 1 \
             -t application/x/device/DEV_EUI/command/down \
             -m '{\"fPort\":10,\"confirmed\":false,\"data\":\"AQI=\"}'"
        );
    }
}
