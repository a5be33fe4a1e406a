//! What became of an event that was sent to a target, and whose fault that may be.

use clock::Duration;

/// Reasons are part of the replicated state.
const REASON_CHARS_MAX: usize = 300;

/// What became of one event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The target has taken it.
    Delivered,
    /// It has not, for this reason.
    Failed(Cause, String),
}

/// What the client knows of a failure. Only the fate of other events tells a bad event from a wrong
/// setting or an outage, so most causes say no more than how long to try.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The event is at fault for certain: it cannot be encoded, or only a part of it was stored.
    Invalid,
    /// The target's answer blames the request.
    Refused,
    /// The target has answered with an error of its own.
    Error,
    /// The target was not reached, has not answered, or is busy.
    Unavailable,
    /// The target has asked for a pause of this length.
    RetryAfter(Duration),
}

impl Cause {
    /// Returns the outcome with this cause.
    pub fn because(self, why: impl Into<String>) -> Outcome {
        Outcome::Failed(self, why.into())
    }

    /// Returns whether the target has looked at the event.
    pub const fn is_answer(self) -> bool {
        matches!(self, Self::Invalid | Self::Refused | Self::Error)
    }
}

impl Outcome {
    /// Returns what an HTTP status means (RFC 9110 §15).
    pub fn of_status(status: u16, detail: &str) -> Self {
        let text = format!("the target has answered with status {status}{detail}");
        match status {
            200..300 => Self::Delivered,
            400 | 404 | 405 | 409 | 410 | 413 | 415 | 422 => Cause::Refused.because(text),
            407 => Cause::Unavailable.because("the proxy asks for a login, with status 407"),
            408 | 429 | 502..=504 => Cause::Unavailable.because(text),
            _ => Cause::Error.because(text),
        }
    }

    /// Passes the reason through `clean`, and cuts it to the length that the state keeps.
    #[must_use]
    pub fn shortened(self, clean: impl Fn(&str) -> String) -> Self {
        let Self::Failed(cause, why) = self else { return self };
        Self::Failed(cause, clean(&why).chars().take(REASON_CHARS_MAX).collect())
    }
}
