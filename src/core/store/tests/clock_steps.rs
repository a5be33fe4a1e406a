//! Tests what a step forward of the leader's wall clock does to deadlines.

use super::*;
use crate::multicast::{MulticastCommand, MulticastItem};
use crate::{ClockStep, Lifetime};

const MONTH_S: i64 = 30 * 86_400;

impl Log {
    /// Steps the clock of a leader that has run for `led_s` seconds.
    pub(super) fn step_clock(&mut self, by_s: i64, led_s: u64) {
        let (from, to) = (wall(self.now), wall(self.now + by_s));
        self.done(Command::SetTimeForward(ClockStep { from, to, led_micros: led_s * 1_000_000 }));
        self.now += by_s;
    }
}

fn lasting(number: u8, secs: u32) -> Command {
    enqueue(QueueItem { lifetime: Some(Lifetime::from_secs(secs)), ..item(number, false, 1) })
}

#[test]
fn a_clock_step_moves_only_the_running_durations_since_the_start() {
    let mut log = Log::with_session();
    log.done(lasting(1, 600));
    // The node starts here.
    log.pass(10);
    log.done(lasting(2, 600));
    log.done(lasting(3, 5));
    log.done(enqueue(QueueItem { expires_at: Some(wall(900)), ..item(4, false, 1) }));
    let group = multicast::group(1);
    let (id, lifetime) = (group.id, Some(Lifetime::from_secs(60)));
    log.done(multicast::put(group));
    let to_all = MulticastItem { f_port: 1, data: Bytes::new(), expires_at: None, lifetime };
    log.propose(Command::Multicast(Box::new(MulticastCommand::Enqueue(id, to_all))));
    log.pass(20);
    log.step_clock(MONTH_S, 30);
    log.state = snapshots::restore(&log.state);
    let ends: Vec<_> = log.device().queue.iter().filter_map(|one| one.expires_at).collect();
    assert_eq!(ends, [600, MONTH_S + 610, 15, 900].map(wall));
    assert_eq!(
        log.state.multicast_queue(id).next().unwrap().1.expires_at,
        Some(wall(MONTH_S + 70))
    );
    log.now = 30;
    log.done(Command::SetTimeBack(wall(30)));
    assert_eq!(log.device().queue[1].expires_at, Some(wall(610)), "the step was a mistake");
}

#[test]
fn a_clock_step_dates_an_uplink_from_behind_the_clusters_time() {
    let mut log = Log::with_session();
    log.propose(accept(uplink(8)));
    log.now = -MONTH_S;
    log.pass(10);
    let mut unheard = log.clone();
    unheard.step_clock(2 * MONTH_S, 10);
    assert_eq!(unheard.state.last_seen_at(unheard.device()), Some(wall(0)));
    log.propose(accept(AcceptUplink { received_at: wall(log.now), ..uplink(9) }));
    log.pass(20);
    log.step_clock(2 * MONTH_S, 30);
    assert_eq!(log.state.last_seen_at(log.device()), Some(wall(MONTH_S + 10)));
}

#[test]
fn a_boot_in_the_past_neither_shortens_nor_renews_a_deadline() {
    let mut log = Log::with_session();
    log.step_clock(MONTH_S, 0);
    log.done(lasting(1, 7_200));
    log.pass(600);
    // The machine boots at the same time as before.
    log.now = 0;
    log.pass(60);
    log.done(Command::SetTimeBack(wall(60)));
    assert_eq!(log.device().queue[0].expires_at, Some(wall(MONTH_S + 7_200)));
    log.step_clock(2 * MONTH_S, 60);
    assert!(log.device().queue.iter().all(|one| one.expires_at < Some(wall(log.now))));
}

#[test]
fn a_clock_step_does_not_date_an_uplink_from_before_the_boot() {
    let mut log = Log::with_session();
    log.propose(accept(uplink(8)));
    log.now = -60;
    log.pass(300);
    log.step_clock(MONTH_S, 300);
    assert_eq!(log.state.last_seen_at(log.device()), Some(wall(0)));
}
