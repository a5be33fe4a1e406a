//! The operator's work with firmware updates: starting a deployment, and following its progress.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use api::{Outcome, ops, wire};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use lorawan::DevEui;
use scenario::Capabilities;

use super::World;
use super::operator::{APPLICATION, profiles};
use crate::clocks::virtual_now;
use crate::marks::Mark;
use crate::oracle::{Fact, FuotaFact};
use crate::runtime::sleep_virtual;

/// The operator looks at a deployment this many times in its estimated time.
const LOOKS: u32 = 100;
const PAUSE_MIN: Duration = Duration::from_secs(3);

impl World {
    pub(super) fn start_fuota(self: &Arc<Self>, end: Duration) {
        let mut by_profile = BTreeMap::<Capabilities, Vec<DevEui>>::new();
        for (_, dev_eui, root) in self.devices.iter().filter(|one| one.2.capabilities.fuota) {
            by_profile.entry(root.capabilities).or_default().push(*dev_eui);
        }
        for (can, devices) in by_profile {
            madsim::task::spawn(Arc::clone(self).update(can, devices, end));
        }
    }

    async fn update(self: Arc<Self>, can: Capabilities, devices: Vec<DevEui>, end: Duration) {
        let (table, name) = (&self.scenario.fuota, profiles::name(can, false));
        let mut image = vec![0; table.bytes as usize];
        self.seed.stream(&format!("image {name}")).fill(&mut image);
        let deployment = wire::FuotaDeployment {
            name: name.clone(),
            application_id: APPLICATION.to_owned(),
            device_profile_id: name.clone(),
            multicast_group_type: if can.class_b { "CLASS_B" } else { "CLASS_C" }.to_owned(),
            multicast_class_b_ping_slot_periodicity: self.scenario.class_b.periodicity.into(),
            multicast_dr: table.data_rate.into(),
            unicast_max_retry_count: table.retries,
            fragmentation_redundancy_percentage: table.redundancy,
            payload: STANDARD.encode(&image),
            ..Default::default()
        };
        self.record.observe(Fact::Fuota(FuotaFact::Deploys(image.into(), devices.clone())));
        sleep_virtual(table.at.0).await;
        let ended = match self.deploy(deployment, &devices).await {
            Ok((id, estimate)) => self.follow(&id, estimate, end).await,
            Err(why) => Err(why),
        };
        match (ended, table.tolerance) {
            (Ok(()), _) => {}
            (Err(why), Some(_)) => self.record.unmet(format!("S36: deployment `{name}`: {why}")),
            (Err(why), None) => self.record.note("oper", &format!("deployment `{name}`: {why}")),
        }
    }

    /// Returns the deployment's id and its estimated time.
    async fn deploy(
        &self,
        deployment: wire::FuotaDeployment,
        devices: &[DevEui],
    ) -> Result<(String, Duration), String> {
        let name = deployment.name.clone();
        let made =
            self.operator.make(&ops::CreateFuotaDeployment(Box::new(deployment)).into()).await?;
        let id = if let Some(Outcome::Created(made)) = made { made.id } else { name };
        for some in devices.chunks(1_000) {
            let devices = some.iter().map(DevEui::to_string).collect();
            self.operator
                .make(&ops::AddFuotaDevices { deployment: id.clone(), devices }.into())
                .await?;
        }
        let answer = self.operator.make(&ops::GetFuotaEstimate(id.clone()).into()).await?;
        let Some(Outcome::FuotaEstimate(estimate)) = answer else {
            return Err("an estimate was asked for, and something else came".to_owned());
        };
        self.record.note("oper", &format!("starts a deployment: {estimate:?}"));
        self.operator.make(&ops::StartFuotaDeployment(id.clone()).into()).await?;
        Ok((id, Duration::from_secs(estimate.total_seconds)))
    }

    async fn follow(&self, id: &str, estimate: Duration, end: Duration) -> Result<(), String> {
        let (start, mut completed) = (virtual_now(), BTreeSet::new());
        while virtual_now() < end {
            sleep_virtual((estimate / LOOKS).min(end - virtual_now()).max(PAUSE_MIN)).await;
            if self.look_at_deployment(id, &mut completed).await != Some(true) {
                continue;
            }
            let took = virtual_now() - start;
            self.record.note("oper", &format!("the deployment took {took:.0?} of {estimate:?}"));
            if let Some(scenario::Share(tolerance)) = self.scenario.fuota.tolerance {
                self.record.observe(Fact::Fuota(FuotaFact::Ended { estimate, took, tolerance }));
            }
            return Ok(());
        }
        Err("it has not ended".to_owned())
    }

    /// Returns whether the deployment has ended; `None` if no node answers.
    async fn look_at_deployment(&self, id: &str, completed: &mut BTreeSet<DevEui>) -> Option<bool> {
        let get = ops::GetFuotaDeployment { id: id.to_owned(), without_payload: true };
        let Ok(Outcome::FuotaDeployment(details)) = self.operator.call(get.into()).await else {
            return None;
        };
        let all = wire::ListQuery { limit: self.scenario.devices.count, ..Default::default() };
        let list = ops::ListFuotaDevices(id.to_owned(), all);
        let Ok(Outcome::FuotaDevices(list)) = self.operator.call(list.into()).await else {
            return None;
        };
        let (has_ended, mut steps) = (details.completed_at.is_some(), BTreeMap::<_, u32>::new());
        for one in list.result {
            let (device, is_completed) = (one.dev_eui.parse().ok()?, one.state == "COMPLETED");
            let fragments = one.fragments_received.unwrap_or(0);
            self.record.observe(Fact::Fuota(FuotaFact::Reported {
                device,
                is_completed,
                fragments,
            }));
            if is_completed && completed.insert(device) {
                self.record.count(|counts| counts.updated += 1);
            }
            if has_ended && !is_completed {
                self.record.note("oper", &format!("{} has failed: {}", one.name, one.error_msg));
            }
            *steps.entry(one.step).or_default() += 1;
        }
        let wire::FuotaProgress { round, fragments_sent, .. } = details.progress;
        crate::sometimes!(self.record, Mark::FuotaRepaired, has_ended && round > 0);
        self.record.note("oper", &format!("round {round}, {fragments_sent} fragments: {steps:?}"));
        Some(has_ended)
    }
}
