//! Finds the remedy for a frame of the past. It is not stored, so it follows from the verdict.

use history::Answer;
use lorawan::{DevEui, DevNonce, JoinEui, JoinNonce};
use mac::{NotSent, UplinkError};

use crate::wire::Frame;
use reports::frame_text::of_not_sent;

/// Returns the remedy for a refused frame. There is none if it needs more than the row has.
///
/// * `registered`: the device whose history has the frame.
pub(super) fn of_frame(
    frame: &Frame,
    registered: Option<DevEui>,
    join_eui: Option<JoinEui>,
) -> Option<String> {
    let (dev_eui, dev_addr) =
        (frame.dev_eui.unwrap_or_default(), frame.dev_addr.unwrap_or_default());
    let (registered, join_eui) = (registered.unwrap_or_default(), join_eui.unwrap_or_default());
    // No remedy names a counter, a nonce or a region, so any value serves for those.
    let refusals = [
        UplinkError::UnknownGateway { gateway: frame.gateway_id.unwrap_or_default() },
        UplinkError::Mic { dev_addr, dev_eui: None },
        UplinkError::Disabled { dev_eui },
        UplinkError::KeysUnavailable { dev_eui },
        UplinkError::FCntTooLow { dev_eui, f_cnt: 0, last: 0 },
        UplinkError::FCntGap { dev_eui, f_cnt: 0, last: 0 },
        UplinkError::FCntConflict { dev_eui, f_cnt: 0 },
        UplinkError::Region { dev_eui, region: String::new() },
        UplinkError::UnknownDevEui { dev_eui, join_eui },
        UplinkError::DevEuiReversed { dev_eui, registered },
        UplinkError::JoinEui { dev_eui, seen: join_eui, registered: join_eui },
        UplinkError::JoinNotAllowed { dev_eui },
        UplinkError::NoRootKey { dev_eui },
        UplinkError::JoinMic { dev_eui },
        UplinkError::DevNonceUsed { dev_eui, dev_nonce: DevNonce(0) },
        UplinkError::JoinBufferFull { dev_eui },
        UplinkError::JoinNonceExhausted { dev_eui, next: JoinNonce(0) },
        UplinkError::MicBudget { dev_addr },
        UplinkError::Overloaded,
    ];
    refusals.iter().find(|refusal| refusal.reason() == frame.reason)?.remedy()
}

/// Returns the remedy for a downlink that was not sent.
pub(super) fn of_answer(answer: &Answer) -> Option<&'static str> {
    let reasons = [
        NotSent::NoGatewayPath { pull_age_s: None },
        NotSent::NoCounter,
        NotSent::TooLate,
        NotSent::Busy,
        NotSent::DutyCycle,
        NotSent::OutOfBand,
        NotSent::FCntExhausted,
        NotSent::NoFCntRange,
        NotSent::NoKey,
    ];
    // What follows a colon in the text of a reason can vary.
    let is_named = |reason: &NotSent| {
        reason.to_string().split(':').next().is_some_and(|head| answer.failure.contains(head))
    };
    reasons.into_iter().find(is_named).and_then(of_not_sent)
}

#[cfg(test)]
mod tests {
    use mac::FrameOutcome;

    use super::*;

    #[test]
    fn a_stored_verdict_gets_the_remedy_of_the_live_one() {
        let dev_eui = "70b3d57ed0001234".parse().unwrap();
        let live = UplinkError::FCntTooLow { dev_eui, f_cnt: 3, last: 9 };
        let frame =
            Frame { reason: live.reason().into(), dev_eui: Some(dev_eui), ..Frame::default() };
        assert_eq!(of_frame(&frame, Some(dev_eui), None), live.remedy());

        let reason = NotSent::NoGatewayPath { pull_age_s: Some(90) };
        let failure = FrameOutcome::NotSent(reason).to_string();
        assert_eq!(of_answer(&Answer { failure, ..Answer::default() }), of_not_sent(reason));
        assert_eq!(of_answer(&Answer::default()), None);
    }
}
