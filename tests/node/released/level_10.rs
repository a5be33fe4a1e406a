//! Tests the folders and the backup of version 0.3.0, with what feature level 10 has added.

use store::SKIPPED_MIN;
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

impl Released {
    /// Prepares a node for data of version 0.3.0 or later. Its clock goes on where that server
    /// ended, because frames of the past, certificates and deployments age.
    pub(super) fn prepare_with_history(name: &str) -> Self {
        let mut released = Self::prepare(name);
        released.set_clock_after("endedAt");
        // `next_multicast_f_cnt` checks this counter.
        let group = &mut released.then["answers"]["/api/multicast-groups/street"]["multicastGroup"];
        assert_eq!(group.as_object_mut().unwrap().remove("fCnt").unwrap(), MULTICAST_F_CNT);
        forget_what_changes(&mut released.then);
        released.tern.take_stations();
        released
    }

    /// Starts a node on the backup in `folder`. A restore stops the deployments that ran.
    pub(super) fn restored_with_history(folder: &str) -> Self {
        let mut released = Self::prepare_with_history(&format!("{folder}/killed"));
        released.restore(&format!("{folder}/backup.bak"));
        released.tern.start_again();
        let (_, today) = released.tern.call("GET", "/api/fuota-deployments/v2", "");
        let answers = released.then["answers"].as_object_mut().unwrap();
        holds(&answers["/api/fuota-deployments/v2"]["deployment"], &today["deployment"], "v2")
            .unwrap();
        assert!(today["completedAt"].is_string(), "{today}");
        answers.retain(|path, _| !path.starts_with("/api/fuota-deployments/"));
        released
    }

    fn has_the_history(&self) {
        for (path, then) in self.then["history"].as_object().unwrap() {
            let today = eventually(path, SOON, || {
                let (status, today) = self.tern.call("GET", path, "");
                (status == 200 && today["incomplete"] == false).then_some(today)
            });
            holds(then, &today, path).unwrap();
        }
    }

    /// The stations trust the cluster's CA, and it knows their token and their certificate.
    fn lets_the_same_gateways_in(&self) {
        let Self { tern, then, .. } = self;
        for (gateway, config) in then["credentials"].as_object().unwrap() {
            assert!(Files::of(tern.station(true), config).connect(gateway).is_some(), "{gateway}");
            assert!(Files::plain(tern.station(false)).connect(gateway).is_none(), "{gateway}");
        }
    }

    /// The paused integration delivers the four uplinks that waited, with their values, and a new
    /// one. The stored script still decodes.
    fn decodes_and_delivers(&self) {
        let (tern, hook) = (&self.tern, Webhook::start(|_| 200));
        tern.ok(&["integration", "update", "hook", "--endpoint", &hook.url()]);
        tern.ok(&["integration", "resume", "hook"]);
        self.goes_on_with_a_device();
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

    /// Checks the multicast group's next frame counter.
    ///
    /// * `skipped`: how many it has passed over. A node that starts on a copy or a backup does so.
    fn next_multicast_f_cnt(&self, skipped: u32) {
        let item = json!({"queueItem": {"fPort": 10, "data": "Ag=="}}).to_string();
        let (_, queued) = self.tern.call("POST", "/api/multicast-groups/street/queue", &item);
        let lowest = u64::from(MULTICAST_F_CNT + skipped);
        assert!((lowest..lowest + 100).contains(&queued["fCnt"].as_u64().unwrap()), "{queued}");
    }

    pub(super) fn check_level_10(&self, wills: &[&str], skipped: u32) {
        self.answers_the_same();
        self.has_the_history();
        self.lets_the_same_people_in();
        self.lets_the_same_gateways_in();
        self.keeps_rules_groups_and_wills(wills);
        self.delivers_what_waited();
        self.decodes_and_delivers();
        self.next_multicast_f_cnt(skipped);
    }
}

fn open(name: &str) -> Released {
    let mut released = Released::prepare_with_history(name);
    released.unpack(name);
    released.tern.start_again();
    released
}

#[test]
fn a_stopped_folder_is_whole_after_the_upgrade_is_finished() {
    let mut released = open("level-10/stopped");
    released.finish_the_upgrade();
    released.tern.stop();
    released.tern.start_again();
    released.check_level_10(&[], SKIPPED_MIN);
}

#[test]
fn a_killed_folder_is_whole_before_the_upgrade_is_finished() {
    let released = open("level-10/killed");
    released.check_level_10(&["gone"], SKIPPED_MIN);
    released.finish_the_upgrade();
}

#[test]
fn a_backup_is_restored_whole() {
    let released = Released::restored_with_history("level-10");
    released.check_level_10(&[], SKIPPED_MIN);
    released.finish_the_upgrade();
}
