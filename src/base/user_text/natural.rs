//! Orders names as people do: `Room 2` comes before `room 10`.

use core::cmp::Ordering;

const EUI_DIGITS: usize = 16;

/// A name that sorts without regard to case, and by the value of the numbers in it. Names that
/// differ only in case or in leading zeros sort by their bytes, so no two names are equal.
#[derive(Clone, Copy, Debug)]
pub struct Natural<T>(pub T);

impl<T: AsRef<str>> Ord for Natural<T> {
    fn cmp(&self, other: &Self) -> Ordering {
        let (one, other) = (self.0.as_ref(), other.0.as_ref());
        // Neighbours in a long list differ only near their ends.
        let same = one.bytes().zip(other.bytes()).take_while(|(one, other)| one == other).count();
        let is_separator = |byte: &u8| byte.is_ascii() && !byte.is_ascii_alphanumeric();
        let word = one.as_bytes()[..same].iter().rposition(is_separator).map_or(0, |at| at + 1);
        let (one, other) = (&one[word..], &other[word..]);
        let by_eui = match (leading_eui(one), leading_eui(other)) {
            (Some(one), Some(other)) => one.cmp(&other),
            _ => Ordering::Equal,
        };
        by_eui.then_with(|| parts(one).cmp(parts(other))).then_with(|| one.cmp(other))
    }
}

/// Returns the digits of the EUI that a text begins with, in lower case.
fn leading_eui(text: &str) -> Option<[u8; EUI_DIGITS]> {
    let (digits, rest) = text.as_bytes().split_first_chunk()?;
    let is_eui = digits.iter().all(u8::is_ascii_hexdigit)
        && !rest.first().is_some_and(u8::is_ascii_hexdigit);
    is_eui.then(|| digits.map(|digit| digit.to_ascii_lowercase()))
}

impl<T: AsRef<str>> PartialOrd for Natural<T> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<T: AsRef<str>> PartialEq for Natural<T> {
    fn eq(&self, other: &Self) -> bool {
        self.0.as_ref() == other.0.as_ref()
    }
}

impl<T: AsRef<str>> Eq for Natural<T> {}

/// Yields each letter in lower case, and each number as `'0'` with the count and text of its
/// digits. The digits of an EUI are letters, or `…120a` would come before `…1200`.
fn parts(mut rest: &str) -> impl Iterator<Item = (char, usize, &str)> {
    let (mut eui_left, mut is_in_word) = (0, false);
    core::iter::from_fn(move || {
        let first = rest.chars().next()?;
        if !is_in_word {
            eui_left = leading_eui(rest).map_or(0, |digits| digits.len());
        }
        is_in_word = first.is_alphanumeric();
        if eui_left > 0 || !first.is_ascii_digit() {
            (eui_left, rest) = (eui_left.saturating_sub(1), &rest[first.len_utf8()..]);
            return Some((unaccented(first.to_lowercase().next().unwrap_or(first)), 0, ""));
        }
        let (number, after) = rest.split_at(rest.bytes().take_while(u8::is_ascii_digit).count());
        rest = after;
        let digits = number.trim_start_matches('0');
        Some(('0', digits.len(), digits))
    })
}

/// Knows the letters of Latin-1.
const fn unaccented(letter: char) -> char {
    match letter {
        'à'..='æ' => 'a',
        'ç' => 'c',
        'è'..='ë' => 'e',
        'ì'..='ï' => 'i',
        'ñ' => 'n',
        'ò'..='ö' | 'ø' => 'o',
        'ß' => 's',
        'ù'..='ü' => 'u',
        'ý' | 'ÿ' => 'y',
        _ => letter,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shortcuts_keep_the_order_of_the_parts() {
        let words = ["", "-", "0", "9", "A", "a", "ä", "ö", "70b3d57ed000120"];
        let longer = |name: String| words.map(|word| name.clone() + word);
        let names = longer(String::new()).into_iter().flat_map(longer).flat_map(longer);
        let names: Vec<_> = names.collect();
        for one in &names {
            for other in &names {
                let expected = parts(one).cmp(parts(other)).then_with(|| one.cmp(other));
                assert_eq!(Natural(one).cmp(&Natural(other)), expected, "{one} and {other}");
            }
        }
    }

    #[test]
    fn numbers_count_by_value_and_case_only_between_equals() {
        let sorted = ["", "9", "a", "ärger", "B", "Öl", "Room 02", "Room 2", "room 2", "room 10"];
        let mut names = sorted;
        names.reverse();
        names.sort_by_key(|name| Natural(*name));
        assert_eq!(names, sorted);
        assert!(Natural("eui-70b3d57ed0001209") < Natural("eui-70b3d57ed000120a"));
    }
}
