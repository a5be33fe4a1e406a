//! Tests the folders and the backup of version 0.3.0, with what feature level 10 has added.

use tests::station::Files;
use tests::webhook::Webhook;

use super::*;

/// The first frame counter that the multicast group had not used.
const MULTICAST_F_CNT: u32 = 41;

/// Removes the fields that depend on the time of the test or on the machine's name.
fn forget_what_changes(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|name, _| !["lagSeconds", "servedBy", "node"].contains(&name.as_str()));
            fields.values_mut().for_each(forget_what_changes);
        }
        Value::Array(items) => items.iter_mut().for_each(forget_what_changes),
        _ => {}
    }
}

/// A node on the data of version 0.3.0. Its clock goes on where that server ended, because frames
/// of the past, certificates and deployments age.
struct Level10 {
    released: Released,
    _clock: WallClock,
}

impl Level10 {
    fn start(name: &str, fill: impl FnOnce(&Released, &WallClock)) -> Self {
        let mut released = Released::prepare(name);
        let clock = released.clock_after("endedAt");
        // `skips_multicast_f_cnts` checks this counter.
        let group = &mut released.then["answers"]["/api/multicast-groups/street"]["multicastGroup"];
        assert_eq!(group.as_object_mut().unwrap().remove("fCnt").unwrap(), MULTICAST_F_CNT);
        forget_what_changes(&mut released.then);
        fill(&released, &clock);
        released.tern.use_clock(&clock);
        released.tern.take_stations();
        released.tern.start_again();
        Self { released, _clock: clock }
    }

    fn open(name: &str) -> Self {
        Self::start(name, |released, _| released.unpack(name))
    }

    fn has_the_history(&self) {
        for (path, then) in self.released.then["history"].as_object().unwrap() {
            let today = eventually(path, SOON, || {
                let (status, today) = self.released.tern.call("GET", path, "");
                (status == 200 && today["incomplete"] == false).then_some(today)
            });
            holds(then, &today, path).unwrap();
        }
    }

    /// The stations trust the cluster's CA, and it knows their token and their certificate.
    fn lets_the_same_gateways_in(&self) {
        let Released { tern, then } = &self.released;
        for (gateway, config) in then["credentials"].as_object().unwrap() {
            assert!(Files::of(tern.station(true), config).connect(gateway).is_some(), "{gateway}");
            assert!(Files::plain(tern.station(false)).connect(gateway).is_none(), "{gateway}");
        }
    }

    /// The paused integration delivers the four uplinks that waited, with their values, and a new
    /// one. The stored script still decodes.
    fn decodes_and_delivers(&self) {
        let (tern, hook) = (&self.released.tern, Webhook::start(|_| 200));
        tern.ok(&["integration", "update", "hook", "--endpoint", &hook.url()]);
        tern.ok(&["integration", "resume", "hook"]);
        self.released.goes_on_with_a_device();
        eventually("five uplinks", SOON, || (hook.endpoint().taken.len() >= 5).then_some(()));
        let posts = hook.endpoint().taken.clone();
        let mut bodies: Vec<_> = posts.iter().map(|post| &post.body).collect();
        bodies.sort_by_key(|body| body["fCnt"].as_u64());
        assert_eq!(bodies.iter().map(|body| &body["fCnt"]).collect::<Vec<_>>(), [0, 1, 2, 3, 8]);
        assert!(bodies[..3].iter().all(|body| body["object"]["first"] == 1), "{bodies:?}");
        eventually("the script decodes", SOON, || {
            let tried =
                tern.run(&["codec", "try", "--profile", "room", "--fport", "1", "--hex", "2a"]);
            let said = String::from_utf8(tried.stdout).unwrap();
            (said.contains("first") && said.contains("42")).then_some(())
        });
        assert!(posts.iter().all(|post| post.headers["authorization"] == "Bearer abc"));
    }

    /// A node that starts on a copy or a backup skips downlink frame counters.
    fn skips_multicast_f_cnts(&self) {
        let item = json!({"queueItem": {"fPort": 10, "data": "Ag=="}}).to_string();
        let (_, queued) =
            self.released.tern.call("POST", "/api/multicast-groups/street/queue", &item);
        let lowest = u64::from(MULTICAST_F_CNT + store::SKIPPED_MIN);
        assert!((lowest..lowest + 100).contains(&queued["fCnt"].as_u64().unwrap()), "{queued}");
    }

    fn check(&self, wills: &[&str]) {
        self.released.answers_the_same();
        self.has_the_history();
        self.released.lets_the_same_people_in();
        self.lets_the_same_gateways_in();
        self.released.keeps_rules_groups_and_wills(wills);
        self.released.delivers_what_waited();
        self.decodes_and_delivers();
        self.skips_multicast_f_cnts();
    }
}

#[test]
fn a_stopped_folder_is_whole_after_the_upgrade_is_finished() {
    let mut node = Level10::open("level-10/stopped");
    node.released.finish_the_upgrade_from(LEVEL_V0_3);
    node.released.tern.stop();
    node.released.tern.start_again();
    node.check(&[]);
}

#[test]
fn a_killed_folder_is_whole_before_the_upgrade_is_finished() {
    let node = Level10::open("level-10/killed");
    node.check(&["gone"]);
    node.released.finish_the_upgrade_from(LEVEL_V0_3);
}

#[test]
fn a_backup_is_restored_whole() {
    let mut node = Level10::start("level-10/killed", |released, clock| {
        released.restore("level-10/backup.bak", clock);
    });
    // A restore stops the deployments that ran.
    let (_, deployment) = node.released.tern.call("GET", "/api/fuota-deployments/v2", "");
    let answers = node.released.then["answers"].as_object_mut().unwrap();
    holds(&answers["/api/fuota-deployments/v2"]["deployment"], &deployment["deployment"], "v2")
        .unwrap();
    assert!(deployment["completedAt"].is_string(), "{deployment}");
    answers.retain(|path, _| !path.starts_with("/api/fuota-deployments/"));
    node.check(&[]);
    node.released.finish_the_upgrade_from(LEVEL_V0_3);
}
