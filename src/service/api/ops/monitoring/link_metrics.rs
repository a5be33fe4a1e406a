//! ChirpStack's metrics of a device's link and of a gateway, computed from their graphs.
//!
//! Source: `get_link_metrics` in `chirpstack/src/api/device.rs` and `get_metrics` in
//! `chirpstack/src/api/gateway.rs` of the chirpstack/chirpstack repository, for titles and labels.

use store::model::{DeviceProfile, Measurement};

use super::history::time_range;
use crate::ApiError;
use crate::context::RequestContext;
use crate::endpoint::{ApiResult, endpoint};
use crate::history_queries::graph::GraphQuery;
use crate::history_queries::measurements::{MEANS, SUMS};
use crate::http::Params;
use crate::wire::{
    AggregatedMetric, DeviceLinkMetrics, DeviceMetrics, GatewayMetrics, Graph, GraphSeries,
    MetricDataset, Resolution,
};

const QUERY: &[&str] = &["start", "end", "aggregation"];

/// Fetch the link metrics of a device, by its DevEUI or name.
#[endpoint(PerObject, AlwaysLocal, GET "/api/devices/{devEui}/link-metrics" {
    summary: "Frames, signal and errors over time.",
    query: QUERY,
    parse: |params| Ok(Self(params.path("devEui"), query(params)?)),
})]
async fn get_link_metrics(
    cx: RequestContext,
    device: String,
    query: GraphQuery,
) -> ApiResult<DeviceLinkMetrics> {
    let owner = cx.device_owner(cx.device(&device)?.0)?;
    cx.graph(owner, query).await.map(of_device)
}

/// Fetch the decoded numbers of a device, by its DevEUI or name.
#[endpoint(PerObject, AlwaysLocal, GET "/api/devices/{devEui}/metrics" {
    summary: "Decoded numbers over time.",
    query: QUERY,
    parse: |params| Ok(Self(params.path("devEui"), query(params)?)),
})]
async fn get_device_metrics(
    cx: RequestContext,
    device: String,
    query: GraphQuery,
) -> ApiResult<DeviceMetrics> {
    let (device, _) = cx.device(&device)?;
    let graph = cx.graph(cx.device_owner(device)?, query).await?;
    Ok(measurements(graph, cx.state.device_profile(device.device_profile_id)))
}

/// Fetch the metrics of a gateway, by its EUI or name.
#[endpoint(PerObject, AlwaysLocal, GET "/api/gateways/{gatewayId}/metrics" {
    summary: "Frames received and sent over time.",
    query: QUERY,
    parse: |params| Ok(Self(params.path("gatewayId"), query(params)?)),
})]
async fn get_gateway_metrics(
    cx: RequestContext,
    gateway: String,
    query: GraphQuery,
) -> ApiResult<GatewayMetrics> {
    let owner = cx.gateway_owner(cx.gateway(&gateway)?)?;
    cx.graph(owner, query).await.map(of_gateway)
}

/// Parses the range, and the enum `Aggregation` by name or number.
fn query(params: &Params) -> ApiResult<GraphQuery> {
    let resolution = match params.text("aggregation").trim().to_ascii_uppercase().as_str() {
        "" | "0" | "HOUR" => Resolution::Hour,
        "1" | "DAY" => Resolution::Day,
        "2" | "MONTH" => Resolution::Month,
        "3" | "MINUTE" => Resolution::Minute,
        _ => return Err(ApiError::invalid("aggregation", "HOUR, DAY, MONTH or MINUTE is needed")),
    };
    Ok(GraphQuery { range: time_range(params)?, resolution: Some(resolution) })
}

fn of_device(graph: Graph) -> DeviceLinkMetrics {
    DeviceLinkMetrics {
        rx_packets: metric(&graph, "Received", &[("uplinks", "rx_count")]),
        gw_rssi: metric(&graph, "RSSI", &[("rssi", "rssi")]),
        gw_snr: metric(&graph, "SNR", &[("snr", "snr")]),
        rx_packets_per_freq: metric(&graph, "Received / frequency", &[("uplinksByFrequency", "")]),
        rx_packets_per_dr: metric(&graph, "Received / DR", &[("uplinksByDr", "")]),
        errors: metric(&graph, "Errors", &[("errors", "")]),
        coverage: graph.coverage,
    }
}

fn measurements(graph: Graph, profile: Option<&DeviceProfile>) -> DeviceMetrics {
    let metric = |GraphSeries { key, values, .. }: GraphSeries| {
        let Measurement { name, kind, .. } = Measurement::of(profile, &key);
        let data = values.into_iter().map(|value| value.unwrap_or(0.0)).collect();
        let is_kept = matches!(kind.as_str(), "COUNTER" | "ABSOLUTE");
        let metric = AggregatedMetric {
            name,
            timestamps: graph.times.clone(),
            datasets: vec![MetricDataset { label: key.clone(), data }],
            kind: if is_kept { kind } else { "GAUGE".to_owned() },
        };
        (key, metric)
    };
    // The sums come after the means, and replace those of their keys.
    let measured = graph.series.into_iter().filter(|one| one.name == MEANS || one.name == SUMS);
    DeviceMetrics {
        metrics: measured.map(metric).collect(),
        coverage: graph.coverage,
        ..Default::default()
    }
}

fn of_gateway(graph: Graph) -> GatewayMetrics {
    let statuses = [("downlinks", "OK"), ("failedDownlinks", "FAILED")];
    let mut by_status = metric(&graph, "TX packets / status", &statuses);
    by_status.datasets.retain(|one| one.data.iter().any(|count| *count > 0.0));
    let by_key = |title, name| metric(&graph, title, &[(name, "")]);
    GatewayMetrics {
        rx_packets: metric(&graph, "Received", &[("received", "rx_count")]),
        tx_packets: metric(&graph, "Transmitted", &[("downlinks", "tx_count")]),
        tx_packets_per_freq: by_key("Transmitted / frequency", "downlinksByFrequency"),
        rx_packets_per_freq: by_key("Received / frequency", "uplinksByFrequency"),
        tx_packets_per_dr: by_key("Transmitted / DR", "downlinksByDr"),
        rx_packets_per_dr: by_key("Received / DR", "uplinksByDr"),
        tx_packets_per_status: by_status,
        coverage: graph.coverage,
    }
}

/// * `labels`: the names of the series to show, each with the label for a series without a key.
fn metric(graph: &Graph, title: &str, labels: &[(&str, &str)]) -> AggregatedMetric {
    let dataset = |series: &GraphSeries| {
        let (_, label) = labels.iter().find(|(name, _)| *name == series.name)?;
        let data = series.values.iter().map(|value| value.unwrap_or(0.0)).collect();
        Some(MetricDataset { label: format!("{label}{}", series.key), data })
    };
    AggregatedMetric {
        name: title.to_owned(),
        timestamps: graph.times.clone(),
        datasets: graph.series.iter().filter_map(dataset).collect(),
        kind: "ABSOLUTE".to_owned(),
    }
}
