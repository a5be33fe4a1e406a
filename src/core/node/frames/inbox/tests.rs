//! Tests the inbox against a disk that is a map.

use clock::WallTime;
use lorawan::{CrcStatus, DevEui, Uplink};
use mac::SessionEpoch;

use super::*;
use crate::fixtures::{GATEWAY, SF7};
use crate::peers::ForwardedUplink;

fn reception(number: u32) -> Uplink {
    Uplink {
        phy_payload: number.to_be_bytes().to_vec().into(),
        gateway: GATEWAY,
        received_at: Instant::ZERO,
        gateway_time: None,
        gps_time: None,
        is_stored: false,
        frequency_hz: 868_100_000,
        modulation: SF7,
        rssi_dbm: Some(-80),
        snr_ddb: None,
        channel: 0,
        rf_chain: 0,
        antenna: 0,
        tmst: Some(7),
        crc: CrcStatus::Ok,
        context: Bytes::new(),
        extras: None,
    }
}

fn entry(content: Content) -> Entry {
    Entry { arrived: WallTime::from_unix_secs(1_800_000_000), content }
}

fn unread(number: u32) -> Entry {
    entry(Content::Unread(reception(number)))
}

fn counted(number: u32) -> Entry {
    entry(Content::Counted(reception(number)))
}

fn session(address: u32) -> Wait {
    Wait::Session(DevAddr::from_u32(address))
}

fn news(address: u32) -> News {
    let (dev_addr, dev_eui) = (DevAddr::from_u32(address), DevEui::from_be_bytes([1; 8]));
    News { dev_addr, dev_eui, epoch: SessionEpoch(1), since: None }
}

struct Bench {
    inbox: Inbox,
    disk: BTreeMap<Vec<u8>, Vec<u8>>,
    is_full: bool,
    is_whole: bool,
    now: Now,
}

impl Bench {
    fn new(limit_bytes: usize) -> Self {
        let now = Now { instant: Instant::from_secs(1), wall: unread(0).arrived };
        let inbox = Inbox::new(limit_bytes, 0);
        Self { inbox, disk: BTreeMap::new(), is_full: false, is_whole: false, now }
    }

    fn put(&mut self, wait: Wait, entry: &Entry) -> Option<PageId> {
        self.inbox.put(self.now, wait, entry)
    }

    fn pass(&mut self, time: Duration) {
        self.now.instant = self.now.instant + time;
        self.inbox.maintain(self.now.instant, self.is_whole, !self.is_full);
        while let Some(effect) = self.inbox.poll_effect() {
            if let Effect::PersistRecord { token: Token::Inbox(page), key, value } = &effect
                && !self.is_full
            {
                self.disk.insert(key.clone(), value.clone());
                self.inbox.handle_written(*page);
            } else if let Effect::ReadRecord { key } = &effect {
                self.inbox.handle_read(&self.disk[key].clone().into());
            } else if let Effect::DeleteRecord { key } = &effect {
                self.disk.remove(key);
            }
        }
    }

    fn take_all(&mut self) -> Vec<Entry> {
        let mut entries = Vec::new();
        while self.inbox.next_due().is_some_and(|at| at <= self.now.instant) {
            entries.extend(
                self.inbox.take_due(self.now.instant).into_iter().flat_map(|it| it.entries),
            );
            self.pass(Duration::ZERO);
        }
        entries
    }

    fn crash(&mut self) {
        self.inbox = Inbox::new(self.inbox.rooms[0].limit, self.inbox.salt + (1 << 32));
        self.disk.iter().for_each(|(key, record)| self.inbox.restore(key, record));
    }
}

#[test]
fn frames_come_back_in_order_after_any_crash_until_they_are_safe_elsewhere() {
    let mut bench = Bench::new(1 << 20);
    let (from, bytes) = (([192, 0, 2, 1], 1_700).into(), Bytes::from_static(b"push"));
    let datagram = entry(Content::Datagram { listener: 1, from, bytes, frames: 3 });
    let entries: Vec<_> = (0..200).map(unread).chain([datagram]).collect();
    entries.iter().for_each(|entry| assert!(bench.put(Wait::Turn, entry).is_some()));
    bench.pass(WRITE_AFTER);
    assert!(bench.inbox.pages.values().all(|page| page.record.is_none()), "none is in memory");
    for _ in 0..2 {
        bench.crash();
        assert_eq!(bench.inbox.kept(true), 203);
        assert_eq!(bench.take_all(), entries);
    }
    bench.pass(SETTLES_WITHIN);
    assert!(bench.disk.is_empty() && bench.inbox.is_idle());
    assert_eq!((bench.inbox.rooms[0].bytes, bench.inbox.kept(true)), (0, 0));
}

#[test]
fn junk_makes_room_for_other_frames_and_never_takes_theirs() {
    let mut bench = Bench::new(100_000);
    let mut kept = Vec::new();
    for number in 0..100_000 {
        bench.put(session(number), &counted(number));
        if number % 100 == 0 {
            assert!(bench.put(Wait::Turn, &unread(number)).is_some());
            kept.push(unread(number));
        }
        bench.pass(Duration::from_micros(100));
    }
    assert!(bench.disk.values().map(Vec::len).sum::<usize>() < 101_000);
    assert_eq!(bench.inbox.take_evicted(), 100_000 - bench.inbox.addresses.len() as u64);
    assert_eq!(bench.take_all(), kept);
}

#[test]
fn a_full_inbox_refuses_a_frame_and_keeps_the_others() {
    let mut bench = Bench::new(2 * unread(0).encode().len());
    let taken = [0, 1, 2].map(|number| bench.put(Wait::Turn, &unread(number)).is_some());
    assert_eq!((taken, bench.take_all()), ([true, true, false], vec![unread(0), unread(1)]));
}

#[test]
fn verified_frames_get_half_of_the_free_space_however_much_junk_there_is() {
    let mut bench = Bench::new(1_000);
    while bench.put(Wait::Turn, &unread(0)).is_some() {}
    for free in [100_000, 1_000_000] {
        bench.inbox.set_free_bytes(free - bench.inbox.rooms[1].bytes as u64);
        while bench.inbox.takes_overflow() {
            bench.inbox.put_overflow(bench.now, vec![0; 100].into(), Vec::new());
        }
        assert_eq!(bench.inbox.rooms[1].bytes as u64 / 1_000, free / 2_000);
    }
}

#[test]
fn the_record_of_an_overflow_stays_until_its_page_is_written() {
    for (is_full, stays) in [(true, true), (false, false)] {
        let mut bench = Bench { is_full, ..Bench::new(0) };
        bench.disk.insert(b"buffered".to_vec(), Vec::new());
        bench.inbox.put_overflow(bench.now, Bytes::from_static(b"frame"), b"buffered".to_vec());
        bench.pass(WRITE_AFTER);
        assert_eq!((bench.disk.len(), bench.disk.contains_key(&b"buffered"[..])), (1, stays));
    }
}

#[test]
fn on_a_full_disk_a_page_is_never_called_written_and_is_handed_in_from_memory() {
    let mut bench = Bench::new(1 << 20);
    let written = bench.put(Wait::Turn, &unread(1)).unwrap();
    bench.pass(WRITE_AFTER);
    bench.is_full = true;
    let unwritten = bench.put(Wait::Turn, &unread(2)).unwrap();
    bench.pass(WRITE_AFTER);
    assert_eq!(bench.take_all(), [unread(1), unread(2)]);
    bench.pass(SETTLES_WITHIN);
    assert!(bench.inbox.is_written(written) && !bench.inbox.is_written(unwritten));
    assert_eq!(bench.disk.len(), 1, "the buffer could not write its frame either");
}

#[test]
fn a_frame_waits_for_its_session_as_long_as_a_partition_lasts() {
    for (is_whole, expected) in [(false, vec![counted(1)]), (true, vec![])] {
        let mut bench = Bench::new(1 << 20);
        bench.is_whole = is_whole;
        bench.put(session(7), &counted(1));
        bench.pass(WRITE_AFTER);
        bench.pass(SESSION_COMES_WITHIN);
        bench.inbox.wake(bench.now.instant, news(8));
        assert!(bench.inbox.is_settled());
        bench.inbox.wake(bench.now.instant, news(7));
        assert_eq!(bench.take_all(), expected);
    }
}

#[test]
fn a_record_of_the_release_before_is_a_page() {
    // Its first field says that the frame waits for a session.
    let rx = ForwardedUplink::of(&reception(5), Instant::ZERO);
    let stored = ((0_u8, Vec::<u8>::new()), unread(0).arrived, rx);
    let mut bench = Bench::new(0);
    bench.disk.insert(INBOX.to_vec(), crate::frames::local_records::encode(&stored));
    bench.crash();
    assert_eq!(bench.take_all(), [counted(5)]);
}
