//! Creates the multicast group of a test case, and fills its queue.

use api::{Operation, ops, wire};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use runtime::SystemClock;

use super::super::embedded::DemoNode;
use super::file::{Case, MulticastGroup, Step, text, unhex};

pub(super) async fn provision(
    case: &Case,
    node: &DemoNode,
    application: &str,
) -> Result<(), String> {
    let group_of = |id: &str, group: &MulticastGroup| wire::MulticastGroup {
        id: id.to_owned(),
        name: "cases".to_owned(),
        application_id: application.to_owned(),
        region: case.region.clone(),
        mc_addr: group.mc_addr.clone(),
        mc_nwk_s_key: group.mc_nwk_s_key.clone(),
        mc_app_s_key: group.mc_app_s_key.clone(),
        f_cnt: group.f_cnt,
        group_type: format!("CLASS_{}", group.group_type),
        dr: group.dr,
        frequency: group.frequency,
        class_b_ping_slot_periodicity: group.ping_slot_periodicity,
        ..wire::MulticastGroup::default()
    };
    // Without a group, the node refuses members and steps.
    let mut id = String::new();
    if let Some(group) = &case.provision.multicast_group {
        let create = ops::CreateMulticastGroup(group_of("", group));
        id = node.create("multicast group", create.into()).await.map_err(text)?;
    }
    let devices = case.provision.multicast_devices.clone();
    if !devices.is_empty() {
        let add = ops::AddMulticastDevices { group: id.clone(), devices };
        node.call("members", add.into()).await.map_err(text)?;
    }
    for step in &case.pre {
        let operation: Operation = match step {
            Step::MulticastGroupUpdate(group) => {
                ops::UpdateMulticastGroup(group_of(&id, group), None).into()
            }
            Step::EnqueueMulticast(item) => ops::EnqueueMulticast(wire::MulticastQueueItem {
                multicast_group_id: id.clone(),
                f_port: item.f_port,
                data: STANDARD.encode(unhex(&item.data)?),
                expires_at: item.expired.then(|| SystemClock::start().now().wall),
                ..wire::MulticastQueueItem::default()
            })
            .into(),
            Step::DevicePartialUpdate(_) | Step::DeviceProfileUpdate(_) | Step::Enqueue(_) => {
                continue;
            }
        };
        node.call("multicast group", operation).await.map_err(text)?;
    }
    Ok(())
}
