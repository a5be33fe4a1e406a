//! Writes a number as its cell shows it, for the formats that lists of devices have.
//!
//! Source: ECMA-376 Part 1 §18.8.30 and §18.8.31.

/// A longer format is ignored, so that a small file cannot make long values.
const CODE_BYTES_MAX: usize = 64;

/// Returns the number in its format, or with the 15 digits of the format General.
pub(super) fn shown_number(number: f64, code: &str) -> String {
    let general = || format!("{number:.14e}").parse().unwrap_or(number).to_string();
    formatted(number, code).unwrap_or_else(general)
}

/// Knows zeros, one decimal point, and texts before and behind them, like `"SN-"0000` and `0.0%`.
fn formatted(mut number: f64, code: &str) -> Option<String> {
    let [mut before, mut digits, mut after] = [const { String::new() }; 3];
    let mut letters = (code.len() <= CODE_BYTES_MAX && number >= 0.0).then(|| code.chars())?;
    while let Some(letter) = letters.next().filter(|letter| *letter != ';') {
        let text = match letter {
            '0' | '.' if after.is_empty() => {
                digits.push(letter);
                continue;
            }
            '"' => letters.by_ref().take_while(|letter| *letter != '"').collect(),
            '\\' => letters.next()?.into(),
            '%' | '-' | ' ' | '(' | ')' => String::from(letter),
            _ => return None,
        };
        number *= if letter == '%' { 100.0 } else { 1.0 };
        if digits.is_empty() { &mut before } else { &mut after }.push_str(&text);
    }
    let (width, decimals) = (digits.len(), digits.split_once('.').map_or(0, |(_, it)| it.len()));
    // A spreadsheet rounds a half up, and `format!` to the even digit.
    let scale = 10_f64.powi(decimals.try_into().ok()?);
    let number = (number * scale).round() / scale;
    (width > 0).then(|| format!("{before}{number:0width$.decimals$}{after}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_has_the_zeros_and_texts_of_its_format() {
        for (number, code, shown) in [
            (42.0, "000000", "000042"),
            (42.0, r#""SN-"0000"#, "SN-0042"),
            (1.1, "0.00", "1.10"),
            (0.125, "0%", "13%"),
            (0.1 + 0.2, "General", "0.3"),
            (1_234.5, "#,##0.00", "1234.5"),
        ] {
            assert_eq!(shown_number(number, code), shown);
        }
    }
}
