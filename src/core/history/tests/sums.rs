//! Sums against a ledger, through restarts and losses; the calendar; the bounds of a graph.

use clock::{Duration, WallTime};
use eventual_store::Counts;

use super::members::Members;
use super::{device, frame_of, gateway, later, tenant_of, time, traced, uplink};
use crate::{
    Entry, Graph, GraphError, Logged, Owner, Record, Resolution, Series, count, field, put_record,
    tables,
};

fn total(series: &Series) -> Counts {
    let mut total = Counts::default();
    series.points.iter().for_each(|(_, counts)| total.add_all(counts));
    total
}

fn uplinks(series: &Series) -> Vec<i64> {
    series.points.iter().map(|(_, counts)| counts.get(field::UPLINKS)).collect()
}

#[test]
fn every_frame_is_there_once_and_sums_are_exact_although_one_member_is_killed_and_one_lost() {
    // The run crosses the end of an hour, a day and a month, and several stretches of the log.
    let start = time("2027-01-31T23:56:00Z");
    let mut members = Members::new(3, 2, start);
    let mut ledger = Vec::new();
    for step in 0..200_u32 {
        match step {
            31 => members.kill(1),
            130 => members.start(1),
            131 => members.remove(2),
            152 => {
                members.kill(3);
                members.start(3);
            }
            _ => {}
        }
        let mut event = uplink(u64::from(step) * 300, step % 5, members.now.wall);
        let celsius =
            crate::Measurement { name: "celsius".into(), bits: f64::from(step).to_bits() };
        frame_of(&mut event.record).measurements.push(celsius);
        let (now, owner) = (members.now, *members.running.keys().next().unwrap());
        ledger.push(event.record.clone());
        members.apply(event);
        put_record(members.store(owner), now, &traced(ledger[step as usize].clone())).unwrap();
        members.run(2);
    }
    let check = |members: &mut Members| {
        for by in Resolution::ALL {
            let mut own: Vec<_> =
                ledger.iter().filter(|one| one.owner == device(3)).cloned().collect();
            let rssi: i16 =
                own.iter_mut().filter_map(|one| frame_of(one).receptions[0].rssi_dbm).sum();
            let lost: i32 = own.iter_mut().map(|one| frame_of(one).lost).sum();
            let sums = total(&members.graph(1, device(3), by, start));
            assert_eq!(
                (sums.get(field::UPLINKS), sums.get(field::LOST)),
                (40, lost.into()),
                "{by:?}"
            );
            assert_eq!(field::RSSI_DBM.of(&sums), Some(f64::from(rssi) / 40.0));
            assert_eq!(sums.named().collect::<Vec<_>>(), [("celsius", 4_020.0, 40)]);
            assert_eq!(sums.latest("celsius").map(|(_, value)| value), Some(198.0));
            assert_eq!(field::UPLINKS_BY_100_HZ.of(&sums).map(|(_, n)| n).sum::<i64>(), 40);
            for (owner, all) in
                [(gateway(2), 200), (Owner::Tenant(tenant_of(1)), 80), (Owner::Network, 200)]
            {
                let series = members.graph(3, owner, by, start);
                assert_eq!(total(&series).get(field::UPLINKS), all, "{owner:?} by {by:?}");
                assert!(series.missing.is_empty() && !series.is_incomplete);
            }
        }
        assert_eq!(uplinks(&members.graph(1, Owner::Network, Resolution::Month, start)), [120, 80]);
    };
    check(&mut members);
    for _ in 0..4 {
        members.pass(Duration::from_hours(1));
        members.run(6);
    }
    assert_eq!((members.size("frames").0, members.size("device_months").0), (2 * 200, 2 * 5));
    check(&mut members);
}

#[test]
fn a_late_frame_corrects_its_hour_day_and_month_and_sums_outlive_their_frames() {
    let start = time("2027-02-28T12:00:00Z");
    let mut members = Members::new(1, 1, start);
    let wait = |members: &mut Members, hours| {
        for _ in 0..5 {
            members.run(6);
            members.pass(Duration::from_hours(hours) / 5);
        }
    };
    members.apply(uplink(1, 1, start));
    wait(&mut members, 48);
    members.apply(uplink(2, 1, later(start, 60)));
    for (sequence, entry) in (3..).zip([Entry::Battery(100), Entry::Battery(255), Entry::Error(6)])
    {
        let event = uplink(sequence, 1, start);
        members.apply(Logged { record: Record { entry, ..event.record }, ..event });
    }
    wait(&mut members, 2);
    assert_eq!(uplinks(&members.graph(1, device(1), Resolution::Hour, start))[..2], [2, 0]);
    wait(&mut members, 24 * 10);
    assert_eq!((members.size("frames").0, members.size("device_hours").0), (0, 0));
    let months = members.graph(1, device(1), Resolution::Month, start);
    assert_eq!(uplinks(&months), [2, 0]);
    assert_eq!(field::BATTERY.of(&total(&months)), Some(100.0));
    assert_eq!(field::ERRORS.of(&total(&months)).collect::<Vec<_>>(), [(6, 1)]);
}

#[test]
fn a_late_frame_counts_once_in_its_sums_whether_or_not_the_others_are_still_there() {
    let start = time("2027-02-01T12:00:00Z");
    let mut members = Members::new(3, 2, start);
    let settle = |members: &mut Members| (0..3).for_each(|_| members.run(12));
    members.apply(uplink(1, 1, start));
    for (count, hours) in (2..).zip([1, 3, 47, 6 * 24, 7 * 24 + 2, 20 * 24]) {
        while members.now.wall < later(start, hours * 3_600) {
            members.pass(Duration::from_hours(if hours > 3 { 8 } else { 1 }));
            settle(&mut members);
        }
        let (now, mut event) = (members.now, uplink(count, 1, later(start, count)));
        event.late_by = now.wall.since(event.record.time);
        let summed_in = tables::summed_in(event.record.time, now.wall);
        frame_of(&mut event.record).summed_in = summed_in;
        put_record(members.store(1), now, &traced(event.record.clone())).unwrap();
        members.apply(event);
        members.kill(2);
        members.start(2);
        settle(&mut members);
        for by in Resolution::ALL.into_iter().filter(|by| Some(*by) >= summed_in) {
            for owner in [device(1), gateway(1), Owner::Network] {
                let found = uplinks(&members.graph(1, owner, by, start))[0];
                assert_eq!(found, count.cast_signed(), "{owner:?} by {by:?} after {hours} h");
            }
        }
        if hours <= 3 {
            let minutes = members.graph(1, device(1), Resolution::Minute, start);
            assert_eq!(uplinks(&minutes)[0], count.cast_signed());
        }
    }
}

#[test]
fn graphs_say_that_they_lack_old_frames_until_those_are_summed() {
    let start = time("2027-02-27T12:00:00Z");
    let mut members = Members::new(3, 2, later(start, 3 * 86_400));
    members.apply(uplink(1, 1, start));
    let months = |members: &mut Members| {
        let series = members.graph(1, device(1), Resolution::Month, start);
        (uplinks(&series), series.is_incomplete)
    };
    (1..=3).for_each(|id| members.store(id).set_behind(true));
    assert_eq!(months(&mut members), (vec![0, 0], true));
    members.run(6);
    (1..=3).for_each(|id| members.store(id).set_behind(false));
    assert_eq!(months(&mut members), (vec![0, 0], true));
    members.run(10);
    assert_eq!(months(&mut members), (vec![1, 0], false));
    members.store(1).set_behind(true);
    assert_eq!(months(&mut members), (vec![1, 0], false), "the other holder has them");
    assert!(!members.store(1).status().is_level);
}

#[test]
fn a_reader_whose_clock_is_an_hour_ahead_sees_the_running_hour() {
    let start = time("2027-03-01T10:55:00Z");
    let mut members = Members::new(1, 1, start);
    members.apply(uplink(1, 1, start));
    let ahead = later(start, 3_600);
    let mut graph = Graph::new(ahead, device(1), Resolution::Day, (start, ahead)).unwrap();
    while let Some(query) = graph.query() {
        graph.take(members.read(1, query));
    }
    assert_eq!(uplinks(&graph.finish()), [1]);
}

#[test]
fn fsk_does_not_count_in_the_mean_snr() {
    let start = time("2027-03-01T10:00:00Z");
    let mut members = Members::new(1, 1, start);
    let mut event = uplink(1, 1, start);
    let fsk = lorawan::Modulation::Fsk { bitrate_bps: 50_000, deviation_hz: 25_000 };
    frame_of(&mut event.record).channel.as_mut().unwrap().modulation = fsk;
    members.apply(event);
    let sums = total(&members.graph(1, device(1), Resolution::Hour, start));
    assert_eq!((sums.get(field::UPLINKS), field::SNR_DDB.of(&sums)), (1, None));
}

#[test]
fn what_each_node_sees_of_a_gateway_is_added_to_what_the_log_says() {
    let start = time("2027-03-01T10:00:00Z");
    let mut members = Members::new(3, 2, start);
    members.apply(uplink(1, 1, start));
    for id in 1..=3 {
        let mut seen = Counts::from_iter([(field::RECEIVED, 10)]);
        field::ROUND_TRIP_US.add(&mut seen, Some(1_000 * u32::try_from(id).unwrap()));
        let now = members.now;
        count(members.store(id), now, (gateway(1), start), &seen).unwrap();
    }
    let sums = total(&members.graph(2, gateway(1), Resolution::Day, start));
    assert_eq!((sums.get(field::UPLINKS), sums.get(field::RECEIVED)), (1, 30));
    assert_eq!(field::ROUND_TRIP_US.of(&sums), Some(2_000.0));
    members.kill(3);
    assert_eq!(members.graph(2, gateway(1), Resolution::Day, start).missing, [3].into());
}

#[test]
fn a_gateway_that_reports_ever_new_frequencies_still_has_its_sum() {
    let start = time("2027-03-01T10:00:00Z");
    let mut members = Members::new(1, 1, start);
    for step in 0..300 {
        let mut event = uplink(step.into(), 1, start);
        frame_of(&mut event.record).channel.as_mut().unwrap().frequency_hz =
            860_000_000 + step * 100;
        members.apply(event);
    }
    let sums = total(&members.graph(1, gateway(1), Resolution::Hour, start));
    assert!(sums.fields().len() < 260);
    assert_eq!(field::UPLINKS_BY_100_HZ.of(&sums).map(|(_, n)| n).sum::<i64>(), 300);
}

#[test]
fn months_are_those_of_the_calendar() {
    let mut before = 0;
    for (year, month) in
        (1970..2106).flat_map(|year| (1..=12).map(move |month| (year, month))).skip(1)
    {
        let first = time(&format!("{year}-{month:02}-01T00:00:00Z")).unix_micros() / 1_000_000;
        let first = u32::try_from(first).unwrap();
        assert_eq!(
            (Resolution::Month.start(first - 1), Resolution::Month.end(before)),
            (before, first - 1)
        );
        before = first;
    }
}

#[test]
fn a_graph_of_too_many_points_is_refused() {
    let (from, to) = (time("2017-01-01T00:00:00Z"), time("2027-01-01T00:00:00Z"));
    let plan =
        |by, range| Graph::new(to, device(1), by, range).map(|one| one.finish().points.len());
    let refusal = "more than 1500 points by the minute: ask for less time, or for longer periods";
    assert_eq!(plan(Resolution::Minute, (from, to)).unwrap_err().to_string(), refusal);
    assert_eq!(plan(Resolution::Month, (from, to)), Ok(121));
    assert_eq!(plan(Resolution::Day, (to, from)), Err(GraphError::Backwards));
    let far = WallTime::from_unix_micros(i64::MAX);
    assert_eq!(plan(Resolution::Month, (far, far)), Ok(1));
}
