//! Measures the display width of strings, and fits tables to the width of the terminal.

use unicode_width::UnicodeWidthChar as _;

/// Minimum width to which a table column can be truncated, in characters.
const CUT_MIN: usize = 12;

fn width_of_letter(letter: char) -> usize {
    letter.width().unwrap_or(1)
}

/// Returns the number of terminal columns that `text` occupies.
pub(crate) fn width_of(text: &str) -> usize {
    text.chars().map(width_of_letter).sum()
}

/// Fits `text` into exactly `width` terminal columns. Short text is padded with spaces, and long
/// text is truncated with an ellipsis.
pub(crate) fn pad(text: &str, width: usize) -> String {
    let own = width_of(text);
    if own <= width {
        return format!("{text}{:1$}", "", width - own);
    }
    let mut left = width.saturating_sub(1);
    let fits = |letter: &char| match left.checked_sub(width_of_letter(*letter)) {
        Some(rest) => {
            left = rest;
            true
        }
        None => false,
    };
    let cut: String = text.chars().take_while(fits).collect();
    format!("{cut}\u{2026}{:1$}", "", left)
}

/// Narrows the widest columns until the table fits the terminal, with two spaces between columns.
/// The first column is never truncated, because it identifies the row.
pub(crate) fn fit_columns(widths: &mut [usize], terminal: usize) {
    let gaps = 2 * widths.len().saturating_sub(1);
    while widths.iter().sum::<usize>() + gaps > terminal {
        let widest = widths.iter_mut().skip(1).max().filter(|width| **width > CUT_MIN);
        let Some(widest) = widest else { return };
        *widest -= 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_as_wide_as_a_terminal_shows_it() {
        for (text, width) in [("room", 4), ("Büro", 4), ("東京", 4), ("e\u{301}", 1), ("🏠", 2)]
        {
            assert_eq!(width_of(text), width, "{text}");
            assert_eq!(width_of(&pad(text, 9)), 9, "{text}");
        }
        assert_eq!(pad("東京 office", 6), "東京 …");
        assert_eq!(pad("東京 office", 4), "東… ");
    }

    #[test]
    fn columns_fit_a_terminal_if_they_can() {
        let mut widths = [36, 65, 11];
        fit_columns(&mut widths, 80);
        assert_eq!(widths, [36, 29, 11]);
        fit_columns(&mut widths, 20);
        assert_eq!(widths, [36, CUT_MIN, 11]);
    }
}
