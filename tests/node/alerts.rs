//! Tests the rules and the outbox of alerts on an in-memory node, where hours take no time.

use api::wire::{HistoryReport, MemberAlert, MemberDetails, MemberInfo, MemberReport};
use clock::Duration;
use node::alerts::{Audience, Findings, Notification, Outbox, Rules, Sent, Settings, View};
use store::alerts::{ALERT_CHANGES_MAX, ALERT_STEPS_MAX, AlertChannel, AlertStep};
use store::{Command, Put};
use tests::loopback::{Abp, GATEWAY, Loopback};

const MAIL: AlertChannel = AlertChannel::Mail;
/// Time between two searches.
const STEP_S: u64 = 10;

/// A node with the default settings, whose devices are silent after 180 s.
struct Site {
    node: Loopback,
    devices: Vec<Abp>,
    f_cnt: u32,
    has_gateway: bool,
    members: Vec<MemberDetails>,
    rules: Rules,
    outbox: Outbox,
    /// What the mail server answers.
    answer: Result<(), String>,
    sent: Vec<Notification>,
}

impl Site {
    fn new(devices: u32) -> Self {
        let (mut node, settings) = (Loopback::new(), Settings::default());
        let devices = (0..devices).map(|number| node.add_device(number)).collect();
        let state = node.with_node(|node, _| node.state().clone());
        let tenant = state.tenants().next().unwrap().id;
        let mut value = state.profiles_of(tenant).next().unwrap().clone();
        value.uplink_interval_s = 60;
        node.commit(Command::PutDeviceProfile(Put { must_exist: None, value }));
        Self {
            node,
            devices,
            f_cnt: 0,
            has_gateway: true,
            members: Vec::new(),
            rules: Rules::new(settings.delay),
            outbox: Outbox::new(Audience::Operator(MAIL), &settings),
            answer: Ok(()),
            sent: Vec::new(),
        }
    }

    fn view(&mut self) -> View {
        self.node.with_node(|node, now| node.alert_view(now))
    }

    /// Lets the first `count` devices send a frame.
    fn send(&mut self, count: usize) {
        self.f_cnt += 1;
        for device in &self.devices[..count] {
            self.node.datagram(&device.push(self.f_cnt, false, 1));
        }
        self.node.pass(Duration::from_secs(1));
    }

    /// Does what the tasks of a leader do.
    fn pass(&mut self, seconds: u64) {
        for _ in 0..seconds / STEP_S {
            self.node.pass(Duration::from_secs(STEP_S));
            if self.has_gateway {
                self.node.datagram(&[&[2, 0, 1, 2], &*hex::decode(GATEWAY).unwrap()].concat());
            }
            let view = self.view();
            let mut findings = Findings::of_cluster(&view, &self.members, None);
            self.node
                .with_node(|node, now| node.alert_fleet(now))
                .search(&self.members, &mut findings);
            let steps = self.rules.decide(view.now, &view.state.alerts(), &findings);
            for part in steps.chunks(ALERT_STEPS_MAX) {
                self.node.commit(Command::RecordAlerts(part.to_vec()));
            }
            let view = self.view();
            if let Some(batch) = self.outbox.poll_batch(&view) {
                self.outbox.handle_result(
                    &view,
                    &batch,
                    self.answer.clone().map(|()| Sent::default()),
                );
                self.sent.extend(self.answer.is_ok().then_some(batch.notification));
            }
            if let Some(command) = self.outbox.poll_record(&view) {
                self.node.commit(command);
            }
        }
    }

    /// Forgets what only the leader knew.
    fn change_leader(&mut self) {
        let settings = Settings::default();
        (self.rules, self.outbox) =
            (Rules::new(settings.delay), Outbox::new(Audience::Operator(MAIL), &settings));
    }

    /// Takes the subjects of the notifications so far.
    fn subjects(&mut self) -> Vec<String> {
        self.sent.drain(..).map(|one| one.subject.replace("[loopback] ", "")).collect()
    }

    /// Lets the member `n2` have these problems. Without a report, nothing else is known of it.
    fn member(&mut self, alerts: &[MemberAlert]) {
        let running = !alerts.contains(&MemberAlert::Disconnected);
        let (name, clock_offset) = ("n2".to_owned(), running.then_some(0.0));
        self.members = vec![MemberDetails {
            info: MemberInfo { name, node_id: 2, running, clock_offset, ..MemberInfo::default() },
            alerts: alerts.to_vec(),
            report: running.then(MemberReport::default),
            ..MemberDetails::default()
        }];
    }
}

#[test]
fn a_dead_gateway_is_one_alert_and_a_dead_device_behind_it_comes_later() {
    let mut site = Site::new(3);
    site.send(3);
    site.has_gateway = false;
    site.pass(600);
    site.change_leader();
    site.pass(600);
    assert_eq!(site.subjects(), ["Gateway bench is silent"]);
    site.has_gateway = true;
    site.pass(120);
    assert_eq!(site.subjects(), ["All clear: Gateway bench is silent"]);
    site.send(2);
    site.pass(120);
    assert_eq!(site.subjects(), ["Device device 2 is silent"]);
    site.send(3);
    site.pass(10);
    assert_eq!(site.subjects(), ["All clear: Device device 2 is silent"]);
}

#[test]
fn a_step_of_the_clock_makes_no_device_silent() {
    let mut site = Site::new(2);
    site.send(2);
    site.node.clock_step = Duration::from_secs(200 * 86_400);
    site.pass(120);
    assert_eq!(site.subjects(), [""; 0]);
    site.send(1);
    site.pass(120);
    assert_eq!(site.subjects(), ["Device device 1 is silent"]);
}

#[test]
fn a_silent_gateway_that_is_registered_again_has_not_connected() {
    let mut site = Site::new(0);
    site.pass(10);
    site.has_gateway = false;
    site.pass(120);
    assert_eq!(site.subjects(), ["Gateway bench is silent"]);
    let value = site.view().state.gateways().next().unwrap().clone();
    site.node.commit(Command::DeleteGateway(value.gateway_id));
    site.pass(10);
    assert_eq!(site.subjects().len(), 1, "the all-clear");
    site.node.commit(Command::PutGateway(Box::new(Put { must_exist: None, value })));
    site.pass(120);
    assert_eq!(site.subjects(), ["1 gateway of tern has not connected"]);
}

#[test]
fn a_tenant_is_mailed_its_own_alerts_once_and_told_of_those_that_were_not_kept() {
    let mut site = Site::new(1);
    let tenant = site.view().state.tenants().next().unwrap().id;
    let new_outbox = || Outbox::new(Audience::Tenant(tenant), &Settings::default());
    site.outbox = new_outbox();
    site.node.commit(Command::SetAlertRecipients(tenant, vec!["farm@example.org".into()]));
    site.member(&[MemberAlert::Disconnected]);
    site.send(1);
    site.pass(300);
    site.outbox = new_outbox();
    site.pass(60);
    assert_eq!(site.sent[0].to, ["farm@example.org"]);
    assert_eq!(site.subjects(), ["Device device 0 is silent"]);

    site.answer = Err("451 try later".to_owned());
    site.send(1);
    site.pass(20);
    let down = site.view().state.alerts().open().next().unwrap().clone();
    let flap = [AlertStep::Clear(down.key, down.since), AlertStep::Raise(down)];
    for _ in 0..ALERT_CHANGES_MAX / ALERT_STEPS_MAX + 1 {
        let steps = flap.iter().cycle().take(ALERT_STEPS_MAX).cloned();
        site.node.commit(Command::RecordAlerts(steps.collect()));
    }
    site.answer = Ok(());
    site.pass(60);
    let [mail] = &site.sent[..] else { panic!("{:?}", site.sent) };
    assert_eq!((mail.alerts.len(), mail.omitted), (0, 1));
    assert_eq!(site.view().state.tenant_delivery(tenant).waiting, 0);
}

#[test]
fn a_gateway_without_air_time_is_an_alert_until_it_comes_back() {
    let mut site = Site::new(1);
    // An acknowledgement at SF12 takes a second, and the sub-band has 36 s an hour.
    for f_cnt in 1..=40 {
        let push = site.devices[0].push(f_cnt, true, f_cnt * 10_000_000);
        let slow = String::from_utf8(push).unwrap().replace("SF7BW125", "SF12BW125");
        site.node.datagram(slow.as_bytes());
        site.pass(STEP_S);
    }
    let dev_eui = site.view().state.devices().next().unwrap().dev_eui;
    site.node.commit(Command::DeleteDevice(dev_eui));
    site.change_leader();
    site.pass(3_000);
    assert!(site.sent[0].text.contains("from 868 to 868.6 MHz"), "{}", site.sent[0].text);
    assert_eq!(site.subjects(), ["Gateway bench is out of air time"]);
    site.pass(900);
    assert_eq!(site.subjects(), ["All clear: Gateway bench is out of air time"]);
}

#[test]
fn many_silent_devices_are_one_alert_and_two_log_entries() {
    let mut site = Site::new(120);
    site.send(120);
    let entries = site.node.log.len();
    site.pass(600);
    assert_eq!(site.subjects(), ["120 devices of tern are silent"]);
    let is_alert = |command: &Command| {
        matches!(command, Command::RecordAlerts(_) | Command::RecordAlertDelivery(..))
    };
    let later = site.node.log[entries..].iter().flat_map(|(_, entry)| &entry.proposals);
    assert_eq!(later.filter(|one| is_alert(&one.command)).count(), 2);
    site.send(118);
    site.pass(60);
    let two = "2 raised, 0 cleared. Device device 118 is silent";
    assert_eq!(site.subjects(), ["All clear: 120 devices of tern are silent", two]);
}

#[test]
fn a_short_problem_is_no_alert_and_an_unknown_state_no_all_clear() {
    use MemberAlert::{CertExpiring, ClockSkew, Disconnected, DiskAlmostFull};
    let mut site = Site::new(0);
    site.member(&[Disconnected]);
    site.pass(20);
    site.member(&[DiskAlmostFull, ClockSkew, CertExpiring]);
    site.pass(60);
    assert_eq!(site.subjects(), ["3 raised, 0 cleared. The disk of n2 needs attention"]);
    site.member(&[Disconnected]);
    site.pass(60);
    assert_eq!(site.subjects(), ["Node n2 is unreachable"]);
    site.member(&[]);
    site.pass(10);
    assert_eq!(site.subjects(), ["0 raised, 4 cleared. All clear: Node n2 is unreachable"]);
    let history = HistoryReport { file_error: "no file".to_owned(), ..HistoryReport::default() };
    site.members[0].report = Some(MemberReport { history: Some(history), ..Default::default() });
    site.pass(60);
    assert_eq!(site.subjects(), ["The history has too few copies"]);
}

#[test]
fn what_the_limit_or_an_error_holds_back_comes_as_a_digest() {
    let mut site = Site::new(0);
    let flap = |site: &mut Site, times| {
        for _ in 0..times {
            site.member(&[MemberAlert::Disconnected]);
            site.pass(40);
            site.member(&[]);
            site.pass(10);
        }
    };
    flap(&mut site, 5);
    assert_eq!(site.subjects().len(), 5, "the burst");
    site.pass(100);
    assert_eq!(site.subjects(), ["2 raised, 3 cleared. All clear: Node n2 is unreachable"]);

    site.answer = Err("451 try later".to_owned());
    flap(&mut site, 51);
    assert_eq!(site.view().state.alert_delivery(MAIL).error, "451 try later");
    site.answer = Ok(());
    site.change_leader();
    site.pass(600);
    let [digest] = &site.sent[..] else { panic!("{:?}", site.sent) };
    assert_eq!((digest.alerts.len(), digest.omitted), (100, 2));
    assert!(digest.text.contains("More alerts of the kind member_down: 1"), "{}", digest.text);
    assert_eq!(site.view().state.alert_delivery(MAIL).error, "");
}

/// The API refuses such a name, but the log does not.
#[test]
fn a_line_break_in_a_name_does_not_reach_the_subject() {
    let mut site = Site::new(1);
    let mut value = site.view().state.devices().next().unwrap().clone();
    value.name = "a\r\nBcc: b".to_owned();
    site.node.commit(Command::PutDevice(Box::new(Put { must_exist: None, value })));
    site.send(1);
    site.pass(300);
    assert_eq!(site.subjects(), ["Device a  Bcc: b is silent"]);
}
