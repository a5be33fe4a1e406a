//! Tests the search for past frames with answers that a store gives only when it is large.

use eventual::{Answer, Key, Span, Subject};

use super::*;

#[test]
fn a_search_ends_at_its_bound_and_its_cursor_names_no_device() {
    let mut world = Fixture::new();
    let list = ops::ListPastFrames::default().into();
    let now = world.now();
    let view = ApiView { now, state: &world.state, vault: &world.vault, node: &world.node };
    world.api.handle_call(&view, CallId(99), &Credentials::Local, list);
    let Some(Effect::HistoryCall { step, .. }) = world.api.poll_effect() else { panic!() };
    let (mut step, mut reads) = (*step, 0);
    while let HistoryStep::Read(query, then) = step {
        reads += 1;
        let to = Key { time: 0x100 - reads, subject: Subject(0x70b3_d57e_d000_1234, 4), detail: 9 };
        let (rest, missing) = (Some(Span { to, ..query.span }), [7].into());
        step =
            then(Answer { rows: vec![], rest, missing, is_incomplete: reads == 1, shortage: None });
    }
    let HistoryStep::Done(Ok(Outcome::PastFrames(page))) = step else { panic!() };
    assert_eq!((reads, page.cursor), (12, format!("h-f4-{0:x}-{0:x}-{0:x}", u64::MAX)));
    assert!(page.coverage.incomplete && page.coverage.missing == ["7"], "{:?}", page.coverage);
}
