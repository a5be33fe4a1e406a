//! Changes to the registry at level 11, of which many are refused.

use lorawan::{Location, NetId, RelayId};

use super::*;
use crate::access::Quotas;
use crate::join_servers::JoinServer;
use crate::model::{Gateway, GatewayReport, Number, Threshold};
use crate::multicast::{MulticastCommand, MulticastItem};
use crate::relay_gateways::{RelayGatewayCommand, RelayGatewaySettings};
use crate::roaming::{Failure, Partner, Report, RoamingCommand, Role, Traffic};
use crate::tests::pinned_replay::level_10::GROUP;
use crate::tests::registry::gateway;
use crate::{Lifetime, Update};

impl Replay {
    pub(super) fn step_registry(&mut self, number: u8) {
        let (spare, application_id) = (dev_eui(60 + self.draw(3)), OTHER_APPLICATION);
        let command = match self.draw(32) {
            0 => return self.put_profile_of_level_11(number),
            1 if self.one_in(3) => {
                self.propose(Command::DeleteDevice(dev_eui(number)));
                return self.register(number);
            }
            1..4 => self.put_other_tenant(),
            4 if self.one_in(3) => Command::DeleteTenant(OTHER_TENANT),
            4..7 => self.put_application(),
            7 => Command::DeleteApplication(self.or_unknown(application_id)),
            8 => {
                let name = self.pick(&["spare", "profile 40"]);
                let tenant_id = self.pick(&[None, Some(TENANT), Some(OTHER_TENANT)]);
                Command::PutDeviceProfile(self.put(profile(PROFILE, tenant_id, name)))
            }
            9 => Command::DeleteDeviceProfile(self.pick(&[PROFILE, id(100 + number)])),
            10 | 11 => {
                let application_id = self.pick(&[APPLICATION, application_id]);
                Command::PutDevice(Box::new(self.put(Device { application_id, ..device(spare) })))
            }
            12 => Command::MoveDevices {
                devices: vec![(spare, application_id)],
                application_id: self.one_in(2).then_some(APPLICATION),
                device_profile_id: self.one_in(2).then_some(id(100 + number)),
            },
            13 => Command::DeleteDeviceBatch(vec![(spare, APPLICATION)]),
            14 => Command::DeleteDeviceKeys(spare),
            15..19 => self.change_gateway(),
            19..22 => self.change_join_server(),
            22..25 => self.change_partner().into(),
            25 | 26 => Command::RelayGateway(Box::new(self.change_relay_gateway())),
            27..30 => {
                let relay = dev_eui(self.pick(&[RELAY, RELAY, RELAY, number]));
                let device = dev_eui(self.pick(&[BEHIND_RELAY, BEHIND_RELAY, number]));
                match self.draw(3) {
                    0 => Command::RemoveRelayDevice(relay, device),
                    _ => Command::AddRelayDevice(relay, device),
                }
            }
            _ => Command::Multicast(Box::new(self.change_group())),
        };
        self.propose(command);
    }

    fn put_other_tenant(&mut self) -> Command {
        let quotas = Quotas { downlinks_per_hour: 5, integrations: Some(0), ..Quotas::default() };
        let (tenant_id, name) =
            self.pick(&[(OTHER_TENANT, "two"), (OTHER_TENANT, "two"), (OTHER_TENANT, "one")]);
        let value = Tenant {
            can_have_gateways: !self.one_in(4),
            max_gateway_count: self.draw(2).into(),
            max_device_count: self.draw(2).into(),
            quotas: self.one_in(2).then_some(quotas),
            dev_addr_prefixes: self.one_in(2).then(|| vec!["01000000/12".parse().unwrap()]),
            ..tenant(tenant_id, name)
        };
        if self.one_in(6) {
            let quotas = self.one_in(4).then_some(quotas);
            return Command::PutTenant(change(Tenant { quotas, ..tenant(TENANT, "one") }));
        }
        let read_at = self.one_in(6).then(|| wall(0));
        Update::Tenant(self.put(value)).into_command(read_at)
    }

    fn put_application(&mut self) -> Command {
        let threshold = Threshold {
            key: "t".into(),
            dev_eui: self.one_in(4).then(|| dev_eui(ABP)),
            above: Some(Number::new(self.pick(&[20.0, 30.5]))),
            below: self.one_in(2).then_some(Number::new(5.0)),
            duration_s: self.pick(&[0, 600]),
        };
        let value = match self.draw(6) {
            0 | 1 => application(APPLICATION, TENANT, "app"),
            2 => application(OTHER_APPLICATION, TENANT, "app"),
            _ => application(OTHER_APPLICATION, OTHER_TENANT, "other"),
        };
        let thresholds = (!self.one_in(4)).then(|| vec![threshold]);
        Command::PutApplication(self.put(Application { thresholds, ..value }))
    }

    fn change_gateway(&mut self) -> Command {
        let last = 2 + self.draw(3);
        let gateway_id = reception(last).gateway;
        let location = Location { altitude: self.draw(99).into(), ..Location::default() };
        let report = GatewayReport {
            location: self.one_in(2).then_some(location),
            metadata: self.one_in(2).then(|| [("model".into(), "a".into())].into()),
        };
        let value = Gateway {
            is_location_locked: self.one_in(3).then_some(true),
            site: self.pick(&["", "north", "south"]).parse().ok(),
            ..gateway(last, self.pick(&[TENANT, OTHER_TENANT]))
        };
        match self.draw(8) {
            0 => Command::DeleteGateway(gateway_id),
            1..4 => Command::ReportGateway(gateway_id, Box::new(report)),
            _ => Command::PutGateway(Box::new(self.put(value))),
        }
    }

    fn change_join_server(&mut self) -> Command {
        let name = self.pick(&["wide", "WIDE", "narrow"]).to_owned();
        if self.one_in(5) {
            return Command::DeleteJoinServer(name);
        }
        let prefix = self.pick(&["0700000000000000/8", "0707070707070707", ""]);
        let value = JoinServer {
            name,
            prefixes: Vec::from_iter(prefix.parse().ok()),
            settings: sealed(1),
            updated_at: WallTime::UNIX_EPOCH,
        };
        Command::PutJoinServer(Box::new(self.put(value)))
    }

    fn change_partner(&mut self) -> RoamingCommand {
        let net_id = NetId::from_be_bytes([0, 0, 1 + self.draw(2)]);
        let failure = Failure { at: self.ago(200), text: "no answer".into() };
        let report = Report {
            partner: net_id,
            node: self.pick(&[NODE, CUT_OFF]),
            month: format!("2026-1{}", self.draw(3)),
            usage: [Traffic { frames: self.draw(3).into(), airtime_us: 50_000 }; 4],
            failure: self.one_in(2).then_some(failure),
        };
        let partner = Partner {
            net_id,
            name: "partner".into(),
            role: self.pick(&[Role::Both, Role::Serving, Role::Forwarding]),
            dev_addr_prefixes: vec!["02000000/7".parse().unwrap(); self.pick(&[0, 1, 1, 65])],
            join_eui_prefixes: Vec::new(),
            settings: sealed(1),
            updated_at: WallTime::UNIX_EPOCH,
            usage: BTreeMap::new(),
            failures: BTreeMap::new(),
        };
        match self.draw(8) {
            0 => RoamingCommand::Delete(net_id),
            1..4 => RoamingCommand::Put(self.put(partner)),
            _ => RoamingCommand::Report(report),
        }
    }

    fn change_relay_gateway(&mut self) -> RelayGatewayCommand {
        let relay_id = RelayId::from_be_bytes([self.draw(3); 4]);
        let (tenant_id, border) =
            (self.pick(&[TENANT, OTHER_TENANT]), reception(1 + self.draw(4)).gateway);
        let (name, description) = ("hill".to_owned(), String::new());
        let settings = RelayGatewaySettings { name, description, stats_interval_s: 60 };
        match self.draw(3) {
            0 => RelayGatewayCommand::Delete(tenant_id, relay_id),
            1 => RelayGatewayCommand::Put(tenant_id, relay_id, settings),
            _ => RelayGatewayCommand::Heartbeat { border, relay_id, path: vec![relay_id] },
        }
    }

    fn change_group(&mut self) -> MulticastCommand {
        let group = self.or_unknown(GROUP);
        let item = MulticastItem {
            f_port: self.pick(&[0, 1, 1, 1]),
            data: vec![1; self.pick(&[1, 1, 250])].into(),
            expires_at: None,
            lifetime: Some(Lifetime::from_secs(600)),
        };
        match self.draw(3) {
            0 => MulticastCommand::AddDevices(group, vec![dev_eui(self.pick(&[1, CLASS_C, 99]))]),
            _ => MulticastCommand::Enqueue(group, item),
        }
    }
}
