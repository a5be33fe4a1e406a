//! Gives the events that an integration has read what their codec makes of them now.

use integration::payload_codec::{self, Step};
use store::integrations::Integration;
use store::{Event, EventRecord, State};

use crate::env::world::World;

/// If the codec fails, an event that the target has had already goes without an object. Its first
/// one would undo an earlier correction there.
pub(super) async fn replace_objects(
    world: &dyn World,
    state: &State,
    one: &Integration,
    records: &mut [EventRecord],
) {
    let Some(redecode) = &one.redecode else { return };
    for record in records.iter_mut().filter(|record| {
        record.device.application_id == one.application_id
            && redecode.device_of(state, record).is_some()
    }) {
        let report = match payload_codec::begin_for_event(state, record) {
            Some(Step::Script(job)) => crate::scripts::run(world, &job).await,
            Some(Step::Done(report)) => report,
            None => continue,
        };
        let is_repeat = redecode.is_only && record.sequence < redecode.passed_until;
        let Event::Up(up) = &mut record.event else { continue };
        up.object = report.into_json().ok().or_else(|| up.object.take().filter(|_| !is_repeat));
    }
}
