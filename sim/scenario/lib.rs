//! Reads and writes scenarios. A scenario is a TOML file that describes a simulated run, for
//! example:
//!
//! ```toml
//! title = "Power goes while an uplink is being decided"
//! duration = "2m"
//! settle = "30s"
//!
//! [gateways]
//! count = 2
//! hears = 0.9
//!
//! [devices]
//! count = 3
//!
//! [workload]
//! uplink_every = "10s..20s"
//! confirmed = 0.5
//!
//! [[fault]]
//! kind = "power_cut"
//! node = "n1"
//! at = "20s..80s"
//! lasts = "2s..5s"
//!
//! [expect]
//! joined = 3
//! ```
//!
//! [`Scenario::parse`] reads a scenario. The parser rejects unknown keys and invalid values, with
//! an error that gives the file, the line and the most similar known key. [`Scenario::to_toml`]
//! writes a scenario. The module [`page`] generates the JSON schema of scenario files, and a page
//! that explains every key. This crate only describes scenarios; the `sim` crate runs them.

mod capabilities;
mod check;
mod draw;
mod error;
mod fault;
mod fault_key;
mod history;
mod integrations;
mod join_server;
pub mod page;
mod partition;
mod partner;
mod tables;
mod value;

use std::path::Path;

use schemars::JsonSchema;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

pub use capabilities::{Capabilities, ClassB, Fuota, LoRaWan1_1, Multicast, selects};
pub use draw::Feature;
pub use error::ScenarioError;
pub use fault::{Fault, FaultKind, Promise, Reach, Shape};
pub use fault_key::Key;
pub use history::History;
pub use integrations::Integrations;
pub use join_server::JoinServer;
pub use partner::Partner;
pub use tables::{
    Admins, Bounds, Callers, Clients, DeviceVersion, Devices, Disk, Expect, GatewayProtocol,
    Gateways, Link, Network, Nodes, Workload,
};
pub use value::{NumberRange, Share, Span, SpanRange};

/// Maximum size of a scenario file in bytes.
pub const TEXT_LEN_MAX: usize = 256 * 1024;

/// The content of a scenario file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Scenario {
    /// A one-line description of what the scenario tests.
    pub title: String,
    /// The length of the run's main phase, in simulated time. During this phase, the workload runs
    /// and faults are injected.
    pub duration: Span,
    /// How long the simulation keeps running without faults after `duration` has elapsed, so that
    /// queued messages can be delivered.
    #[serde(default = "default_settle")]
    pub settle: Span,
    /// Whether a run takes so long that `make test` leaves the scenario to `make test-full`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub long: bool,
    /// Whether the faults that are in force at the end of `duration` stay while every device is
    /// called for the first time (invariant V7).
    #[serde(default, skip_serializing_if = "is_default")]
    pub steady: bool,
    /// Whether the faults may destroy a majority of the copies. Few invariants hold after that.
    #[serde(default, skip_serializing_if = "is_default")]
    pub disaster: bool,
    /// Each seed draws one of these numbers, and then so many of the faults that fit its features.
    /// By default, a run has all faults.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fault_counts: Vec<u8>,
    /// Seeds that `cargo sim pinned` runs, too. `cargo sim shrink` notes its seed here.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub seeds: Vec<u64>,
    /// The name of a deliberate bug to enable in the server for this scenario. Run
    /// `cargo sim sabotage` to list the available bugs.
    pub plant: Option<String>,
    /// Name of the invariant checker that is expected to report a violation in this scenario. The
    /// run fails if the expected violation is not reported.
    pub violates: Option<String>,
    /// The nodes of the cluster.
    #[serde(default, skip_serializing_if = "is_default")]
    pub nodes: Nodes,
    /// The properties of the network links between all hosts.
    #[serde(default, skip_serializing_if = "is_default")]
    pub network: Network,
    /// The disks of the nodes.
    #[serde(default, skip_serializing_if = "is_default")]
    pub disk: Disk,
    /// The gateways.
    #[serde(default, skip_serializing_if = "is_default")]
    pub gateways: Gateways,
    /// The devices.
    #[serde(default, skip_serializing_if = "is_default")]
    pub devices: Devices,
    /// Devices with LoRaWAN 1.1 (invariant S33).
    #[serde(default, skip_serializing_if = "is_default")]
    pub lorawan_1_1: LoRaWan1_1,
    /// Devices of class B (invariant S34).
    #[serde(default, skip_serializing_if = "is_default")]
    pub class_b: ClassB,
    /// Multicast groups (invariant S35).
    #[serde(default, skip_serializing_if = "is_default")]
    pub multicast: Multicast,
    /// Firmware updates (invariant S36).
    #[serde(default, skip_serializing_if = "is_default")]
    pub fuota: Fuota,
    /// The MQTT clients.
    #[serde(default, skip_serializing_if = "is_default")]
    pub clients: Clients,
    /// Simulated API clients. The simulator checks that the API responses to these clients are
    /// linearizable.
    #[serde(default, skip_serializing_if = "is_default")]
    pub callers: Callers,
    /// Simulated administrators, who change objects with `ifUpdatedAt`, move and delete devices in
    /// batches, log out, and read what is gathered from all nodes (invariants S24 to S28).
    #[serde(default, skip_serializing_if = "is_default")]
    pub admins: Admins,
    /// The nodes' history, and the operators who use it (invariants S18, S30 and V3).
    #[serde(default, skip_serializing_if = "is_default")]
    pub history: History,
    /// The integrations of the devices' application, and their targets (invariant S32).
    #[serde(default, skip_serializing_if = "is_default")]
    pub integrations: Integrations,
    /// An outside join server, which has the root keys of some devices (invariant S40).
    #[serde(default, skip_serializing_if = "is_default")]
    pub join_server: JoinServer,
    /// A roaming partner, with a gateway and devices of its own (invariant S41).
    #[serde(default, skip_serializing_if = "is_default")]
    pub partner: Partner,
    /// Specifies which messages the devices and applications send, and how often.
    #[serde(default, skip_serializing_if = "is_default")]
    pub workload: Workload,
    /// The features that only some seeds have. They are applied in their order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub feature: Vec<Feature>,
    /// Overrides of the `[network]` settings for individual links.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub link: Vec<Link>,
    /// The faults that occur during the run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fault: Vec<Fault>,
    /// Minimum counts that a run must reach in order to pass, for example the number of devices
    /// that have joined. The invariants are checked in every run, regardless of these expectations.
    #[serde(default, skip_serializing_if = "is_default")]
    pub expect: Expect,
    /// Limits on how long recovery can take and how much memory a node can use.
    #[serde(default, skip_serializing_if = "is_default")]
    pub bounds: Bounds,
}

fn default_settle() -> Span {
    Span(std::time::Duration::from_secs(30))
}

fn is_default<T: Default + PartialEq>(table: &T) -> bool {
    *table == T::default()
}

impl Scenario {
    /// Reads a scenario file.
    ///
    /// Errors: the file cannot be read, is not TOML, or contains an unknown key or an impossible
    /// value. The error names the file and the line. For an unknown key, the error also names the
    /// most similar known key.
    pub fn load(path: &Path) -> Result<Self, ScenarioError> {
        let name = path.display().to_string();
        let text = std::fs::read_to_string(path)
            .map_err(|error| ScenarioError::Read { file: name.clone(), why: error.to_string() })?;
        Self::parse(&name, &text)
    }

    /// Reads a scenario from `text`. `file` is the file name to use in error messages.
    ///
    /// Errors: the same as for [`Self::load`].
    pub fn parse(file: &str, text: &str) -> Result<Self, ScenarioError> {
        if text.len() > TEXT_LEN_MAX {
            return Err(ScenarioError::TooLarge { file: file.to_owned(), len: text.len() });
        }
        let scenario: Self =
            toml::from_str(text).map_err(|error| ScenarioError::from_toml(file, text, &error))?;
        check::scenario(file, &scenario, &LineNumbers::of(text))?;
        Ok(scenario)
    }

    /// Converts the scenario to the text of a scenario file, without comments. [`Self::parse`]
    /// converts this text back to an equal scenario.
    ///
    /// Serialization never fails for a scenario that was read from a file.
    pub fn to_toml(&self) -> Result<String, toml::ser::Error> {
        toml::to_string_pretty(self)
    }

    /// Returns the names of all simulated hosts: first the nodes, then the gateways, then the MQTT
    /// clients.
    pub fn hosts(&self) -> Vec<String> {
        named("n", self.nodes.count)
            .chain(named("gw", self.gateways.total()))
            .chain(named("app", self.clients.total()))
            .collect()
    }
}

/// Returns the names `prefix1`, `prefix2`, ...
pub(crate) fn named(prefix: &'static str, count: u32) -> impl Iterator<Item = String> {
    (1..=count).map(move |number| format!("{prefix}{number}"))
}

/// Records the line number of each `[[fault]]` and `[[link]]` table in a scenario file. Validation
/// runs after parsing, and uses these line numbers in its error messages.
pub(crate) struct LineNumbers {
    pub(crate) faults: Vec<usize>,
    pub(crate) links: Vec<usize>,
}

impl LineNumbers {
    fn of(text: &str) -> Self {
        #[derive(Deserialize)]
        struct Tables {
            #[serde(default)]
            fault: Vec<toml::Spanned<IgnoredAny>>,
            #[serde(default)]
            link: Vec<toml::Spanned<IgnoredAny>>,
        }
        let lines = |tables: &[toml::Spanned<IgnoredAny>]| {
            tables.iter().map(|table| error::line_of(text, table.span().start)).collect()
        };
        toml::from_str::<Tables>(text).map_or_else(
            |_| Self { faults: Vec::new(), links: Vec::new() },
            |tables| Self { faults: lines(&tables.fault), links: lines(&tables.link) },
        )
    }
}
