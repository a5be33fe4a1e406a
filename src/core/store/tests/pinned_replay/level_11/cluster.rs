//! Members, settings, clock steps, alerts, integrations and merges at level 11.

use super::*;
use crate::alerts::{Alert, AlertDelivery, AlertKey, AlertKind, AlertStep, AlertSubject};
use crate::integrations::{DeliveryStep, Integration, Progress};
use crate::redecode::CodecSubject;
use crate::set_aside::{Change, Changes, SetAsideEvent};
use crate::tests::integrations::put_hook;
use crate::tests::pinned_replay::level_10::HOOK;
use crate::{BackupSchedule, ClockStep, ClusterSettings, MemberStatus, NodeIdentity, Retention};

impl Replay {
    pub(super) fn step_cluster(&mut self) {
        let (node, tenant_id) = (self.any_member(), self.pick(&[TENANT, OTHER_TENANT]));
        let command = match self.draw(40) {
            0..6 => self.change_member(node),
            6 => Command::SetMemberSite(node, self.pick(&["", "north"]).parse().ok()),
            7..10 => Command::Settled { node, index: self.log.index.saturating_sub(50) },
            10 | 11 => Command::SetClusterSettings(self.cluster_settings()),
            12 => return self.step_wall_clock(),
            13 => return self.merge_fork(),
            14..19 => Command::RecordAlerts(vec![self.alert_step(tenant_id)]),
            19 | 20 => {
                let addresses = vec!["ann@example.org".to_owned(); self.pick(&[0, 1, 2, 11])];
                Command::SetAlertRecipients(tenant_id, addresses)
            }
            21 | 22 => {
                let sent =
                    (self.log.state.last_alert_change() + 1).saturating_sub(self.draw(4).into());
                Command::RecordTenantDelivery(
                    tenant_id,
                    AlertDelivery { sent, ..Default::default() },
                )
            }
            23 => Command::SetBackupSchedule(self.one_in(2).then(|| {
                Box::new(BackupSchedule {
                    every_s: 86_400,
                    keep: 7,
                    without_events: true,
                    without_history: false,
                    passphrase: sealed(1),
                    passphrase_at: wall(0),
                })
            })),
            24 | 25 => self.change_integration(),
            26 => Command::Dissolve { into: "n9:6369".into(), members: 1 },
            _ => Command::StepDelivery(self.or_unknown(HOOK), self.delivery_step()),
        };
        self.propose(command);
    }

    fn any_member(&mut self) -> NodeId {
        let live: Vec<_> = self.log.state.live_members().map(|(node, _)| node).collect();
        if self.one_in(10) { NodeId(9) } else { self.pick(&live) }
    }

    /// The first two members never leave.
    fn change_member(&mut self, node: NodeId) -> Command {
        use MemberStatus as S;
        let (key, name) = ([self.draw(4); 32], format!("n{}", self.draw(4)));
        let identity = NodeIdentity { key, name, address: "b:1".into() };
        let (feature_level, is_first) = (self.pick(&[10, 11, 11, 11]), node <= CUT_OFF);
        let replaces = (!is_first && self.one_in(2)).then_some(node);
        let statuses = [S::Up, S::Up, S::Down, S::Cleaned, S::Leaving, S::Revoked];
        match self.draw(10) {
            0 => Command::AdmitMember { identity, feature_level, replaces },
            1 => Command::AdmitRamMember { identity, feature_level, replaces },
            2 => Command::Boot { node, boot: self.log.index, feature_level, identity: None },
            3 => Command::SetSchemaCopy { node, on_disk: is_first || self.one_in(2) },
            4 => Command::RaiseFeatureLevel(feature_level),
            _ if is_first => Command::SetMemberStatus { node, status: self.pick(&statuses[..4]) },
            _ => Command::SetMemberStatus { node, status: self.pick(&statuses) },
        }
    }

    fn cluster_settings(&mut self) -> ClusterSettings {
        let retention = Retention { bytes: 64 << 20, age_s: self.pick(&[60, 3_600, 900_000]) };
        ClusterSettings {
            late_max_s: self.pick(&[None, Some(0), Some(600), Some(86_400)]),
            region: self.one_in(2).then(|| "EU868".into()),
            retention: self.one_in(2).then_some(retention),
            dev_addr_prefixes: self.one_in(2).then(|| vec!["00000000/8".parse().unwrap()]),
            foreign_sources: self.one_in(2).then(|| vec![":1701".parse().unwrap()]),
            ..ClusterSettings::default()
        }
    }

    /// Steps the leader's clock forward by a day, and now and then back again.
    fn step_wall_clock(&mut self) {
        let (from, to) = (wall(self.log.now), wall(self.log.now + 86_400));
        let led_micros = u64::from(self.draw(200)) * 10_000_000;
        self.propose(Command::SetTimeForward(ClockStep { from, to, led_micros }));
        self.log.now += 86_400;
        self.step_frames(CLASS_C);
        if self.one_in(3) {
            self.log.now -= 86_400;
            self.propose(Command::SetTimeBack(wall(self.log.now)));
        }
    }

    /// Lets a copy of the cluster go its own way for a while, and merges it.
    fn merge_fork(&mut self) {
        let mut fork = Self { log: self.log.clone(), rng: !self.rng, ..Self::default() };
        let number = self.pick(&NUMBERS);
        self.begin_session(number);
        fork.log.now += 100;
        fork.begin_session(number);
        (0..10).for_each(|_| fork.step_frames(number));
        let last = fork.log.state.device(dev_eui(number)).unwrap().sessions.current();
        let events = last.map(|last| (last.epoch, last.uplink.last.map_or(0, |f_cnt| f_cnt + 1)));
        let events = events.map_or_else(Vec::new, |(session_epoch, f_cnt)| {
            let frame = AcceptUplink { dev_eui: dev_eui(number), session_epoch, ..uplink(f_cnt) };
            fork.log.propose(accept(frame)).1.events
        });
        self.propose(Command::MergeDevices(fork.log.state.devices_to_merge().collect()));
        let merges = self.log.state.event_merges() + u64::from(self.one_in(4));
        self.propose(Command::MergeEvents { merges, events });
    }

    fn alert_step(&mut self, tenant_id: Id) -> AlertStep {
        use AlertKind as K;
        let kinds = [K::CodecFailing, K::ValueOutOfRange, K::GatewayAirtime, K::RoamingFailing];
        let subject = AlertSubject::Device(dev_eui(self.pick(&[ABP, CLASS_C])));
        let key = AlertKey { tenant: Some(tenant_id), kind: self.pick(&kinds), subject };
        let (name, detail, since) = ("sensor".to_owned(), "31 °C".to_owned(), wall(self.log.now));
        match self.log.state.alerts().get(&key).map(|open| open.since) {
            None => AlertStep::Raise(Alert { key, name, detail, count: 1, told_count: 1, since }),
            Some(_) if self.one_in(2) => AlertStep::Count(key, self.draw(9).into()),
            Some(since) => AlertStep::Clear(key, since),
        }
    }

    fn change_integration(&mut self) -> Command {
        let Command::PutIntegration(hook) = put_hook() else { unreachable!() };
        let (integration_id, application_id) =
            self.pick(&[(HOOK, APPLICATION), (id(41), APPLICATION), (id(41), OTHER_APPLICATION)]);
        let value = Integration {
            id: integration_id,
            application_id,
            name: self.pick(&["hook", "queue"]).into(),
            site: self.pick(&["", "north"]).parse().ok(),
            ..hook.value
        };
        match self.draw(4) {
            0 => Command::DeleteIntegration(id(41)),
            _ => Command::PutIntegration(Box::new(self.put(value))),
        }
    }

    fn delivery_step(&mut self) -> DeliveryStep {
        let hook = self.log.state.integration(HOOK).unwrap();
        let (fence, sequence) = (hook.progress.fence, hook.progress.next);
        let first = hook.set_aside.as_ref().map_or(0, |list| list.changes);
        let listed = hook.set_aside.as_ref().and_then(|list| list.events.keys().next().copied());
        let which = self.pick(&[None, listed, listed, Some(sequence)]);
        let event = SetAsideEvent {
            sequence,
            time: wall(self.log.now),
            dev_eui: dev_eui(ABP),
            reason: "400 Bad Request".into(),
            is_requested: false,
        };
        let subject = self
            .pick(&[CodecSubject::Device(dev_eui(ABP)), CodecSubject::Profile(id(100 + CLASS_C))]);
        let next = sequence + u64::from(self.draw(200));
        let progress = Box::new(Progress { fence, next, ..Progress::default() });
        match self.draw(12) {
            0 => DeliveryStep::Claim(self.pick(&[NODE, CUT_OFF]), fence),
            1 => DeliveryStep::Resend(which),
            2 => DeliveryStep::Discard(which),
            3 => DeliveryStep::Redecode(subject, self.ago(250)),
            _ => {
                let delivered = which.filter(|_| self.one_in(3)).map(Change::Delivered);
                let changes = [Change::SetAside(event)].into_iter().chain(delivered).collect();
                DeliveryStep::RecordWith(progress, Changes { first, changes })
            }
        }
    }
}
