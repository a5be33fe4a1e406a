//! Queries against a plain map, their bounds, read repair, and bad input.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::cluster::Cluster;
use super::{FRAMES, NOTES, Rng, START, all_of, key, note, text};
use crate::{
    Effect, EventualStore, Key, MESSAGE_BYTES_MAX, MessageError, Query, ReadError, Row, Rules,
    Span, Subject, Table, TableId, VALUE_BYTES_MAX, WriteError,
};

/// A filter is the first byte of the values that pass.
struct ByFirstByte;

impl Rules for ByFirstByte {
    fn is_erased(&self, _: TableId, _: Key) -> bool {
        false
    }

    fn matches(&self, _: TableId, filter: &[u8], row: &Row) -> bool {
        row.value.as_ref().is_some_and(|value| value.starts_with(filter))
    }
}

#[test]
fn queries_agree_with_a_map_while_rows_lie_anywhere() {
    let mut cluster = Cluster::new(1, 3, 2, &[FRAMES]);
    (1..=3).for_each(|id| cluster.with(id, |store, _| store.set_rules(Box::new(ByFirstByte))));
    let (mut rng, mut model) = (Rng::new(2), BTreeMap::new());
    let edges = [0, 1, 2, u64::MAX];
    let any_key = |rng: &mut Rng| Key {
        time: START + u32::try_from(rng.below(25)).unwrap(),
        subject: Subject(rng.pick(&edges), rng.pick(&edges)),
        detail: rng.pick(&edges),
    };
    for version in 1..=600 {
        let key = any_key(&mut rng);
        let length = rng.pick(&[1, 1, 50, 700, 700, 700, 700, VALUE_BYTES_MAX / 2]);
        let value = Bytes::from(vec![u8::from(key.detail == 1); length]);
        model.insert(key, value.clone());
        let put = |store: &mut EventualStore, now| store.put(now, (FRAMES.id, key), version, value);
        cluster.with(1 + rng.below(3), put).unwrap();
        if version % 15 != 0 {
            continue;
        }
        cluster.run_millis(rng.below(3_000));
        let (one, other) = (any_key(&mut rng), any_key(&mut rng));
        let query = Query {
            table: FRAMES.id,
            subject: rng.percent(50).then_some(key.subject),
            span: rng.pick(&[Span::ALL, Span { from: one.min(other), to: one.max(other) }]),
            newest_first: rng.percent(50),
            limit: rng.pick(&[7, 60, 2_000]),
            filter: if rng.percent(30) { vec![1] } else { Vec::new() },
        };
        let mut expected: Vec<_> = model.range(query.span.from..=query.span.to).collect();
        expected.retain(|(key, value)| {
            query.subject.is_none_or(|one| key.subject == one) && value.starts_with(&query.filter)
        });
        if query.newest_first {
            expected.reverse();
        }
        let rows = cluster.read_on(1 + rng.below(3), &query).rows;
        let found = rows.iter().map(|row| (&row.key, row.value.as_ref().unwrap()));
        assert!(found.eq(expected), "{query:?}");
    }
}

#[test]
fn a_subject_is_found_without_reading_its_neighbours() {
    let days = Table { partitions: 1, ..FRAMES };
    let mut cluster = Cluster::new(1, 1, 1, &[days]);
    for day in 0..10 {
        (0..100).for_each(|subject| cluster.put(1, (days.id, key(START + day * 10, subject)), 900));
    }
    cluster.run(6);
    for newest_first in [false, true] {
        cluster.nodes[&1].disk.image().reads = 0;
        let query = Query { subject: Some(key(0, 50).subject), newest_first, ..all_of(&days) };
        assert_eq!(cluster.read(1, query).rows.len(), 10);
        let reads = cluster.nodes[&1].disk.image().reads;
        assert!(reads <= 35, "{reads} of 250 pages");
    }
}

#[test]
fn a_search_that_finds_nothing_ends_after_bounded_work() {
    let mut cluster = Cluster::new(1, 1, 1, &[FRAMES]);
    cluster.with(1, |store, _| store.set_rules(Box::new(ByFirstByte)));
    (0..1_500).for_each(|leaf| cluster.put(1, (FRAMES.id, key(START - leaf * 10, 1)), 1));
    cluster.run(6);
    cluster.nodes[&1].disk.image().reads = 0;
    let answer = cluster.read(1, Query { filter: vec![0], ..all_of(&FRAMES) });
    assert!(answer.rows.is_empty() && cluster.nodes[&1].disk.image().reads <= 1_024);
    let span = answer.rest.unwrap();
    assert_eq!(cluster.read(1, Query { filter: vec![0], span, ..all_of(&FRAMES) }).rest, None);
}

#[test]
fn a_read_repairs_the_holders_before_the_next_round() {
    let mut cluster = Cluster::new(1, 3, 2, &[FRAMES]);
    let at = key(START, 1);
    let [first, second] = cluster.holders(&FRAMES, at)[..] else { panic!() };
    cluster.put(6 - first - second, (FRAMES.id, at), 3);
    cluster.read(first, all_of(&FRAMES));
    cluster.run_millis(20);
    let partition = FRAMES.partition(at.subject);
    assert_eq!([first, second].map(|id| cluster.own_rows(id, &FRAMES, partition).len()), [1, 1]);
    assert_eq!(cluster.status(first).stats.rows_repaired, 2);
}

#[test]
fn a_silent_member_is_named_after_the_timeout() {
    let mut cluster = Cluster::new(1, 3, 2, &[NOTES]);
    cluster.cuts.insert((3, 1));
    assert_eq!(cluster.write(1, note(1), text("x")).missing, [3].into());
    let answer = cluster.read(1, all_of(&NOTES));
    assert_eq!((answer.rows.len(), answer.missing, answer.is_incomplete), (1, [3].into(), false));
    let start = |call| cluster.with(1, |store, now| store.read(now, call, all_of(&NOTES)));
    assert_eq!((1_000..1_257).map(start).last(), Some(Err(ReadError::Busy)));
}

#[test]
fn bad_calls_are_refused_with_their_reason() {
    let mut cluster = Cluster::new(1, 1, 1, &[NOTES, FRAMES]);
    cluster.with(1, |store, now| {
        let mut read = |query| store.read(now, 0, query).unwrap_err();
        assert_eq!(
            read(Query { table: 9, ..all_of(&NOTES) }),
            ReadError::UnknownTable { table: 9 }
        );
        assert_eq!(read(Query { limit: 0, ..all_of(&NOTES) }), ReadError::Limit { limit: 0 });
        assert_eq!(
            read(Query { span: Span::seconds(2, 1), ..all_of(&NOTES) }),
            ReadError::EmptySpan
        );
        assert_eq!(
            read(Query { filter: vec![0; 70_000], ..all_of(&NOTES) }),
            ReadError::FilterTooLong
        );
        let mut write =
            |at, bytes| store.write(now, 0, at, Some(vec![0; bytes].into())).unwrap_err();
        assert_eq!(write((9, key(0, 1)), 1), WriteError::UnknownTable { table: 9 });
        assert_eq!(write(note(1), 8_193), WriteError::TooLong { bytes: 8_193 });
        assert_eq!(write((FRAMES.id, key(START - 90_000, 1)), 1), WriteError::Expired);
    });
}

#[test]
fn damaged_messages_are_refused_or_harmless() {
    let mut cluster = Cluster::new(1, 2, 2, &[NOTES, FRAMES]);
    cluster.put(1, (FRAMES.id, key(START, 1)), 5);
    cluster.run(6);
    // One message of each kind that a call causes, and a summary.
    let messages = cluster.with(1, |store, now| {
        store.write(now, 1, note(1), text("x")).unwrap();
        store.read(now, 2, all_of(&FRAMES)).unwrap();
        store.handle_link(now, 2, false);
        store.handle_link(now, 2, true);
        let effects = core::iter::from_fn(|| store.poll_effect());
        let sent = effects.filter_map(|one| {
            if let Effect::Send { bytes, .. } = one { Some(bytes) } else { None }
        });
        sent.collect::<Vec<_>>()
    });
    assert_eq!(messages.len(), 3);
    cluster.with(2, |store, now| {
        assert_eq!(store.handle_message(now, 9, &messages[0]), Err(MessageError::NotMember));
        let bytes = MESSAGE_BYTES_MAX + 1;
        assert_eq!(
            store.handle_message(now, 1, &vec![0; bytes]),
            Err(MessageError::TooLong { bytes })
        );
        for message in &messages {
            for place in 0..message.len() {
                assert!(store.handle_message(now, 1, &message[..place]).is_err());
                for bit in [1, 4, 32, 128] {
                    let mut turned = message.to_vec();
                    turned[place] ^= bit;
                    drop(store.handle_message(now, 1, &turned));
                }
            }
        }
        while store.poll_effect().is_some() {}
        assert!(store.status().stats.messages_refused > 100 && store.poll_timeout().is_some());
    });
}
