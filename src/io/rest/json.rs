//! Parses JSON bodies according to protobuf's JSON mapping. Field names can be in camel case or
//! snake case, and null means that a field is not set.

use api::ApiError;
use api::http::camel_object;
use serde_json::{Map, Value};
use user_text::strict_json;

/// Maximum nesting depth of a JSON body.
const DEPTH_MAX: usize = 32;

/// Reads the JSON body of a request. An empty body means `{}`.
///
/// * Errors: the body is not a JSON object, is nested too deeply, or contains a key twice.
pub(super) fn parse_body(bytes: &[u8], bytes_max: usize) -> Result<Map<String, Value>, ApiError> {
    let is_blank = |text: &str| text.trim().is_empty();
    if user_text::text(bytes).is_ok_and(|text| is_blank(&text)) {
        return Ok(Map::new());
    }
    let value = strict_json::parse(bytes, bytes_max, DEPTH_MAX)
        .map_err(|error| ApiError::invalid("body", error.to_string()))?;
    let Value::Object(object) = value else {
        return Err(ApiError::invalid("body", "a JSON object is needed"));
    };
    camel_object(object)
}

#[cfg(test)]
mod tests {
    use api::http::camel_name;

    use super::*;

    #[test]
    fn both_spellings_are_one_and_tags_stay_as_they_are() {
        let body = br#"{"queue_item":{"dev_eui":"1","f_port":2,"expires_at":null},
            "tags":{"room_no":"5"},"list":[{"a_b":1}]}"#;
        let camel = Value::Object(parse_body(body, 1_000).unwrap());
        let expected = serde_json::json!({"queueItem": {"devEui": "1", "fPort": 2},
            "tags": {"room_no": "5"}, "list": [{"aB": 1}]});
        assert_eq!(camel, expected);
        assert_eq!(camel_name("nwk_s_enc_key"), "nwkSEncKey");
        assert_eq!(camel_name("get_next_f_cnt_down"), "getNextFCntDown");
        assert!(parse_body(b"  \n", 10).unwrap().is_empty());
        for hostile in [&b"[]"[..], b"1", b"{\"a\":1,\"a\":2}", b"{\"a_b\":1,\"aB\":2}", b"{"] {
            assert!(parse_body(hostile, 1_000).is_err());
        }
    }
}
