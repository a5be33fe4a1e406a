//! Performs the reads and writes of an API call, step by step, outside the node's loop.

use api::{ApiError, HistoryStep, Outcome, Unavailable};
use eventual::{ReadError, WriteError};

use crate::env::world::World;
use crate::history::handle::HistoryHandle;
use crate::history::reply::HistoryError;

/// Returns the response of a call.
///
/// * `has_left`: whether the caller has stopped waiting. No further step is then taken.
pub(crate) async fn answer<W: World>(
    world: W,
    history: HistoryHandle,
    mut step: HistoryStep,
    has_left: impl Fn() -> bool,
) -> Result<Outcome, ApiError> {
    while !has_left() {
        step = match step {
            HistoryStep::Read(query, then) => then(history.read(query).await.map_err(refusal)?),
            HistoryStep::Write((table, key), value, then) => {
                then(history.write(table, key, value).await.map_err(refusal)?)
            }
            HistoryStep::Put(table, rows, then) => {
                history.put(table, rows).await.map_err(refusal)?;
                then(())
            }
            HistoryStep::Script(job, then) => {
                let report = crate::scripts::run(&world, &job).await;
                then((report, world.now().instant))
            }
            HistoryStep::Done(result) => return result,
        };
    }
    Err(ApiError::UnknownOutcome)
}

pub(crate) fn refusal(error: HistoryError) -> ApiError {
    let text = error.to_string();
    match error {
        // The API has checked the feature, so `Off` means that the node has only just started.
        HistoryError::Off
        | HistoryError::Closed
        | HistoryError::Busy
        | HistoryError::Read(ReadError::Busy | ReadError::Stopped)
        | HistoryError::Write(WriteError::Backlog | WriteError::Stopped) => {
            ApiError::Unavailable(Unavailable::History)
        }
        HistoryError::Write(WriteError::Unconfirmed) => ApiError::UnknownOutcome,
        HistoryError::Write(WriteError::TableFull { .. }) => ApiError::ResourceExhausted(text),
        HistoryError::Write(WriteError::Erased) => ApiError::NotFound(text),
        HistoryError::Read(_) | HistoryError::Write(_) => ApiError::invalid("request", text),
    }
}
