//! Finds what will not work here as it does there, and leaves out what would refuse a whole device.

use serde_json::Value;
use store::limits::DOWNLINK_BYTES_MAX;

use super::text;

const ITEMS_MAX: usize = 256;
const DESCRIPTION_BYTES_MAX: usize = 4_096;

fn is_zero(key: &Value) -> bool {
    text(key).bytes().all(|byte| byte == b'0')
}

/// Takes the import of one device.
pub(super) fn adapt(one: &mut Value) -> Vec<String> {
    let mut remarks = Vec::new();
    let (keys, session) = (&one["deviceKeys"], &one["session"]);
    if !keys.is_null() && is_zero(&keys["nwkKey"]) {
        remarks.push("its root key `nwkKey` is all zeros, as it is there".to_owned());
    }
    if !session.is_null() && is_zero(&session["appSKey"]) && session["joinServerContext"].is_null()
    {
        remarks.push("its session has no AppSKey, so its payloads cannot be read".to_owned());
    }
    let description = text(&one["device"]["description"]);
    if description.len() > DESCRIPTION_BYTES_MAX {
        let kept = &description[..description.floor_char_boundary(DESCRIPTION_BYTES_MAX)];
        one["device"]["description"] = kept.to_owned().into();
        remarks.push(format!("its description is cut to {DESCRIPTION_BYTES_MAX} bytes"));
    }
    if let Some(queue) = one["queue"].as_array_mut() {
        let before = queue.len();
        queue.retain(|item| {
            item["fPort"].as_u64().is_some_and(|port| (1..=223).contains(&port))
                && user_text::base64(text(&item["data"]))
                    .is_some_and(|data| data.len() <= DOWNLINK_BYTES_MAX)
        });
        queue.truncate(ITEMS_MAX);
        if queue.len() < before {
            remarks.push(format!(
                "not all of its downlinks are copied: only the first {ITEMS_MAX} with an FPort of \
                 1 to 223 and at most {DOWNLINK_BYTES_MAX} bytes"
            ));
        }
    }
    remarks
}

/// Returns whether both are sessions, and differ in address or key.
pub(super) fn are_other_sessions(ours: &Value, theirs: &Value) -> bool {
    let differs = ["devAddr", "nwkSEncKey"].iter().any(|name| ours[name] != theirs[name]);
    differs && !ours.is_null() && !theirs.is_null()
}

/// Compares the session here with that there, if the other server has heard the device last.
pub(super) fn about_sessions(ours: &Value, theirs: &Value) -> Option<&'static str> {
    if ours.is_null() {
        return None;
    } else if theirs.is_null() {
        return Some("it has no session there, and keeps the one that it has here");
    }
    let is_same = !are_other_sessions(ours, theirs);
    (is_same && ours["fCntUp"].as_u64() > theirs["fCntUp"].as_u64()).then_some(
        "its counter there is lower than here: if the device has restarted, activate it again",
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_bad_downlink_is_left_out_and_the_session_moves() {
        let queue = [224, 5].map(|port| json!({"fPort": port, "data": "AQ=="}));
        let mut one = json!({"device": {}, "session": {"appSKey": "01"}, "queue": queue});
        assert!(adapt(&mut one).concat().starts_with("not all of its downlinks"));
        assert_eq!((&one["queue"], one["session"].is_object()), (&json!([queue[1]]), true));
    }

    #[test]
    fn a_counter_that_fell_there_is_told() {
        let [low, high] = [1, 9].map(|f_cnt| json!({"devAddr": "01", "fCntUp": f_cnt}));
        assert!(about_sessions(&high, &low).is_some() && about_sessions(&low, &high).is_none());
    }
}
