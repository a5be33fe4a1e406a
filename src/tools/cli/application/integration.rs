//! `tern integration`: delivers the events of an application to another server.

use api::ops;
use api::wire::{
    Integration, IntegrationDetails, IntegrationKind, ListQuery, Replay, SetAsideChoice, Skip,
};
use clap::{Args, Subcommand};
use client::{CliError, Client};
use clock::WallTime;

use crate::args::options::{ListArgs, set};
use crate::args::values::{past_time, seconds};
use crate::delete::Confirmation;
use crate::print::{Printer, cells, clean};

#[derive(Debug, Args)]
pub(crate) struct TargetArgs {
    /// A header of each request, like 'Authorization: Bearer abc'; an empty value removes it.
    #[arg(long = "header", value_name = "NAME: VALUE", value_parser = header)]
    headers: Vec<(String, String)>,
    /// The key that signs requests as Standard Webhooks; "" for none.
    #[arg(long, value_name = "SECRET")]
    signing_secret: Option<String>,
    /// The kinds of event, like up,join; "" for all.
    #[arg(long, value_name = "KINDS")]
    events: Option<String>,
    /// The form of events, for webhooks and brokers.
    #[arg(long, value_parser = ["json", "protobuf"], ignore_case = true)]
    encoding: Option<String>,
    /// The MQTT topic, AMQP routing key or Kafka key, like 'lora/{{dev_eui}}/{{event}}'.
    #[arg(long, value_name = "TEMPLATE")]
    topic: Option<String>,
    /// The MQTT topic of downlinks, like 'lora/{{dev_eui}}/down'; `off` for none.
    #[arg(long, value_name = "TEMPLATE")]
    command_topic: Option<String>,
    /// CA file (PEM) for the target's certificate; "" for the system's.
    #[arg(long, value_name = "FILE", value_parser = pem)]
    target_ca: Option<String>,
    /// The certificate to show to the target, as PEM; "" for none.
    #[arg(long, value_name = "FILE", value_parser = pem)]
    target_cert: Option<String>,
    /// The private key of that certificate, as PEM; "" for none.
    #[arg(long, value_name = "FILE", value_parser = pem)]
    target_key: Option<String>,
    /// How long a request may take; 30s by default.
    #[arg(long, value_name = "DURATION", value_parser = seconds::<u32>)]
    target_timeout: Option<u32>,
    /// Give a web hook JSON arrays of up to N events. 0 for single events.
    #[arg(long, value_name = "N")]
    events_per_request: Option<u32>,
    /// Whether events have only ChirpStack's fields, for parsers that refuse others.
    #[arg(long, value_name = "true|false")]
    strict: Option<bool>,
    /// Whether an MQTT broker gets Home Assistant's discovery and values, in place of events.
    #[arg(long, value_name = "true|false")]
    home_assistant: Option<bool>,
    /// The site whose nodes deliver uplinks also without a quorum; "" for none.
    #[arg(long, value_name = "NAME")]
    site: Option<String>,
}

fn pem(path: &str) -> Result<String, String> {
    if path.is_empty() {
        Ok(String::new())
    } else {
        crate::application::codec::read(path.as_ref()).map_err(|error| error.to_string())
    }
}

/// Returns the kind of target that a URL has.
fn kind_of(url: &str) -> IntegrationKind {
    match url.trim().split(':').next().unwrap_or_default().to_lowercase().as_str() {
        "postgres" | "postgresql" => IntegrationKind::Postgresql,
        "mqtt" | "mqtts" | "tcp" | "ssl" => IntegrationKind::Mqtt,
        "amqp" | "amqps" => IntegrationKind::Amqp,
        "kafka" | "kafkas" => IntegrationKind::Kafka,
        _ => IntegrationKind::Http,
    }
}

fn header(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once([':', '=']).ok_or("write 'NAME: VALUE'")?;
    Ok((name.trim().to_owned(), value.trim().to_owned()))
}

impl TargetArgs {
    fn put_into(self, integration: &mut Integration) {
        for (name, value) in self.headers {
            integration.headers.retain(|other, _| !other.eq_ignore_ascii_case(&name));
            integration.headers.extend((!value.is_empty()).then_some((name, value)));
        }
        if let Some(events) = self.events {
            let kinds = events.split([',', ' ']).filter(|kind| !kind.is_empty());
            integration.events = kinds.map(str::to_owned).collect();
        }
        set(&mut integration.signing_secret, self.signing_secret);
        set(&mut integration.encoding, self.encoding);
        set(&mut integration.topic, self.topic);
        set(&mut integration.command_topic, self.command_topic);
        set(&mut integration.ca_certificate, self.target_ca);
        set(&mut integration.client_certificate, self.target_cert);
        set(&mut integration.client_key, self.target_key);
        set(&mut integration.timeout_seconds, self.target_timeout);
        set(&mut integration.events_per_request, self.events_per_request);
        set(&mut integration.is_strict, self.strict);
        set(&mut integration.is_home_assistant, self.home_assistant);
        set(&mut integration.site, self.site);
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum IntegrationCommand {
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
        /// A time like 2026-11-20T12:00:00Z, 2026-11-20, or 2h for two hours ago.
        #[arg(long, value_name = "TIME", value_parser = past_time)]
        since: WallTime,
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

pub(crate) fn run(
    command: IntegrationCommand,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    use IntegrationCommand as C;
    match command {
        C::List { list, application } => list_integrations(client, out, &list, application),
        C::Get { name } => {
            let status = client.call(ops::GetIntegration(name))?;
            tell_unknown_site(client, status.integration.site.as_deref());
            out.object(&status.json)
        }
        C::Add { name, application, endpoint, influxdb, thingsboard, target } => {
            let kind = if influxdb {
                IntegrationKind::InfluxDb
            } else if thingsboard {
                IntegrationKind::ThingsBoard
            } else {
                kind_of(&endpoint)
            };
            let mut integration = Integration {
                name: name.clone(),
                application_id: application,
                url: endpoint,
                kind,
                ..Integration::default()
            };
            let site = target.site.clone();
            target.put_into(&mut integration);
            let created = client.call(ops::CreateIntegration(Box::new(integration)))?;
            tell_unknown_site(client, site.as_deref());
            out.done(&format!("integration {name}: {}", created.id), &created.json)
        }
        C::Update { name, endpoint, target } => {
            let site = target.site.clone();
            update(client, out, &name, "changed", |stored| {
                set(&mut stored.url, endpoint);
                target.put_into(stored);
            })
            .inspect(|()| tell_unknown_site(client, site.as_deref()))
        }
        C::Test { name } => test(client, out, name),
        C::Pause { name } => update(client, out, &name, "paused", |stored| stored.is_paused = true),
        C::Resume { name } => {
            update(client, out, &name, "resumed", |stored| stored.is_paused = false)
        }
        C::Replay { name, since } => {
            let text = format!("integration {name} delivers again since {since}");
            let replay = Replay { since: Some(since), redecode: None };
            out.done(&text, &client.call(ops::ReplayIntegration(name, replay))?.json)
        }
        C::Skip { name } => {
            let position = client.call(ops::GetIntegration(name.clone()))?.position;
            let text = format!("integration {name} skips event {position}");
            out.done(&text, &client.call(ops::SkipEvent(name, Skip { position }))?.json)
        }
        C::SetAside { name, list } => list_set_aside(client, out, name, &list),
        C::Resend { name, event } => {
            let text = format!("integration {name} sends {} again", chosen(event));
            let call = ops::ResendSetAside(name.clone(), SetAsideChoice { sequence: event });
            out.done(&text, &client.call(call)?.json)?;
            tell_unlisted(out, &client.call(ops::GetIntegration(name))?.body)
        }
        C::Discard { name, event, sure } => {
            sure.confirm(out, &format!("{} of integration {name}", chosen(event)), || Ok(vec![]))?;
            let text = format!("integration {name} gives up on {}", chosen(event));
            let call = ops::DiscardSetAside(name, SetAsideChoice { sequence: event });
            out.done(&text, &client.call(call)?.json)
        }
        C::Delete { name, sure } => delete(client, out, &name, sure),
    }
}

/// Says so if no member is at the site, unless the caller may not see the members.
fn tell_unknown_site(client: &Client, site: Option<&str>) {
    let Some(site) = site.map(str::trim).filter(|site| !site.is_empty()) else { return };
    let Ok(cluster) = client.call(ops::GetCluster) else { return };
    if cluster.members.iter().all(|member| member.site != site) {
        eprintln!(
            "note: no member is at the site {}: set node.site on a node there, or correct --site",
            clean(site)
        );
    }
}

fn list_integrations(
    client: &Client,
    out: &Printer,
    list: &ListArgs,
    application: Option<String>,
) -> Result<(), CliError> {
    let page = client.call(ops::ListIntegrations(list.query(), application.unwrap_or_default()))?;
    if out.json {
        return out.object(&page.json);
    }
    // Without the names, the table shows the ids.
    let applications = client.all(ops::ListApplications, ListQuery::default()).unwrap_or_default();
    let heads = [
        "ID",
        "NAME",
        "APPLICATION",
        "KIND",
        "PAUSED",
        "NODE",
        "DELIVERED",
        "SKIPPED",
        "SET ASIDE",
        "LAG (s)",
        "ERROR",
    ];
    out.page(&page, heads, |status| {
        let Integration { id, name, application_id, kind, is_paused, .. } = &status.integration;
        let application = applications.iter().find(|application| application.id == *application_id);
        cells![
            id,
            name,
            application.map_or(application_id, |application| &application.name),
            kind,
            is_paused,
            status.served_by,
            status.delivered,
            status.skipped,
            status.set_aside,
            status.lag_seconds,
            status.last_error
        ]
    })?;
    page.result.iter().try_for_each(|status| tell_lost(out, status))?;
    page.result.iter().try_for_each(|status| tell_unlisted(out, status))
}

fn update(
    client: &Client,
    out: &Printer,
    name: &str,
    outcome: &str,
    change: impl FnOnce(&mut Integration),
) -> Result<(), CliError> {
    let reply = client.update(ops::GetIntegration(name.into()), |mut read| {
        change(&mut read.integration);
        Ok(ops::UpdateIntegration(Box::new(read.integration), read.updated_at))
    })?;
    out.done(&format!("integration {name} {outcome}"), &reply.json)
}

fn list_set_aside(
    client: &Client,
    out: &Printer,
    name: String,
    list: &ListArgs,
) -> Result<(), CliError> {
    let page = client.call(ops::ListSetAside(name.clone(), list.query()))?;
    out.page(&page, ["EVENT", "TIME", "DEVICE", "RESENDING", "REASON"], |event| {
        cells![event.sequence, event.time, event.dev_eui, event.is_requested, event.reason]
    })?;
    tell_unlisted(out, &client.call(ops::GetIntegration(name))?.body)
}

fn tell_lost(out: &Printer, status: &IntegrationDetails) -> Result<(), CliError> {
    if status.lost == 0 || out.json {
        return Ok(());
    }
    let (name, lost) = (clean(&status.integration.name), status.lost);
    out.line(&format!("{name} has lost up to {lost} events, which the event log has dropped."))
}

/// Says how to send the events for which the list of those that are set aside had no room.
fn tell_unlisted(out: &Printer, status: &IntegrationDetails) -> Result<(), CliError> {
    let Some(since) = status.unlisted_since.filter(|_| !out.json) else { return Ok(()) };
    let name = clean(&status.integration.name);
    out.line(&format!(
        "{name} has set more events aside than it lists. To send those, replay it since {since}."
    ))
}

fn chosen(event: Option<u64>) -> String {
    event.map_or("the set-aside events".to_owned(), |number| format!("event {number}"))
}

fn test(client: &Client, out: &Printer, name: String) -> Result<(), CliError> {
    let result = client.call(ops::TestIntegration(name))?;
    let from = match result.node.as_str() {
        "" => String::new(),
        node => format!(" (sent by {})", clean(node)),
    };
    match result.error.as_str() {
        "" => out.done(&format!("the target has taken the event{from}"), &result.json),
        error => Err(CliError::Serve(format!("the test has failed: {}{from}", clean(error)))),
    }
}

fn delete(client: &Client, out: &Printer, name: &str, sure: Confirmation) -> Result<(), CliError> {
    let status = client.call(ops::GetIntegration(name.into()))?;
    let mut lost = Vec::new();
    if status.lag_seconds != 0 {
        let position = status.position;
        lost.push(format!(
            "its place in the event log: the events from {position} on are not delivered"
        ));
    }
    if status.set_aside > 0 {
        lost.push(format!("its list of {} events that are set aside", status.set_aside));
    }
    sure.confirm(out, &format!("integration {name}"), || Ok(lost.clone()))?;
    let with: String = lost.iter().map(|loss| format!(", with {loss}")).collect();
    let reply = client.call(ops::DeleteIntegration(name.into()))?;
    out.done(&format!("integration {name} deleted{with}"), &reply.json)
}
