//! The operator's work with multicast groups: making them, queueing items, and making them again.

use std::sync::Arc;
use std::time::Duration;

use api::{ApiError, Outcome, ops, wire};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use emulator::{MulticastClass, MulticastGroup};
use lorawan::{DevAddr, SessionKeys};
use scenario::selects;

use super::World;
use super::fleet::device::PORT;
use super::fleet::device_setup::multicast_group;
use super::operator::{APPLICATION, in_hex};
use crate::clocks::virtual_now;
use crate::marks::Mark;
use crate::oracle::{Fact, MulticastFact};
use crate::runtime::sleep_virtual;

fn name_of(mc_addr: DevAddr) -> String {
    format!("group {mc_addr}")
}

impl World {
    pub(super) fn start_multicast(self: &Arc<Self>, end: Duration) {
        for class_b in [false, true] {
            let members: Vec<String> = (0..)
                .zip(&self.devices)
                .filter(|(place, (.., root))| {
                    selects(&self.scenario.multicast.devices, *place)
                        && root.capabilities.class_b == class_b
                })
                .map(|(_, (_, dev_eui, _))| dev_eui.to_string())
                .collect();
            if members.is_empty() {
                continue;
            }
            let group = multicast_group(&self.scenario, self.seed, class_b);
            let keys = SessionKeys::V1_0 {
                nwk_s_key: group.mc_nwk_s_key.clone(),
                app_s_key: group.mc_app_s_key.clone(),
            };
            self.record.introduce_group(group.mc_addr, keys, class_b);
            madsim::task::spawn(Arc::clone(self).use_group(group, members, end));
        }
    }

    async fn use_group(
        self: Arc<Self>,
        group: MulticastGroup,
        members: Vec<String>,
        end: Duration,
    ) {
        let (table, name) = (&self.scenario.multicast, name_of(group.mc_addr));
        let mut rng = self.seed.stream(&format!("items {name}"));
        let (mut is_ready, mut next_f_cnt) = (false, 0);
        for number in 0.. {
            sleep_virtual(rng.between(&table.every.0)).await;
            if virtual_now() >= end {
                return;
            }
            let mut is_deleted = false;
            if rng.chance(table.recreate.0) && is_ready {
                let delete = ops::DeleteMulticastGroup(name.clone());
                (is_ready, is_deleted) = (false, self.operator.call(delete.into()).await.is_ok());
                self.record.note("oper", &format!("deletes {name}"));
            }
            let work = async {
                if !is_ready {
                    self.make_group(&group, &members, next_f_cnt).await?;
                }
                self.queue_for_group(group.mc_addr, number).await
            };
            let result = work.await;
            is_ready = result.is_ok();
            // An item without an answer may have got a counter, too.
            next_f_cnt = result.as_ref().ok().copied().flatten().unwrap_or(next_f_cnt) + 1;
            crate::sometimes!(self.record, Mark::GroupRecreated, is_deleted && is_ready);
            if let Err(error) = result {
                self.record.note("oper", &format!("item {number} for {name}: {error}"));
            }
        }
    }

    /// * `next_f_cnt`: above all counters that the group has had.
    ///   Only a cluster that has lost everything is told.
    async fn make_group(
        &self,
        group: &MulticastGroup,
        members: &[String],
        next_f_cnt: u32,
    ) -> Result<(), ApiError> {
        let (group_type, periodicity) = match group.channel.class {
            MulticastClass::B { periodicity } => ("CLASS_B", periodicity),
            MulticastClass::C => ("CLASS_C", 0),
        };
        let by_gps = self.seed.stream("scheduling").chance(self.scenario.multicast.gps_time.0);
        if by_gps {
            self.record.observe(Fact::Multicast(MulticastFact::GpsScheduled(group.mc_addr)));
        }
        let create = ops::CreateMulticastGroup(wire::MulticastGroup {
            name: name_of(group.mc_addr),
            application_id: APPLICATION.to_owned(),
            mc_addr: group.mc_addr.to_string(),
            mc_nwk_s_key: in_hex(&group.mc_nwk_s_key),
            mc_app_s_key: in_hex(&group.mc_app_s_key),
            f_cnt: if self.record.was_bootstrapped_again() { next_f_cnt } else { 0 },
            group_type: group_type.to_owned(),
            dr: group.channel.data_rate.into(),
            class_b_ping_slot_periodicity: periodicity.into(),
            class_c_scheduling_type: if by_gps { "GPS_TIME" } else { "DELAY" }.to_owned(),
            ..Default::default()
        });
        // It may be there already. If it is not, the next call fails.
        if let Err(error) = self.operator.call(create.into()).await {
            self.record.note("oper", &format!("creates {}: {error}", name_of(group.mc_addr)));
        }
        let add =
            ops::AddMulticastDevices { group: name_of(group.mc_addr), devices: members.to_vec() };
        self.operator.try_call(add.into()).await.map(drop)
    }

    /// Returns the item's counter.
    async fn queue_for_group(
        &self,
        mc_addr: DevAddr,
        number: u32,
    ) -> Result<Option<u32>, ApiError> {
        let payload = Bytes::copy_from_slice(&number.to_be_bytes());
        let enqueue = ops::EnqueueMulticast(wire::MulticastQueueItem {
            multicast_group_id: name_of(mc_addr),
            f_port: PORT.into(),
            data: STANDARD.encode(&payload),
            ..Default::default()
        });
        self.record.observe(Fact::Multicast(MulticastFact::Requested(mc_addr, payload.clone())));
        if let Outcome::MulticastEnqueued(item) = self.operator.try_call(enqueue.into()).await? {
            let text = format!("item {number} for {}: FCnt {}", name_of(mc_addr), item.f_cnt);
            let fact = MulticastFact::Queued(mc_addr, payload, item.f_cnt);
            self.record.fact("oper", &text, Fact::Multicast(fact));
            return Ok(Some(item.f_cnt));
        }
        Ok(None)
    }
}
