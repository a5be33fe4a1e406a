//! The gauges of firmware updates. They come from the replicated state, so all nodes agree.

use std::collections::BTreeMap;

use reports::Metric;
use reports::metrics::{catalog, number};
use store::State;

pub(crate) fn export(state: &State) -> [Metric; 2] {
    let (mut devices, mut fragments) = (BTreeMap::new(), Vec::new());
    for deployment in state.fuota_deployments().filter(|one| one.is_running()) {
        for device in state.fuota_devices(deployment.id) {
            *devices.entry(deployment.device_state(device)).or_insert(0_u64) += 1;
        }
        let progress = state.fuota_progress(deployment);
        let left = progress.fragments_total - progress.fragments_sent;
        fragments.push(([deployment.id.to_string()], f64::from(left)));
    }
    let devices =
        devices.into_iter().map(|(state, count)| ([state.name().to_lowercase()], number(count)));
    [catalog::FUOTA_DEVICES.export(devices), catalog::FUOTA_FRAGMENTS_LEFT.export(fragments)]
}
