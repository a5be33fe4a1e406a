//! Tests which programs the handshake refuses.

use super::*;

/// Decodes a `Hello` with only the fields that Tern 0.1.0 sends.
pub(crate) fn first_hello(name: &str, feature_level: u32) -> Hello {
    let nothing = None::<u8>;
    let (boot, members, devices, started) = (1, 3, 0, 5);
    let fields = (
        VERSIONS,
        nothing,
        nothing,
        boot,
        name,
        "h:6369",
        feature_level,
        nothing,
        members,
        devices,
        false,
        started,
        (0, 0),
    );
    decode(&encode(&fields)).unwrap()
}

#[test]
fn a_program_below_the_previous_level_is_told_what_to_do() {
    let ours = first_hello("n1@h", store::limits::FEATURE_LEVEL);
    assert_eq!(ours.version_mismatch(&first_hello("n2@h", PREVIOUS_LEVEL)), None);
    let why = ours.version_mismatch(&first_hello("n2@h", PREVIOUS_LEVEL - 1)).unwrap();
    assert!(why.starts_with("n2@h ") && why.contains("stop all such nodes together"), "{why}");
    assert!(hides_running_node(&why), "a restore must notice that the node runs");
}
