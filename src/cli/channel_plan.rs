//! `tern channel-plan`, and the plans that `tern gateway plan` proposes.

use clap::{Args, Subcommand};
use client::{CliError, Client, part, query};
use serde_json::{Value, json};

use super::delete::Confirmation;
use super::network::{ListArgs, change, set, text};
use super::print::Printer;

const PLANS: &str = "/api/v1/channel-plans";
const WEEK_MICROS: i64 = 7 * 24 * 3_600 * 1_000_000;
const COLUMNS: [(&str, &str); 4] = [
    ("NAME", "/name"),
    ("REGION", "/region"),
    ("CHANNELS", "/channels"),
    ("BUILT IN", "/isBuiltIn"),
];

#[derive(Clone, Debug, Args)]
pub(super) struct PlanArgs {
    /// Uplink channels in US915, AU915 and CN470, like 8-15+65.
    #[arg(long)]
    channels: Option<String>,
    /// Channels beyond the defaults in the other regions, like 867.1,867.3; "" for none.
    #[arg(long, value_name = "MHZ", value_parser = frequencies)]
    extra_channels: Option<Value>,
    /// RX1 frequencies by channel, like 0=869.1,1=869.1; "" for none.
    #[arg(long, value_name = "CHANNEL=MHZ", value_parser = rx1_channels)]
    rx1_channels: Option<Value>,
    /// Time from the end of an uplink to RX1.
    #[arg(long, value_name = "SECONDS")]
    rx1_delay: Option<u8>,
    /// Data rate offset of RX1.
    #[arg(long, value_name = "N")]
    rx1_dr_offset: Option<u8>,
    /// Data rate of RX2.
    #[arg(long, value_name = "DR")]
    rx2_dr: Option<u8>,
    /// Frequency of RX2.
    #[arg(long, value_name = "MHZ", value_parser = hertz)]
    rx2_frequency: Option<u32>,
    /// Whether an uplink may last at most 400 ms (AS923, AU915).
    #[arg(long, value_name = "BOOL")]
    uplink_dwell_time: Option<bool>,
    /// Whether a downlink may last at most 400 ms (AS923).
    #[arg(long, value_name = "BOOL")]
    downlink_dwell_time: Option<bool>,
    /// The highest EIRP of a device (AS923, AU915).
    #[arg(long, value_name = "DBM")]
    max_eirp: Option<i8>,
    /// Description in free text.
    #[arg(long)]
    description: Option<String>,
}

/// Reads a frequency in megahertz, or in hertz if it is that large.
fn hertz(text: &str) -> Result<u32, String> {
    let wrong = || format!("`{text}` is no frequency: write megahertz, like 867.1");
    let number: f64 = text.trim().parse().map_err(|_| wrong())?;
    format!("{:.0}", if number < 1e6 { number * 1e6 } else { number }).parse().map_err(|_| wrong())
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split([',', ';', ' ']).filter(|word| !word.is_empty())
}

fn frequencies(text: &str) -> Result<Value, String> {
    words(text).map(hertz).collect()
}

fn rx1_channels(text: &str) -> Result<Value, String> {
    let one = |word: &str| {
        let pair = word.split_once('=').and_then(|(at, mhz)| Some((at.parse::<u8>().ok()?, mhz)));
        let (channel, mhz) = pair.ok_or("write CHANNEL=MHZ, like 0=869.1")?;
        Ok(json!({"channel": channel, "frequency": hertz(mhz)?}))
    };
    words(text).map(one).collect()
}

impl PlanArgs {
    fn put_into(self, plan: &mut Value) {
        let fields = [
            ("channels", text(self.channels.as_ref())),
            ("extraChannels", self.extra_channels),
            ("rx1Channels", self.rx1_channels),
            ("rx1Delay", self.rx1_delay.map(Value::from)),
            ("rx1DrOffset", self.rx1_dr_offset.map(Value::from)),
            ("rx2Dr", self.rx2_dr.map(Value::from)),
            ("rx2Frequency", self.rx2_frequency.map(Value::from)),
            ("uplinkDwellTime", self.uplink_dwell_time.map(Value::from)),
            ("downlinkDwellTime", self.downlink_dwell_time.map(Value::from)),
            ("maxEirp", self.max_eirp.map(Value::from)),
            ("description", text(self.description.as_ref())),
        ];
        set(plan, &fields);
    }
}

#[derive(Debug, Subcommand)]
pub(super) enum PlanCommand {
    /// List channel plans. The search also finds a region.
    List(ListArgs),
    /// Show one channel plan.
    Get { name: String },
    /// Make a channel plan.
    #[command(visible_alias = "create")]
    Add {
        name: String,
        /// The region, like EU868.
        #[arg(long, required_unless_present = "from", conflicts_with = "from")]
        region: Option<String>,
        /// Begin with the values of this plan.
        #[arg(long, value_name = "PLAN")]
        from: Option<String>,
        #[command(flatten)]
        plan: PlanArgs,
    },
    /// Change a channel plan. The devices of its profiles are told after their next uplink.
    Update {
        name: String,
        #[command(flatten)]
        plan: PlanArgs,
    },
    /// Delete a channel plan that no profile or gateway has.
    Delete {
        name: String,
        #[command(flatten)]
        sure: Confirmation,
    },
}

pub(super) fn run(command: PlanCommand, client: &Client, out: &Printer) -> Result<(), CliError> {
    use PlanCommand as C;
    let one = |name: &str| format!("{PLANS}/{}", part(name));
    let read = |name: &str| client.get(&one(name)).map(|mut read| read["channelPlan"].take());
    match command {
        C::List(list) => out.list(&client.get(&format!("{PLANS}{}", list.query(&[])))?, &COLUMNS),
        C::Get { name } => out.object(&client.get(&one(&name))?),
        C::Add { name, region, from, plan } => {
            let mut base = from.map_or(Ok(json!({"region": region})), |from| read(&from))?;
            base["name"] = json!(name);
            plan.put_into(&mut base);
            let response = client.post(PLANS, &json!({"channelPlan": base}))?;
            out.done(&format!("channel plan {name} made"), &response)
        }
        C::Update { name, plan } => {
            let response = change(client, &one(&name), "channelPlan", |read| plan.put_into(read))?;
            out.done(&format!("channel plan {name} changed"), &response)
        }
        C::Delete { name, sure } => {
            sure.confirm(out, &format!("channel plan {name}"), || Ok(vec![]))?;
            out.done(&format!("channel plan {name} deleted"), &client.delete(&one(&name))?)
        }
    }
}

/// Lists the plans that have all frequencies on which a gateway has heard accepted uplinks.
pub(super) fn propose(gateway: &str, client: &Client, out: &Printer) -> Result<(), CliError> {
    let now = runtime::SystemClock::start().now().wall;
    let start = clock::WallTime::from_unix_micros(now.unix_micros() - WEEK_MICROS);
    let span = query(&[
        ("start", Some(start.to_string())),
        ("end", Some(now.to_string())),
        ("aggregation", Some("DAY".to_owned())),
    ]);
    let metrics = client.get(&format!("/api/gateways/{}/metrics{span}", part(gateway)))?;
    let sets = metrics["rxPacketsPerFreq"]["datasets"].as_array().into_iter().flatten();
    let heard: Vec<_> =
        sets.filter_map(|set| set["label"].as_str()).filter(|hz| *hz != "0").collect();
    if heard.is_empty() {
        let none = json!({"totalCount": 0, "result": []});
        return out.done("this gateway has heard no accepted uplink in the last week", &none);
    }
    let wanted = query(&[("limit", Some("10".to_owned())), ("frequencies", Some(heard.join(",")))]);
    let plans = client.get(&format!("{PLANS}{wanted}"))?;
    let Some(best) = plans["result"][0]["name"].as_str() else {
        return out.done(&format!("no plan has all of these: {} Hz", heard.join(", ")), &plans);
    };
    out.list(&plans, &COLUMNS)?;
    if out.json {
        return Ok(());
    }
    out.line(&format!(
        "\nif its region is right: tern gateway update {gateway} --channel-plan {best}"
    ))
}
