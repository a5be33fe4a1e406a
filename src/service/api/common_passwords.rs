//! Refuses the passwords that a guesser tries first (NIST SP 800-63B §5.1.1.2): a common word, the
//! login name or a row of keys, also with digits and signs around it.

use secrets::Secret;

use crate::ApiError;
use crate::passwords::checked_password;

const WORDS: &str = "password passwort passwd pass admin administrator root user login welcome \
    letmein changeme default secret test guest master access hello iloveyou trustno whatever \
    computer internet football baseball basketball soccer princess sunshine superman batman \
    starwars dragon monkey shadow freedom michael jennifer jordan charlie summer winter spring \
    autumn lora lorawan chirpstack gateway raspberry qazwsx qazwsxedc qwer asdf tern";
/// Rows of keys, the alphabet and the digits. Any run of them is common, also backwards.
const ROWS: [&str; 8] = [
    "01234567890123456789",
    "abcdefghijklmnopqrstuvwxyz",
    "qwertyuiopasdfghjklzxcvbnm",
    "qwertzuiopasdfghjklyxcvbnm",
    "azertyuiopqsdfghjklmwxcvbn",
    "1q2w3e4r5t6y7u8i9o0p",
    "q1w2e3r4t5y6u7i8o9p0",
    "1qaz2wsx3edc4rfv5tgb",
];
/// A password with fewer different characters is a pattern, like `12121212`.
const DIFFERENT_MIN: usize = 4;

/// Checks the length of a password that the user `name` has chosen, and that it is not common.
pub(crate) fn uncommon_password(password: String, name: &str) -> Result<Secret, ApiError> {
    let password = checked_password(password)?;
    if is_common(password.expose(), name) {
        let why = "this is among the first that anybody tries: take a few unrelated words";
        return Err(ApiError::invalid("password", why));
    }
    Ok(password)
}

fn is_common(password: &str, name: &str) -> bool {
    let (password, name) = (password.to_lowercase(), name.to_lowercase());
    let is_run = |text: &str| {
        let backwards: String = text.chars().rev().collect();
        ROWS.iter().any(|row| row.contains(text) || row.contains(&backwards))
    };
    let core = password.trim_matches(|one: char| !one.is_alphabetic());
    let plain = core.replace(['@', '4'], "a").replace('0', "o").replace('3', "e");
    let plain = plain.replace(['$', '5'], "s").replace('1', "i");
    let mut words = WORDS.split(' ').chain(name.split('@').next()).chain([name.as_str()]);
    let different: std::collections::BTreeSet<char> = password.chars().collect();
    different.len() < DIFFERENT_MIN
        || is_run(&password)
        || !core.is_empty() && is_run(core)
        || words.any(|word| [core, &plain].iter().any(|it| *it == word || *it == word.repeat(2)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_guesser_tries_first_is_common() {
        let common = "password P@ssw0rd! Password123 12345678 87654321 123123123 qwerty123 \
                      1q2w3e4r adminadmin Summer2026! anna1984 anna@example.org aaaaaaaa abcd1234";
        for password in common.split(' ') {
            assert!(is_common(password, "anna@example.org"), "{password}");
        }
        for password in ["correct horse", "password for the barn", "7391-0284-55", "Zoë läuft weit"]
        {
            assert!(!is_common(password, "anna@example.org"), "{password}");
        }
    }
}
