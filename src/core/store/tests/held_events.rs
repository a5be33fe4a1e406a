//! Tests that tenants share the room for the events that wait for a codec.

use super::*;
use crate::Event;
use crate::held_events::{HELD_MAX, HeldEvent};

#[test]
fn a_tenant_whose_codec_never_answers_leaves_room_for_the_others() {
    let mut log = Log::with_session();
    log.propose(accept(AcceptUplink { awaits_codec: true, ..uplink(8) }));
    let (_, own) = log.state.held_events(core::ops::Bound::Unbounded).next().unwrap();
    let (own, mut other) = (own.clone(), own.clone());
    std::sync::Arc::make_mut(&mut other.record.device).tenant_id = id(77);
    let delivered = |state: &mut State, event: &HeldEvent| {
        let mut applied = Applied::default();
        state.write_or_hold(event.clone(), &mut applied);
        applied.events.iter().any(|one| matches!(one.event, Event::Up(_)))
    };
    while !delivered(&mut log.state, &own) {}
    assert_eq!(log.state.held_event_count(), HELD_MAX / 5 * 4);
    // A node that starts from a snapshot must decide the same.
    log.state.index = crate::index::Index::of(&log.state);
    assert!(delivered(&mut log.state, &own), "beyond the share, the payload is not held back");
    assert!(!delivered(&mut log.state, &other));
}
