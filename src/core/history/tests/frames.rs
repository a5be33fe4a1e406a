//! Frames and notes: their bytes, who finds them, and their deletion.

use bytes::Bytes;
use clock::WallTime;
use eventual_store::{Query, Span};
use lorawan::{Modulation, TxStatus};

use super::members::{Deleted, Members};
use super::{device, frame_of, gateway, gateway_eui, later, tenant_of, time, traced, uplink};
use crate::{
    Answer, Attempt, Channel, Entry, FrameFilter, FrameKind, FrameQuery, FrameResult, HistoryRules,
    Note, NoteError, Owner, Record, put_record, tables,
};

/// The value of [`unusual`], as files have it.
const STORED: &str = "\
    0bff0effffffff0f00145a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5aa0f2b1330705020016c001ff10000112\
    9a01c1de3a8f000982018219c3501961a80016c001ff1000020fa7016b030c023f17000000000000000000000000\
    00000000000000000000000102cb01036d696310746865204d49432069732077726f6e67000700020016c001ff10\
    000302c1de3a8f000982018219c3501961a803070101010016c001ff10000302c1de3a8f000982018219c3501961\
    a80307000a6e6f20676174657761790100002601";

fn start() -> WallTime {
    time("2027-03-01T10:00:00Z")
}

fn everything() -> FrameQuery {
    let range = (start(), later(start(), 86_400));
    FrameQuery {
        applications: Vec::new(),
        tenants: None,
        owner: None,
        range,
        filter: FrameFilter::default(),
        limit: 100,
    }
}

fn find(members: &mut Members, query: &FrameQuery) -> Vec<Record> {
    members.read(1, query.query()).rows.iter().map(|row| Record::from_row(row).unwrap()).collect()
}

fn put(members: &mut Members, record: &Record) {
    let now = members.now;
    put_record(members.store(1), now, record).unwrap();
}

fn unusual() -> Record {
    let mut record = traced(uplink(1, 1, start()).record);
    let modulation = Modulation::Fsk { bitrate_bps: 50_000, deviation_hz: 25_000 };
    let channel = Channel { frequency_hz: 2_403_000_001, modulation };
    let frame = frame_of(&mut record);
    (frame.kind, frame.result, frame.is_problem) = (FrameKind::Join, FrameResult::Refused, true);
    (frame.f_cnt, frame.f_port, frame.lost) = (Some(u32::MAX), Some(0), -1);
    (frame.receptions[0].channel, frame.receptions[0].rssi_dbm) = (Some(channel), None);
    let trace = frame.trace.as_mut().unwrap();
    (trace.reason, trace.verdict) = ("mic".into(), "the MIC is wrong".into());
    (trace.phy_payload, trace.mac_commands) =
        (Bytes::from_static(&[0; 23]), Bytes::from_static(&[2]));
    let (gateway, status) = (gateway_eui(3), Some(TxStatus::TooLate));
    let attempt = Attempt { gateway, window: 2, channel, eirp_dbm: -2, spare_ms: 7, status };
    let attempts = vec![attempt, Attempt { status: None, ..attempt }];
    let failure = "no gateway".into();
    trace.answer =
        Some(Answer { phy_payload: Bytes::new(), f_cnt_down: Some(0), attempts, failure });
    record
}

#[test]
fn a_record_comes_back_as_it_was_and_its_trace_replaces_what_the_log_says() {
    let mut members = Members::new(1, 1, start());
    let event = uplink(2, 2, later(start(), 1));
    let (with_trace, without) = (traced(event.record.clone()), event.record.clone());
    put(&mut members, &unusual());
    members.apply(event);
    assert_eq!(find(&mut members, &everything()), [without.clone(), unusual()]);
    put(&mut members, &with_trace);
    members.run(6);
    put(&mut members, &without);
    assert_eq!(find(&mut members, &everything()), [with_trace, unusual()]);
}

#[test]
fn stored_bytes_stay_readable_and_damaged_ones_are_refused() {
    let mut members = Members::new(1, 1, start());
    put(&mut members, &unusual());
    let row = members.read(1, everything().query()).rows.remove(0);
    let value = row.value.clone().unwrap();
    let hex: String = value.iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(hex, STORED);
    let read =
        |value: Bytes| Record::from_row(&eventual_store::Row { value: Some(value), ..row.clone() });
    assert!((0..value.len()).all(|length| read(value.slice(..length)).is_none()));
    assert_eq!(read([&value[..], b"a later field"].concat().into()), Some(unusual()));
}

#[test]
fn a_frame_takes_less_than_130_bytes() {
    let mut members = Members::new(1, 1, start());
    for sequence in 0..900 {
        let number = u32::try_from(super::noise(sequence) % 100_000).unwrap();
        put(&mut members, &traced(uplink(sequence, number, later(start(), sequence / 3)).record));
    }
    members.run(6);
    let (rows, bytes) = members.size("frames");
    assert!(rows == 900 && bytes < 130 * rows, "{bytes} bytes");
}

#[test]
fn a_tenant_finds_only_its_own_frames() {
    let mut members = Members::new(3, 4, start());
    (1..=4).for_each(|n| members.apply(uplink(n.into(), n, later(start(), n.into()))));
    let stranger = Owner::UnknownGateway(gateway_eui(9));
    put(&mut members, &Record { owner: gateway(1), ..unusual() });
    put(&mut members, &Record { owner: stranger, time: later(start(), 9), ..unusual() });
    put(&mut members, &Record { entry: Entry::Battery(7), ..unusual() });
    let mut owners = |query: FrameQuery| -> Vec<_> {
        find(&mut members, &query).iter().map(|record| record.owner).collect()
    };
    let of = |tenants: &[[u8; 16]]| FrameQuery { tenants: Some(tenants.to_vec()), ..everything() };
    assert_eq!(owners(everything()).len(), 6);
    assert_eq!(owners(of(&[tenant_of(1)])), [device(3), device(1)]);
    assert_eq!(owners(of(&[[9; 16], tenant_of(0)])), [device(4), device(2), gateway(1)]);
    assert_eq!(owners(of(&[])), []);
    assert_eq!(owners(FrameQuery { owner: Some(device(2)), ..of(&[tenant_of(1)]) }), []);
    let by = |filter| FrameQuery { filter, ..everything() };
    let none = FrameFilter::default;
    assert_eq!(owners(by(FrameFilter { problems: true, ..none() })), [stranger, gateway(1)]);
    assert_eq!(owners(by(FrameFilter { gateway: Some(gateway_eui(9)), ..none() })), [stranger]);
    assert_eq!(owners(by(FrameFilter { kind: Some(FrameKind::Uplink), ..none() })).len(), 4);
    assert_eq!(owners(by(FrameFilter { result: Some(FrameResult::Refused), ..none() })).len(), 2);
    assert_eq!(owners(by(FrameFilter { application: Some(tenant_of(0)), ..none() })).len(), 2);
    let undecodable = Query { filter: vec![0xff], ..everything().query() };
    assert_eq!(members.read(1, undecodable).rows, []);
}

#[test]
fn deleting_a_device_deletes_its_frames_its_sums_and_its_note() {
    let mut members = Members::new(2, 1, start());
    let note = Note { text: "on the roof".into(), author: "admin".into(), written_at: start() };
    for number in 1..=2 {
        members.apply(uplink(number.into(), number, start()));
        let now = members.now;
        members.store(1).write(now, 0, Note::key(device(number)), note.to_bytes().ok()).unwrap();
    }
    members.run(6);
    members.pass(clock::Duration::from_hours(2));
    members.run(6);
    let rows =
        |members: &Members| ["frames", "device_hours", "notes"].map(|one| members.size(one).0);
    assert_eq!(rows(&members), [4; 3]);
    for one in members.running.values_mut() {
        one.store.set_rules(Box::new(HistoryRules(Deleted(Some(device(1))))));
        for table in tables::DEVICES.tables().into_iter().chain([tables::NOTES]) {
            one.store.sweep(members.now, table, Some(device(1).subject()));
        }
    }
    assert_eq!(find(&mut members, &everything()).len(), 1);
    members.run(6);
    assert_eq!(rows(&members), [2; 3]);
    let notes =
        Query { table: tables::NOTES, span: Span::ALL, filter: Vec::new(), ..everything().query() };
    assert_eq!(Note::from_row(&members.read(2, notes).rows[0]), Some(note.clone()));
    let long = Note { text: "x".repeat(5_000), ..note };
    assert_eq!(long.to_bytes(), Err(NoteError::TooLong { bytes: 5_005 }));
}
