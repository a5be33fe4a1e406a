//! Tests the search for past frames with answers that a store gives only when it is large.

use std::sync::atomic::{AtomicU32, Ordering};

use backend::{History, Pending};
use bytes::Bytes;
use eventual_store::{Answer, Key, Query, Receipt, Row, Span, Subject, TableId};

use super::*;

/// Each read gets one second further, and finds nothing.
#[derive(Default)]
struct LargeHistory {
    reads: AtomicU32,
}

impl History for LargeHistory {
    fn read(&self, query: Query) -> Pending<'_, Answer> {
        let reads = self.reads.fetch_add(1, Ordering::Relaxed) + 1;
        let to = Key { time: 0x100 - reads, subject: Subject(0x70b3_d57e_d000_1234, 4), detail: 9 };
        let answer = Answer {
            rows: Vec::new(),
            rest: Some(Span { to, ..query.span }),
            missing: [7].into(),
            is_incomplete: reads == 1,
            has_lost_rows: false,
            shortage: None,
        };
        Box::pin(async { Ok(answer) })
    }

    fn write(&self, _: TableId, _: Key, _: Option<Bytes>) -> Pending<'_, Receipt> {
        panic!("a search writes nothing")
    }

    fn put(&self, _: TableId, _: Vec<Row>) -> Pending<'_, ()> {
        panic!("a search writes nothing")
    }
}

#[test]
fn a_search_ends_after_twelve_reads_and_its_cursor_names_no_device() {
    let backend = BareBackend::with_history(Box::new(LargeHistory::default()));
    let mut world = Fixture::starting(backend);
    world.find_quorum();
    let response = world.call(&Credentials::Local, ops::ListPastFrames::default());
    let Ok(Outcome::PastFrames(page)) = response else { panic!("{response:?}") };
    assert_eq!(page.cursor, format!("h-f4-{0:x}-{0:x}-{0:x}", u64::MAX));
    assert!(page.coverage.incomplete && page.coverage.missing == ["7"], "{:?}", page.coverage);
}
