//! The metrics of devices and gateways in the form of ChirpStack's REST API.
//!
//! Source: `Metric` in `api/proto/common/common.proto`, `GetDeviceLinkMetricsResponse` in
//! `api/proto/api/device.proto` and `GetGatewayMetricsResponse` in `api/proto/api/gateway.proto`
//! of the chirpstack/chirpstack repository.

use std::collections::BTreeMap;

use clock::WallTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::history::Coverage;
use super::schema::Time;

/// One quantity over a range of time.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct AggregatedMetric {
    /// Its title, like `Received / DR`.
    pub name: String,
    /// The start of each period, oldest first.
    #[schemars(with = "Vec<Time>")]
    pub timestamps: Vec<WallTime>,
    /// Its lines.
    pub datasets: Vec<MetricDataset>,
    /// `ABSOLUTE`: each period begins at zero. `GAUGE`: the mean of a decoded number.
    #[schemars(extend("enum" = ["ABSOLUTE", "GAUGE"]))]
    pub kind: String,
}

/// One line of a metric.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MetricDataset {
    /// Its name, or the frequency in hertz, the data rate, the error code or the status.
    pub label: String,
    /// One value for each of `timestamps`. A mean is 0 where nothing was measured.
    pub data: Vec<f64>,
}

/// The numbers that a device's payload codec has decoded, over a range of time.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DeviceMetrics {
    /// The means by the path of the number in `object`, or the sums of an `ABSOLUTE` measurement.
    pub metrics: BTreeMap<String, AggregatedMetric>,
    /// Always empty: texts are not kept.
    pub states: super::Tags,
    /// How far the figures can be trusted.
    #[serde(flatten)]
    pub coverage: Coverage,
}

/// The radio link of a device over a range of time.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DeviceLinkMetrics {
    /// Accepted uplinks.
    pub rx_packets: AggregatedMetric,
    /// Mean signal strength at the best gateway, in dBm.
    pub gw_rssi: AggregatedMetric,
    /// Mean signal-to-noise ratio at the best gateway, in dB.
    pub gw_snr: AggregatedMetric,
    /// Accepted uplinks by frequency.
    pub rx_packets_per_freq: AggregatedMetric,
    /// Accepted uplinks by data rate.
    pub rx_packets_per_dr: AggregatedMetric,
    /// Events of the kind `log`, by their code.
    pub errors: AggregatedMetric,
    /// How far the metrics can be trusted. ChirpStack's API lacks these fields.
    #[serde(flatten)]
    pub coverage: Coverage,
}

/// The traffic of a gateway over a range of time.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct GatewayMetrics {
    /// Frames that the gateway has forwarded, also those of other networks.
    pub rx_packets: AggregatedMetric,
    /// Downlinks that it has accepted.
    pub tx_packets: AggregatedMetric,
    /// Those by frequency.
    pub tx_packets_per_freq: AggregatedMetric,
    /// Accepted uplinks that it has heard, by frequency.
    pub rx_packets_per_freq: AggregatedMetric,
    /// Its downlinks by data rate.
    pub tx_packets_per_dr: AggregatedMetric,
    /// Accepted uplinks that it has heard, by data rate.
    pub rx_packets_per_dr: AggregatedMetric,
    /// Downlinks that it has accepted as `OK`, and all others as `FAILED`.
    pub tx_packets_per_status: AggregatedMetric,
    /// How far the metrics can be trusted. ChirpStack's API lacks these fields.
    #[serde(flatten)]
    pub coverage: Coverage,
}

/// A gateway's airtime in the hour up to each minute, with a line for each limited sub-band.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DutyCycleMetrics {
    /// In percent of what is allowed.
    pub max_load_percentage: AggregatedMetric,
    /// In percent of the hour.
    pub window_percentage: AggregatedMetric,
    /// How far the metrics can be trusted. ChirpStack's API lacks these fields.
    #[serde(flatten)]
    pub coverage: Coverage,
}
