//! Keeps the variables that hold secrets from those who may not change a device. Nothing marks such
//! a variable, so its name and the form of its value must tell.

use store::model::Tags;

/// A name with one of these in it is that of a secret.
const WORDS: [&str; 9] =
    ["token", "secret", "pass", "pwd", "key", "auth", "credential", "bearer", "signature"];
/// A word of this length with letters and digits looks drawn at random.
const RANDOM_CHARS_MIN: usize = 16;

/// Returns the variables that a caller sees.
pub(crate) fn shown(variables: &Tags, may_change: bool) -> Tags {
    let all = variables.iter().filter(|(name, value)| may_change || !is_secret(name, value));
    all.map(|(name, value)| (name.clone(), value.clone())).collect()
}

fn is_secret(name: &str, value: &str) -> bool {
    let name = name.to_lowercase();
    let looks_random = |word: &str| {
        word.len() >= RANDOM_CHARS_MIN
            && word.contains(|one: char| one.is_ascii_digit())
            && word.contains(|one: char| one.is_ascii_alphabetic())
    };
    let has_login = value.contains("://") && value.contains('@');
    WORDS.iter().any(|word| name.contains(word))
        || has_login
        || value.split([' ', ',', ';', '"']).any(looks_random)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reader_sees_a_calibration_and_no_token() {
        for (name, value, expected) in [
            ("ThingsBoardAccessToken", "abc", true),
            ("db_PASSWORD", "x", true),
            ("target", "https://anna:x@example.org", true),
            ("cloud", "A1_TEST_TOKEN_99887766", true),
            ("offset", "-0.25", false),
            ("factors", "1.0001,2.0002,3.0003,4.0004", false),
            ("room", "Hall 7, behind the left door", false),
        ] {
            assert_eq!(is_secret(name, value), expected, "{name}");
        }
    }
}
