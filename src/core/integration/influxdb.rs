//! Puts events into one write for InfluxDB, and reads from the answer which of them are stored.
//!
//! Sources: `influxdb3_server/src/http.rs` of influxdata/influxdb, and its branch 1.8 for
//! `PartialWriteError` in `tsdb/shard.go`.

use clock::Duration;
use serde_json::Value;
use store::{Event, EventRecord};

use crate::delivery::{Cause, Outcome};
use crate::{event_json, line_protocol};

/// A write takes no further event beyond this size. The smallest limit of a server is 10 MB.
const BODY_BYTES_MAX: usize = 2 << 20;
/// A test writes a point, because version 3 refuses a write without one.
const TEST_LINE: &str = "tern_integration_test value=1i\n";
/// An uplink that is so much older than its arrival has the time of its gateway.
const ARRIVES_WITHIN: Duration = Duration::from_secs(2);

/// Returns the lines of the first events, and for each event how many lines end with its last.
pub fn lines(events: &[EventRecord]) -> (String, Vec<usize>) {
    let (mut text, mut ends) = (String::new(), Vec::new());
    for record in events {
        let own = if matches!(record.event, Event::Log { .. }) {
            TEST_LINE.to_owned()
        } else {
            line_protocol::lines(&event_json::body(record), nanos_of(record))
        };
        ends.push(ends.last().unwrap_or(&0) + own.matches('\n').count());
        text.push_str(&own);
        if text.len() >= BODY_BYTES_MAX {
            break;
        }
    }
    (text, ends)
}

/// Returns the Unix time of an event's points. A gateway can give one time to uplinks that two
/// nodes take, and a point replaces one of the same time. The frame counter keeps them apart.
fn nanos_of(record: &EventRecord) -> i128 {
    let nanos = i128::from(record.time.unix_micros()) * 1_000;
    let Event::Up(up) = &record.event else { return nanos };
    let arrival = up.receptions.iter().map(|one| one.ns_time).min();
    let is_dated_by_gateway = arrival.is_some_and(|at| at.since(record.time) > ARRIVES_WITHIN);
    if is_dated_by_gateway { nanos + i128::from(up.f_cnt % 1_000) } else { nanos }
}

/// Returns what has become of each event of a write that was answered with an error.
///
/// * `ends`: what [`lines`] has returned.
pub fn outcomes(status: u16, body: &[u8], ends: &[usize]) -> Vec<Outcome> {
    // InfluxDB names the field or the database. Other servers' pages can quote a secret.
    let answer = serde_json::from_slice::<Value>(body).unwrap_or_default();
    let message = answer["error"].as_str().or(answer["message"].as_str());
    let message = message.filter(|_| matches!(status, 400 | 404 | 422));
    let is_partial = message.is_some_and(|text| text.contains("partial write"));
    if is_partial && let Some(outcomes) = outcomes_by_line(&answer["data"], ends) {
        return outcomes;
    }
    let detail = message.map(|text| format!(": {text}")).unwrap_or_default();
    let outcome = match Outcome::of_status(status, &detail) {
        Outcome::Failed(_, why) if is_partial && ends.len() == 1 => Cause::Invalid.because(why),
        outcome @ (Outcome::Delivered | Outcome::Failed(..)) => outcome,
    };
    vec![outcome; ends.len()]
}

/// Version 3 names each line that it has dropped, counted from 1, and stores the others.
fn outcomes_by_line(dropped: &Value, ends: &[usize]) -> Option<Vec<Outcome>> {
    let mut outcomes = vec![Outcome::Delivered; ends.len()];
    for line in dropped.as_array().filter(|all| !all.is_empty())? {
        let number = usize::try_from(line["line_number"].as_u64()?).ok()?;
        let why = format!("InfluxDB has dropped a value: {}", line["error_message"].as_str()?);
        *outcomes.get_mut(ends.partition_point(|end| *end < number))? = Cause::Invalid.because(why);
    }
    Some(outcomes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn causes(status: u16, body: &str, ends: &[usize]) -> Vec<Option<Cause>> {
        let cause = |outcome| match outcome {
            Outcome::Delivered => None,
            Outcome::Failed(cause, _) => Some(cause),
        };
        outcomes(status, body.as_bytes(), ends).into_iter().map(cause).collect()
    }

    #[test]
    fn version_3_tells_which_event_has_lost_a_value() {
        let body = r#"{"error": "partial write of line protocol occurred",
            "data": [{"line_number": 4, "error_message": "invalid column type"}]}"#;
        assert_eq!(causes(400, body, &[2, 4, 6]), [None, Some(Cause::Invalid), None]);
        assert_eq!(causes(400, body, &[1, 2]), [Some(Cause::Refused); 2], "no such line");
    }

    #[test]
    fn older_versions_tell_it_only_of_an_event_that_was_sent_alone() {
        let body = r#"{"error": "partial write: field type conflict dropped=1"}"#;
        assert_eq!(causes(400, body, &[2, 4]), [Some(Cause::Refused); 2]);
        assert_eq!(causes(400, body, &[2]), [Some(Cause::Invalid)]);
        assert_eq!(causes(400, "plain HTTP at a port for HTTPS", &[2]), [Some(Cause::Refused)]);
    }
}
