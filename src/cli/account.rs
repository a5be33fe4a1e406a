//! Runs the commands `tern user`, `tern api-key`, `tern mqtt-user` and `tern node`.

use clap::{Args, Subcommand};
use client::{CliError, Client, part, query};
use serde_json::{Value, json};

use super::delete::{Confirmation, with_user};
use super::examples;
use super::history::{self, Of};
use super::network::{ListArgs, change, id, set, text};
use super::print::Printer;

#[derive(Debug, Subcommand)]
pub(super) enum UserCommand {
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
}

pub(super) fn user(command: UserCommand, client: &Client, out: &Printer) -> Result<(), CliError> {
    use UserCommand as C;
    let one = |user: &str| format!("/api/users/{}", part(user));
    match command {
        C::List(list) => out.list(
            &client.get(&format!("/api/users{}", list.query(&[])))?,
            &[("ID", "/id"), ("USER", "/email"), ("ADMIN", "/isAdmin"), ("ACTIVE", "/isActive")],
        ),
        C::Get { user } => out.object(&client.get(&one(&user))?),
        C::Add { email, admin, note } => {
            let user = json!({"email": email, "isAdmin": admin, "isActive": true, "note": note});
            let response = client.post("/api/users", &json!({"user": user}))?;
            let password = response["password"].as_str().unwrap_or_default();
            out.done(&format!("user {email}, password {password}"), &response)
        }
        C::Update { user, rename, admin, active, note } => {
            let response = change(client, &one(&user), "user", |object| {
                let fields = [
                    ("email", text(rename.as_ref())),
                    ("isAdmin", admin.map(|yes| json!(yes))),
                    ("isActive", active.map(|yes| json!(yes))),
                    ("note", text(note.as_ref())),
                ];
                set(object, &fields);
            })?;
            out.done(&format!("user {user} changed"), &response)
        }
        C::Delete { user, sure } => {
            sure.confirm(out, &format!("user {user}"), || with_user(client, &user))?;
            let response = client.delete(&one(&user))?;
            out.done(&format!("user {user} deleted"), &response)
        }
        C::ResetPassword { user } => {
            let response = reset_password(client, &user)?;
            let password = response["password"].as_str().unwrap_or_default();
            out.done(&format!("new password of {user}: {password}"), &response)
        }
    }
}

fn reset_password(client: &Client, user: &str) -> Result<Value, CliError> {
    client.post(&format!("/api/v1/users/{}/reset-password", part(user)), &json!({}))
}

#[derive(Debug, Subcommand)]
pub(super) enum ApiKeyCommand {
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
    },
    /// Delete an API key; requests that use the key are then rejected.
    Delete {
        id: String,
        #[command(flatten)]
        sure: Confirmation,
    },
}

pub(super) fn api_key(
    command: ApiKeyCommand,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    use ApiKeyCommand as C;
    let path = "/api/internal/api-keys";
    match command {
        C::List { tenant, admin } => {
            let params = query(&[
                ("limit", Some("1000".to_owned())),
                ("tenantId", tenant),
                ("isAdmin", Some(admin.to_string())),
            ]);
            let columns = [("ID", "/id"), ("NAME", "/name"), ("READ ONLY", "/isReadOnly")];
            out.list(&client.get(&format!("{path}{params}"))?, &columns)
        }
        C::Add { name, tenant, admin, read_only } => {
            let key = json!({"name": name, "tenantId": tenant, "isAdmin": admin,
                "isReadOnly": read_only});
            let response = client.post(path, &json!({"apiKey": key}))?;
            let token = response["token"].as_str().unwrap_or_default();
            out.done(&format!("API key {name}: {}\ntoken: {token}", id(&response)), &response)
        }
        C::Delete { id, sure } => {
            sure.confirm(out, &format!("API key {id}"), || Ok(vec![]))?;
            let response = client.delete(&format!("{path}/{}", part(&id)))?;
            out.done(&format!("API key {id} deleted"), &response)
        }
    }
}

#[derive(Debug, Subcommand)]
pub(super) enum MqttUserCommand {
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
pub(super) struct AccessArgs {
    /// Whether events have only the fields that ChirpStack's have [default: false].
    #[arg(long, value_name = "BOOL")]
    strict: Option<bool>,
    /// An access rule such as 'allow publish plant/%u/#'; can be given more than once. This option
    /// replaces all of the account's existing access rules. When an account's access rules change,
    /// its MQTT sessions are ended.
    #[arg(long)]
    rule: Vec<String>,
    /// A password hash imported from another broker: Mosquitto's $6$ or $7$, bcrypt, or Argon2.
    #[arg(long, value_name = "HASH")]
    password_hash: Option<String>,
}

pub(super) fn mqtt_user(
    command: MqttUserCommand,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    use MqttUserCommand as C;
    let one = |name: &str| format!("/api/v1/mqtt-users/{}", part(name));
    match command {
        C::List(list) => out.list(
            &client.get(&format!("/api/v1/mqtt-users{}", list.query(&[])))?,
            &[
                ("NAME", "/name"),
                ("APPLICATION", "/applicationId"),
                ("TENANT", "/tenantId"),
                ("ALL", "/all"),
                ("PUBLISHES", "/canPublish"),
                ("RULES", "/rules"),
            ],
        ),
        C::Get { name } => out.object(&client.get(&one(&name))?),
        C::Add { name, application, tenant, all, publish, access } => {
            let user = json!({"name": name, "applicationId": application, "tenantId": tenant,
                "all": all, "canPublish": publish, "rules": access.rule, "isStrict": access.strict,
                "passwordHash": access.password_hash});
            let response = client.post("/api/v1/mqtt-users", &json!({"mqttUser": user}))?;
            if access.password_hash.is_some() || name == store::ANONYMOUS {
                return out.done(&format!("MQTT user {name} added"), &response);
            }
            let host = client.endpoint().host();
            let line = subscribe_line(&response, &host);
            let mut text =
                format!("MQTT user {name}; this command has its password, shown once:\n{line}");
            if publish && access.rule.is_empty() {
                text += "\nThis command queues a downlink:\n";
                text += &publish_line(&response, &host);
            }
            out.done(&text, &response)
        }
        C::Update { name, publish, access, no_rules } => {
            let mut user = client.get(&one(&name))?;
            let rules = (no_rules || !access.rule.is_empty()).then(|| json!(access.rule));
            let (publish, hash) = (publish.map(Value::from), access.password_hash.map(Value::from));
            set(&mut user, &[("canPublish", publish), ("rules", rules), ("passwordHash", hash)]);
            set(&mut user, &[("isStrict", access.strict.map(Value::from))]);
            let read = query(&[("ifUpdatedAt", user["updatedAt"].as_str().map(str::to_owned))]);
            let path = format!("{}{read}", one(&name));
            let response = client.put(&path, &json!({"mqttUser": user}))?;
            let has_rules = user["rules"].as_array().is_some_and(|rules| !rules.is_empty());
            let rest = if has_rules { "; its rules come before --publish" } else { "" };
            out.done(&format!("MQTT user {name} changed{rest}"), &response)
        }
        C::Delete { name, sure } => {
            sure.confirm(out, &format!("MQTT account {name}"), || Ok(vec![]))?;
            let response = client.delete(&one(&name))?;
            out.done(&format!("MQTT user {name} deleted"), &response)
        }
    }
}

/// Returns a shell command that prints MQTT events as they arrive.
fn subscribe_line(made: &Value, host: &str) -> String {
    let topic = quoted(made["topic"].as_str().unwrap_or("#"));
    format!("mosquitto_sub {} -q 1 -v -t {topic}", as_user(made, host))
}

/// Returns a shell command that queues a downlink. The command contains upper-case placeholders
/// that the user must replace.
fn publish_line(made: &Value, host: &str) -> String {
    let topic = made["topic"].as_str().unwrap_or_default();
    let application = topic.split('/').nth(1).filter(|id| !["", "+"].contains(id));
    let application = application.unwrap_or("APPLICATION_ID");
    format!(
        "mosquitto_pub {} -q 1 -t application/{application}/device/DEV_EUI/command/down \
         -m '{{\"fPort\":10,\"confirmed\":false,\"data\":\"AQI=\"}}'",
        as_user(made, host)
    )
}

/// Returns the `mosquitto_sub` and `mosquitto_pub` options that specify the broker's address and
/// the account's credentials.
fn as_user(made: &Value, host: &str) -> String {
    let field = |name: &str| quoted(made[name].as_str().unwrap_or_default());
    let port = made["port"].as_u64().unwrap_or(1883);
    format!("-h {host} -p {port} -u {} -P {}", field("name"), field("password"))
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
pub(super) enum NodeCommand {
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
}

#[derive(Clone, Copy, Debug, Args)]
pub(super) struct DrainArgs {
    /// Stop draining, so that the node accepts traffic again.
    #[arg(long)]
    undo: bool,
}

pub(super) fn node(command: NodeCommand, client: &Client, out: &Printer) -> Result<(), CliError> {
    match command {
        NodeCommand::Status => out.object(&client.get("/api/v1/node")?),
        NodeCommand::History { node, args } => {
            history::graph(Of::Node(node.as_deref()), &args, client, out)
        }
        NodeCommand::Drain(DrainArgs { undo: false }) => {
            let response = client.post("/api/v1/node/drain", &json!({}))?;
            out.done("the node drains: gateways and clients turn to other nodes", &response)
        }
        NodeCommand::Drain(DrainArgs { undo: true }) => {
            let response = client.delete("/api/v1/node/drain")?;
            out.done("the node serves again", &response)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ready_line_survives_a_shell() {
        let made = json!({"name": "o'hara", "password": "abc", "port": 1983,
            "topic": "application/x/device/+/event/+"});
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
