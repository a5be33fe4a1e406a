//! Tests of what `apply` decides about channel plans, private gateways and ADR.

use mac::{AdrSettings, ChannelPlan, GatewayAccess, PlanName, RadioSettings};

use super::*;
use crate::model::{Gateway, GatewayPlan};

pub(super) fn put_plan(rx1_delay_s: u8) -> Command {
    let (name, region) = ("site".into(), "EU868".into());
    let value = ChannelPlan { name, region, rx1_delay_s, ..ChannelPlan::default() };
    Command::PutChannelPlan(Box::new(Put { must_exist: None, value }))
}

fn put_profile(radio: RadioSettings) -> Command {
    let mac = MacProfile { radio: Some(Box::new(radio)), ..mac_profile() };
    Command::PutDeviceProfile(change(DeviceProfile { mac, ..profile(PROFILE, Some(TENANT), "p") }))
}

fn log() -> Log {
    let mut log = Log::with_session();
    log.state.core.feature_level = FEATURE_LEVEL;
    log
}

#[test]
fn a_profile_that_races_with_its_plan_gets_the_newest_values_or_a_refusal() {
    let mut log = log();
    let plan = Some(PlanName { name: "site".into(), is_built_in: false });
    let follow = put_profile(RadioSettings { plan, ..RadioSettings::default() });
    assert!(matches!(log.refused(follow.clone()), Refusal::NotFound(_)));
    log.done(put_plan(5));
    log.done(follow);
    assert_eq!(log.state.device_profile(PROFILE).unwrap().mac.rx1_delay_s, 5);
}

#[test]
fn a_gateway_serves_whom_its_tenant_and_its_plan_allow() {
    let (mut log, other) = (log(), id(77));
    log.done(Command::PutTenant(create(tenant(other, "other"))));
    let plan = PlanName { name: "au915_1".into(), is_built_in: true };
    let channel_plan = Some(GatewayPlan { plan, region: "AU915".into() });
    let all = [
        registry::gateway(1, other),
        registry::gateway(2, TENANT),
        Gateway { channel_plan, ..registry::gateway(3, TENANT) },
    ];
    for one in &all {
        log.done(Command::PutGateway(Box::new(create(one.clone()))));
    }
    use GatewayAccess::{Both, None, UplinksOnly};
    for (private_gateways_up, private_gateways_down, foreign) in
        [(false, false, Both), (false, true, UplinksOnly), (true, false, None)]
    {
        for one in [tenant(other, "other"), tenant(TENANT, "own")] {
            let private = Tenant { private_gateways_up, private_gateways_down, ..one };
            log.done(Command::PutTenant(change(private)));
        }
        let access = all.each_ref().map(|one| log.state.gateway_access(one.gateway_id, DEVICE));
        assert_eq!(access, [foreign, Both, UplinksOnly]);
    }
}

#[test]
fn a_device_that_ignores_adr_is_told_of_once() {
    let mut log = log();
    let adr = AdrSettings { is_enabled: true, min_history: 1, ..AdrSettings::default() };
    log.done(put_profile(RadioSettings { adr, ..RadioSettings::default() }));
    let mut told = Vec::new();
    for f_cnt in 8..16 {
        let receptions = vec![mac::Reception { snr_ddb: 50, ..reception(1) }];
        let mac_commands = Bytes::from_static(&[0x03, 0x07]);
        let frame = AcceptUplink { adr: true, dr: 0, receptions, mac_commands, ..uplink(f_cnt) };
        let events = log.propose(accept(frame)).1.events;
        told.extend(events.iter().filter(|one| one.event.kind() == "log").map(|_| f_cnt));
        log.propose(Command::PlanDownlink(plan_request(1)));
    }
    assert_eq!(told, [11]);
}
