//! Fuzzes the reader of a join server's responses, with and without OptNeg. What it passes on must
//! be bounded and printable, and no key in the clear may reach an event.

use backend_interfaces::{HttpAnswer, JoinReq, JoinServerContext, Keks};

/// Runs the fuzz target on one input.
pub fn run(data: &[u8]) {
    let kek = "000102030405060708090a0b0c0d0e0f".parse().expect("a key");
    let keks = Keks::from([("ns".to_owned(), kek)]);
    let answer = HttpAnswer { status: 200, body: data.to_vec() };
    for dl_settings in [0, 0x80] {
        let request = JoinReq { transaction_id: 7, dl_settings, ..JoinReq::default() };
        match request.read_answer(&answer, &keks) {
            Ok(answer) => {
                assert!(matches!(answer.phy_payload.len(), 17 | 33));
                let JoinServerContext { session_key_id, app_s_key } =
                    answer.app_s_key.err().unwrap_or_default();
                assert!(session_key_id.len() <= JoinServerContext::ID_BYTES_MAX);
                assert!(app_s_key.is_none_or(|key| !key.kek_label.is_empty()));
            }
            Err(error) => {
                let text = error.to_string();
                assert!(text.len() < 2_000 && !text.contains(char::is_control), "{text:?}");
            }
        }
    }
}
