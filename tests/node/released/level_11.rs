//! Tests the folders and the backup of version 0.4.0, with what feature level 11 has added.

use std::io::{BufRead as _, BufReader};
use std::net::TcpListener;

use store::SKIPPED_MIN;

use super::*;

/// How long a code of a second factor lasts. Source: RFC 6238 §5.2.
const CODE_STEP_S: i64 = 30;
/// The stored address of the join server. A new one would need its header anew.
const JOIN_SERVER: &str = "127.0.87.9:30001";

impl Released {
    fn has_the_audit_log(&self) {
        let then = self.then["audit"]["records"].as_array().unwrap();
        let today = eventually("the audit log is whole", SOON, || {
            let (_, mut page) = self.tern.call("GET", "/api/v1/audit?limit=200", "");
            let Value::Array(records) = page["records"].take() else { return None };
            let has = |old: &Value| records.iter().any(|record| record["id"] == old["id"]);
            then.iter().all(has).then_some(records)
        });
        let is_old = |record: &Value| then.iter().any(|old| old["id"] == record["id"]);
        let today = today.into_iter().filter(is_old).collect();
        holds(&self.then["audit"]["records"], &today, "audit").unwrap();
    }

    fn asks_for_the_second_factor(&self) {
        let factor = &self.then["secondFactor"];
        let logs_in = |code: &Value| {
            let body =
                json!({"email": factor["email"], "password": factor["password"], "code": code});
            let (_, answer) = self.tern.call("POST", "/api/internal/login", &body.to_string());
            answer["jwt"].as_str().is_some_and(|token| !token.is_empty())
        };
        assert!(!logs_in(&json!("")) && !logs_in(&factor["usedCode"]));
        assert!(logs_in(&factor["unusedCode"]));
        let now_s = unix_seconds() + self.clock.as_ref().unwrap().1;
        let step = now_s / CODE_STEP_S - self.then["endedAt"].as_i64().unwrap() / CODE_STEP_S;
        assert!(logs_in(&factor["codes"][usize::try_from(step).unwrap()]));
    }

    fn sends_the_join_server_its_header(&self) {
        let bind = || TcpListener::bind(JOIN_SERVER).ok();
        let listener = eventually("no other test is the join server", 2 * SOON, bind);
        listener.set_nonblocking(true).unwrap();
        std::thread::scope(|scope| {
            // The command fails, because it gets no answer.
            scope.spawn(|| self.tern.run(&["join-server", "test", "maker"]));
            let (stream, _) = eventually("the node calls", SOON, || listener.accept().ok());
            stream.set_read_timeout(Some(SOON)).unwrap();
            let lines = BufReader::new(stream).lines().map(Result::unwrap);
            let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
            let is_stored =
                |line: &String| line.eq_ignore_ascii_case("authorization: Bearer maker");
            assert!(head.iter().any(is_stored), "{head:?}");
        });
    }

    fn lets_the_roaming_partner_in(&self) {
        let request = json!({"ProtocolVersion": "1.0", "SenderID": "c00053", "ReceiverID": "000000",
            "TransactionID": 1, "MessageType": "PRStopReq"});
        let status_with =
            |token| self.tern.call_with(token, "POST", "/api/v1/roaming", &request.to_string()).0;
        assert_eq!([self.text("/partnerToken"), "another token"].map(status_with), [200, 401]);
    }

    /// Checks all that a folder of version 0.4.0 holds.
    pub(super) fn check_level_11(&self, wills: &[&str], skipped: u32) {
        self.has_the_audit_log();
        self.check_level_10(wills, skipped);
        self.asks_for_the_second_factor();
        self.sends_the_join_server_its_header();
        self.lets_the_roaming_partner_in();
    }

    pub(super) fn keeps_the_login(&self) {
        assert_eq!(self.status_with(self.text("/login"), "/api/users"), 200);
    }
}

fn open(name: &str) -> Released {
    let mut released = Released::prepare_with_history(name);
    released.unpack_in_place(name);
    released.tern.start_again();
    released
}

#[test]
fn a_stopped_folder_is_whole_after_the_upgrade_is_finished() {
    let mut released = open("level-11/stopped");
    released.finish_the_upgrade();
    released.tern.stop();
    released.tern.start_again();
    released.keeps_the_login();
    released.check_level_11(&[], 0);
}

#[test]
fn a_killed_folder_is_whole_before_the_upgrade_is_finished() {
    let released = open("level-11/killed");
    released.keeps_the_login();
    released.check_level_11(&["gone"], 0);
    released.finish_the_upgrade();
}

#[test]
fn a_backup_is_restored_whole() {
    let released = Released::restored_with_history("level-11");
    released.check_level_11(&[], SKIPPED_MIN);
    released.finish_the_upgrade();
}
