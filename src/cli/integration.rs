//! `tern integration`: delivers the events of an application to another server.

use clap::{Args, Subcommand};
use client::{CliError, Client, part};
use serde_json::{Value, json};

use super::delete::Confirmation;
use super::network::{ListArgs, change, id, set, text};
use super::print::{Printer, clean};

const INTEGRATIONS: &str = "/api/v1/integrations";
const COLUMNS: [(&str, &str); 11] = [
    ("ID", "/integration/id"),
    ("NAME", "/integration/name"),
    ("APPLICATION", "/integration/applicationId"),
    ("KIND", "/integration/kind"),
    ("PAUSED", "/integration/isPaused"),
    ("NODE", "/servedBy"),
    ("DELIVERED", "/delivered"),
    ("SKIPPED", "/skipped"),
    ("SET ASIDE", "/setAside"),
    ("LAG (s)", "/lagSeconds"),
    ("ERROR", "/lastError"),
];
const SET_ASIDE_COLUMNS: [(&str, &str); 5] = [
    ("EVENT", "/sequence"),
    ("TIME", "/time"),
    ("DEVICE", "/devEui"),
    ("RESENDING", "/isRequested"),
    ("REASON", "/reason"),
];

#[derive(Debug, Args)]
pub(super) struct TargetArgs {
    /// A header of each request, like 'Authorization: Bearer abc'; an empty value removes it.
    #[arg(long = "header", value_name = "NAME: VALUE", value_parser = header)]
    headers: Vec<(String, String)>,
    /// The key that signs requests as Standard Webhooks; "" for none.
    #[arg(long, value_name = "SECRET")]
    signing_secret: Option<String>,
    /// The kinds of event, like up,join; "" for all.
    #[arg(long, value_name = "KINDS")]
    events: Option<String>,
    /// The form of events, for web hooks and brokers.
    #[arg(long, value_parser = ["json", "protobuf"], ignore_case = true)]
    encoding: Option<String>,
    /// The MQTT topic, AMQP routing key or Kafka key, like 'lora/{{dev_eui}}/{{event}}'.
    #[arg(long, value_name = "TEMPLATE")]
    topic: Option<String>,
    /// The MQTT topic of downlinks, like 'lora/{{dev_eui}}/down'; `off` for none.
    #[arg(long, value_name = "TEMPLATE")]
    command_topic: Option<String>,
    /// The authorities that the target's certificate comes from, as PEM; "" for the system's.
    #[arg(long, value_name = "FILE", value_parser = pem)]
    target_ca: Option<String>,
    /// The certificate to show to the target, as PEM; "" for none.
    #[arg(long, value_name = "FILE", value_parser = pem)]
    target_cert: Option<String>,
    /// The private key of that certificate, as PEM; "" for none.
    #[arg(long, value_name = "FILE", value_parser = pem)]
    target_key: Option<String>,
    /// How long a request may take, in seconds; 30 by default.
    #[arg(long, value_name = "SECONDS")]
    target_timeout: Option<u32>,
    /// Whether events have only ChirpStack's fields, for parsers that refuse others.
    #[arg(long, value_name = "true|false")]
    strict: Option<bool>,
}

fn pem(path: &str) -> Result<String, String> {
    if path.is_empty() {
        Ok(String::new())
    } else {
        crate::codec::read(path.as_ref()).map_err(|it| it.to_string())
    }
}

/// Returns the API's name for the kind of target that a URL has.
fn kind_of(url: &str) -> &'static str {
    match url.trim().split(':').next().unwrap_or_default().to_lowercase().as_str() {
        "postgres" | "postgresql" => "POSTGRESQL",
        "mqtt" | "mqtts" | "tcp" | "ssl" => "MQTT",
        "amqp" | "amqps" => "AMQP",
        "kafka" | "kafkas" => "KAFKA",
        _ => "HTTP",
    }
}

fn header(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once([':', '=']).ok_or("write 'NAME: VALUE'")?;
    Ok((name.trim().to_owned(), value.trim().to_owned()))
}

impl TargetArgs {
    fn put_into(self, one: &mut Value) {
        let mut headers = one["headers"].as_object().cloned().unwrap_or_default();
        for (name, value) in self.headers {
            headers.retain(|other, _| !other.eq_ignore_ascii_case(&name));
            headers.extend((!value.is_empty()).then(|| (name, value.into())));
        }
        let kinds = |text: String| text.split([',', ' ']).filter(|it| !it.is_empty()).collect();
        let fields = [
            ("headers", Some(headers.into())),
            ("signingSecret", text(self.signing_secret.as_ref())),
            ("events", self.events.map(kinds)),
            ("encoding", text(self.encoding.as_ref())),
            ("topic", text(self.topic.as_ref())),
            ("commandTopic", text(self.command_topic.as_ref())),
            ("caCertificate", text(self.target_ca.as_ref())),
            ("clientCertificate", text(self.target_cert.as_ref())),
            ("clientKey", text(self.target_key.as_ref())),
            ("timeoutSeconds", self.target_timeout.map(Value::from)),
            ("isStrict", self.strict.map(Value::from)),
        ];
        set(one, &fields);
    }
}

#[derive(Debug, Subcommand)]
pub(super) enum IntegrationCommand {
    /// List integrations with their lag and their last error.
    List {
        #[command(flatten)]
        list: ListArgs,
        #[arg(long)]
        application: Option<String>,
    },
    /// Show an integration, and the latest events that it has skipped.
    Get { name: String },
    /// Add an integration. It begins with the next event.
    #[command(visible_alias = "create")]
    Add {
        name: String,
        #[arg(long)]
        application: String,
        /// The target: https://, postgres://, mqtt://, amqp:// or kafka://.
        #[arg(long, value_name = "URL")]
        endpoint: String,
        /// The URL is the write endpoint of an InfluxDB.
        #[arg(long)]
        influxdb: bool,
        /// The URL is a ThingsBoard server.
        #[arg(long, conflicts_with = "influxdb")]
        thingsboard: bool,
        #[command(flatten)]
        target: TargetArgs,
    },
    /// Change an integration. It keeps its position.
    Update {
        name: String,
        /// The target.
        #[arg(long, value_name = "URL")]
        endpoint: Option<String>,
        #[command(flatten)]
        target: TargetArgs,
    },
    /// Send a `log` event to the target, and tell whether it was taken.
    Test { name: String },
    /// Let the events wait in the event log.
    Pause { name: String },
    /// Go on where a pause began.
    Resume { name: String },
    /// Deliver the events since a time again.
    Replay {
        name: String,
        /// A time like 2026-11-20T12:00:00Z.
        #[arg(long, value_name = "TIME")]
        since: String,
    },
    /// List the events that the target did not take while it took others.
    SetAside {
        name: String,
        #[command(flatten)]
        list: ListArgs,
    },
    /// Send the events that are set aside again.
    Resend {
        name: String,
        /// Only the event with this number.
        #[arg(long, value_name = "NUMBER")]
        event: Option<u64>,
    },
    /// Give up on the events that are set aside.
    Discard {
        name: String,
        /// Only the event with this number.
        #[arg(long, value_name = "NUMBER")]
        event: Option<u64>,
        #[command(flatten)]
        sure: Confirmation,
    },
    /// Give up on the event at which an integration fails.
    Skip { name: String },
    /// Delete an integration.
    Delete {
        name: String,
        #[command(flatten)]
        sure: Confirmation,
    },
}

pub(super) fn run(
    command: IntegrationCommand,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    use IntegrationCommand as C;
    let pause = |name: &str, is_paused: bool| {
        change(client, &one(name), "integration", |it| it["isPaused"] = is_paused.into())
    };
    match command {
        C::List { list, application } => {
            let query = list.query(&[("applicationId", application)]);
            let all = client.get(&format!("{INTEGRATIONS}{query}"))?;
            out.list(&all, &COLUMNS)?;
            all["result"].as_array().into_iter().flatten().try_for_each(|it| tell_unlisted(out, it))
        }
        C::Get { name } => out.object(&client.get(&one(&name))?),
        C::Add { name, application, endpoint, influxdb, thingsboard, target } => {
            let kind = if influxdb {
                "INFLUX_DB"
            } else if thingsboard {
                "THINGS_BOARD"
            } else {
                kind_of(&endpoint)
            };
            let mut new = json!({"name": name, "applicationId": application, "url": endpoint});
            new["kind"] = kind.into();
            target.put_into(&mut new);
            let response = client.post(INTEGRATIONS, &json!({"integration": new}))?;
            out.done(&format!("integration {name}: {}", id(&response)), &response)
        }
        C::Update { name, endpoint, target } => {
            let response = change(client, &one(&name), "integration", |it| {
                set(it, &[("url", text(endpoint.as_ref()))]);
                target.put_into(it);
            })?;
            out.done(&format!("integration {name} changed"), &response)
        }
        C::Test { name } => test(client, out, &name),
        C::Pause { name } => out.done(&format!("integration {name} paused"), &pause(&name, true)?),
        C::Resume { name } => {
            out.done(&format!("integration {name} resumed"), &pause(&name, false)?)
        }
        C::Replay { name, since } => {
            let response = client.post(&(one(&name) + "/replay"), &json!({"since": since}))?;
            out.done(&format!("integration {name} delivers again since {since}"), &response)
        }
        C::Skip { name } => {
            let position = client.get(&one(&name))?["position"].take();
            let response = client.post(&(one(&name) + "/skip"), &json!({"position": position}))?;
            out.done(&format!("integration {name} skips event {position}"), &response)
        }
        C::SetAside { name, list } => {
            let path = format!("{}/set-aside{}", one(&name), list.query(&[]));
            out.list(&client.get(&path)?, &SET_ASIDE_COLUMNS)?;
            tell_unlisted(out, &client.get(&one(&name))?)
        }
        C::Resend { name, event } => {
            let response = client.post(&(one(&name) + "/resend"), &json!({"sequence": event}))?;
            out.done(&format!("integration {name} sends {} again", chosen(event)), &response)?;
            tell_unlisted(out, &client.get(&one(&name))?)
        }
        C::Discard { name, event, sure } => {
            sure.confirm(out, &format!("{} of integration {name}", chosen(event)), || Ok(vec![]))?;
            let response = client.post(&(one(&name) + "/discard"), &json!({"sequence": event}))?;
            out.done(&format!("integration {name} gives up on {}", chosen(event)), &response)
        }
        C::Delete { name, sure } => delete(client, out, &name, sure),
    }
}

/// Says how to send the events for which the list of those that are set aside had no room.
fn tell_unlisted(out: &Printer, status: &Value) -> Result<(), CliError> {
    let Some(since) = status["unlistedSince"].as_str().filter(|_| !out.json) else { return Ok(()) };
    let name = clean(status["integration"]["name"].as_str().unwrap_or_default());
    out.line(&format!(
        "{name} has set more events aside than it lists. To send those, replay it since {since}."
    ))
}

fn one(name: &str) -> String {
    format!("{INTEGRATIONS}/{}", part(name))
}

fn chosen(event: Option<u64>) -> String {
    event.map_or("the set-aside events".to_owned(), |number| format!("event {number}"))
}

fn test(client: &Client, out: &Printer, name: &str) -> Result<(), CliError> {
    let response = client.post(&(one(name) + "/test"), &json!({}))?;
    let from = response["node"].as_str().map(|node| format!(" (sent by {})", clean(node)));
    let from = from.unwrap_or_default();
    match response["error"].as_str().filter(|error| !error.is_empty()) {
        Some(error) => Err(CliError::Serve(format!("the test has failed: {}{from}", clean(error)))),
        None => out.done(&format!("the target has taken the event{from}"), &response),
    }
}

fn delete(client: &Client, out: &Printer, name: &str, sure: Confirmation) -> Result<(), CliError> {
    let status = client.get(&one(name))?;
    let mut lost = Vec::new();
    if status["lagSeconds"] != 0 {
        let position = &status["position"];
        lost.push(format!(
            "its place in the event log: the events from {position} on are not delivered"
        ));
    }
    if status["setAside"].as_u64().is_some_and(|count| count > 0) {
        lost.push(format!("its list of {} events that are set aside", status["setAside"]));
    }
    sure.confirm(out, &format!("integration {name}"), || Ok(lost.clone()))?;
    let with: String = lost.iter().map(|it| format!(", with {it}")).collect();
    out.done(&format!("integration {name} deleted{with}"), &client.delete(&one(name))?)
}
