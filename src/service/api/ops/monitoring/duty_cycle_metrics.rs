//! ChirpStack's duty cycle metrics, computed from the air time that the history has of a gateway.
//!
//! Source: `get_duty_cycle_metrics` in `chirpstack/src/api/gateway.rs` of chirpstack/chirpstack.

use std::collections::BTreeMap;

use clock::Duration;
use lorawan::DutyCycle;

use super::history::time_range;
use crate::context::RequestContext;
use crate::endpoint::{ApiResult, endpoint};
use crate::history_queries::graph::{GraphQuery, TimeRange};
use crate::history_queries::series::SENT_AIRTIME_BY_FREQUENCY;
use crate::wire::{AggregatedMetric, DutyCycleMetrics, Graph, MetricDataset, Resolution};

/// The time over which a duty cycle counts.
const WINDOW_MINUTES: usize = 60;
const WINDOW: Duration = Duration::from_hours(1);

/// Fetch how much of its duty cycle a gateway has used, by its EUI or name.
#[endpoint(PerObject, AlwaysLocal, GET "/api/gateways/{gatewayId}/duty-cycle-metrics" {
    summary: "Air time in each sub-band, by the minute.",
    query: &["start", "end"],
    parse: |params| Ok(Self(params.path("gatewayId"), time_range(params)?)),
})]
async fn get_duty_cycle_metrics(
    cx: RequestContext,
    gateway: String,
    range: TimeRange,
) -> ApiResult<DutyCycleMetrics> {
    let gateway = cx.gateway(&gateway)?;
    let region = node::radio_plan(&cx.state, &cx.settings, gateway).ok().map(|it| it.region);
    // Without a plan, only the sub-bands in which it has sent lately are known.
    let id = gateway.gateway_id;
    let recent = cx.backend.with_node(move |node, now| node.airtime_used(now, id)).await?;
    let sub_band_of = move |hertz| {
        let mut recent = recent.iter().map(|one| one.sub_band);
        let known = recent.find(|one| (one.from_hz..=one.to_hz).contains(&hertz));
        known.or_else(|| region?.duty_cycle(hertz))
    };
    let range = range.begun_earlier(cx.now.wall, WINDOW.saturating_sub(Duration::from_mins(1)))?;
    let query = GraphQuery { range, resolution: Some(Resolution::Minute) };
    let graph = cx.graph_of(cx.gateway_owner(gateway)?, SENT_AIRTIME_BY_FREQUENCY, query);
    Ok(metrics(graph.await?, sub_band_of))
}

/// * `graph`: microseconds by frequency, from 59 minutes before the first that is shown.
fn metrics(graph: Graph, sub_band_of: impl Fn(u32) -> Option<DutyCycle>) -> DutyCycleMetrics {
    let mut seconds = BTreeMap::new();
    for series in &graph.series {
        let Some(band) = series.key.parse().ok().and_then(&sub_band_of) else { continue };
        let key = (band.from_hz, band.to_hz, band.permille);
        let sums = seconds.entry(key).or_insert_with(|| vec![0.0; graph.times.len()]);
        sums.iter_mut().zip(&series.values).for_each(|(sum, us)| *sum += us.unwrap_or(0.0) / 1e6);
    }
    let metric = |name: &str, is_of_allowed: bool| {
        let dataset = |(&(from, to, permille), minutes): (&(u32, u32, _), &Vec<f64>)| {
            let share = f64::from(permille) / 1_000.0;
            let whole = WINDOW.as_secs_f64() * if is_of_allowed { share } else { 1.0 };
            let hours = minutes.windows(WINDOW_MINUTES);
            let [from, to] = [from, to].map(|hertz| f64::from(hertz) / 1e6);
            MetricDataset {
                label: format!("{from:.2}MHz - {to:.2}MHz: {:.2}%", share * 100.0),
                data: hours.map(|hour| hour.iter().sum::<f64>() / whole * 100.0).collect(),
            }
        };
        AggregatedMetric {
            name: name.to_owned(),
            timestamps: graph.times.iter().skip(WINDOW_MINUTES - 1).copied().collect(),
            datasets: seconds.iter().map(dataset).collect(),
            kind: "ABSOLUTE".to_owned(),
        }
    };
    DutyCycleMetrics {
        max_load_percentage: metric("Percentage of max tx duty-cycle", true),
        window_percentage: metric("Tx duty-cycle", false),
        coverage: graph.coverage,
    }
}

#[cfg(test)]
mod tests {
    use clock::WallTime;

    use super::*;
    use crate::wire::GraphSeries;

    #[test]
    fn air_time_counts_for_an_hour_in_its_sub_band() {
        let series = |key: &str, at| {
            let values = (1..62).map(|minute| Some(if minute == at { 9e6 } else { 0.0 })).collect();
            GraphSeries { key: key.into(), values, ..GraphSeries::default() }
        };
        let series = vec![series("868100000", 1), series("868300000", 60)];
        let graph = Graph { times: vec![WallTime::UNIX_EPOCH; 61], series, ..Graph::default() };
        let region = lorawan::Region::from_name("EU868").unwrap();
        let load = metrics(graph, |hertz| region.duty_cycle(hertz)).max_load_percentage;
        assert_eq!((load.timestamps.len(), load.datasets.len()), (2, 1));
        assert_eq!(load.datasets[0].data, [50.0, 25.0]);
    }
}
