//! Writes the HTML page that shows a simulation's timeline.
//!
//! The file `page/picture.html` is the HTML template of the page. The function [`fill`] replaces
//! each `{{name}}` placeholder in the template with data from the simulation. Text is HTML-escaped
//! by the [`Escaped`] type before it is inserted into the page. The page also embeds JSON data,
//! which is escaped so that it cannot close its `<script>` element (see `data.rs`). The page's
//! content security policy allows only the page's own script, so the browser blocks any injected
//! script.

use std::fmt;
use std::io::{self, Write};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use sha2::{Digest as _, Sha256};

use super::downsample::{Moment, Sample};
use super::{LaneId, Outcome, Picture, data};

/// The HTML template of the page, without the data of the simulation.
const FRAME: &str = include_str!("page/picture.html");
/// The style sheet of the page.
pub(super) const STYLE: &str = include_str!("page/picture.css");
/// The JavaScript code for the timeline page. Several source files are concatenated into one
/// script.
pub(super) const SCRIPT: &str = concat!(
    "\"use strict\";\n(() => {\n",
    include_str!("page/data.js"),
    include_str!("page/look.js"),
    include_str!("page/view.js"),
    include_str!("page/paint.js"),
    include_str!("page/labels.js"),
    include_str!("page/pointing.js"),
    include_str!("page/strips.js"),
    include_str!("page/panel.js"),
    include_str!("page/input.js"),
    include_str!("page/main.js"),
    "})();\n",
);

/// Writes the HTML template, replacing each `{{name}}` placeholder with data from the simulation.
pub(super) fn write(picture: &Picture, out: &mut dyn Write) -> io::Result<()> {
    let mut rest = FRAME;
    while let Some((before, after)) = rest.split_once("{{") {
        out.write_all(before.as_bytes())?;
        let Some((name, after)) = after.split_once("}}") else {
            return Err(io::Error::other("the frame of the page has a {{ without its }}"));
        };
        fill(picture, name, out)?;
        rest = after;
    }
    out.write_all(rest.as_bytes())
}

/// Writes the text that replaces `{{name}}` in the HTML template.
fn fill(picture: &Picture, name: &str, out: &mut dyn Write) -> io::Result<()> {
    let header = &picture.header;
    match name {
        "policy" => write!(
            out,
            "default-src 'none'; script-src '{}'; style-src '{}'; img-src data:; \
             base-uri 'none'; form-action 'none'",
            hash(SCRIPT),
            hash(STYLE)
        ),
        "style" => out.write_all(STYLE.as_bytes()),
        "script" => out.write_all(SCRIPT.as_bytes()),
        "data" => data::write(picture, out),
        "title" => write!(out, "{}", Escaped(&header.title)),
        "seed" => write!(out, "{}", header.seed),
        "outcome" => out.write_all(header.outcome.name().as_bytes()),
        "outcome-words" => write!(out, "{}", Escaped(&outcome_words(picture))),
        "exit" => write!(out, "{}", header.exit_code),
        "lasted" => write!(out, "{:.1} s", header.lasted.as_secs_f64()),
        "events" => write!(out, "{}", Grouped(picture.events.came())),
        "digest" => write!(out, "{}", Escaped(header.digest.get(..16).unwrap_or(&header.digest))),
        "replay" => write!(out, "{}", Escaped(&header.replay)),
        "scenario" => write!(out, "{}", Escaped(&header.scenario)),
        "counts" => numbers(&header.counts, out),
        "marks" => numbers(&header.marks, out),
        "left-out" => left_out(picture, out),
        "wrongs" => wrongs(picture, out),
        "faults" => faults(picture, out),
        "fault-count" => {
            write!(out, "{}", picture.spans.iter().filter(|span| span.kind.is_fault()).count())
        }
        "wrong-count" => write!(out, "{}", picture.violations.len() + header.unmet.len()),
        unknown => Err(io::Error::other(format!("the frame of the page asks for {unknown}"))),
    }
}

/// Returns the hash of a script or style sheet, in the form that a content security policy expects.
fn hash(text: &str) -> String {
    format!("sha256-{}", STANDARD.encode(Sha256::digest(text)))
}

/// Formats a string with HTML special characters escaped, so that it is safe to use as element
/// content or as a quoted attribute value.
struct Escaped<'a>(&'a str);

impl fmt::Display for Escaped<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for part in self.0.split_inclusive(['&', '<', '>', '"', '\'']) {
            let (plain, mark) = match part.char_indices().next_back() {
                Some((at, '&')) => (&part[..at], "&amp;"),
                Some((at, '<')) => (&part[..at], "&lt;"),
                Some((at, '>')) => (&part[..at], "&gt;"),
                Some((at, '"')) => (&part[..at], "&quot;"),
                Some((at, '\'')) => (&part[..at], "&#39;"),
                _ => (part, ""),
            };
            f.write_str(plain)?;
            f.write_str(mark)?;
        }
        Ok(())
    }
}

/// Formats a number with a non-breaking space between groups of three digits, for example "1 234
/// 567".
struct Grouped(u64);

impl fmt::Display for Grouped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let digits = self.0.to_string();
        for (place, digit) in digits.chars().enumerate() {
            if place > 0 && (digits.len() - place).is_multiple_of(3) {
                f.write_str("\u{202f}")?;
            }
            write!(f, "{digit}")?;
        }
        Ok(())
    }
}

fn outcome_words(picture: &Picture) -> String {
    match picture.header.outcome {
        Outcome::Held => "all held".to_owned(),
        Outcome::Unmet => "not met".to_owned(),
        Outcome::Violated => {
            let mut checkers: Vec<&str> =
                picture.violations.iter().map(|violation| violation.checker.as_str()).collect();
            checkers.sort_unstable();
            checkers.dedup();
            format!("violated {}", checkers.join(", ")).trim_end().to_owned()
        }
    }
}

/// Writes each counter's name and value as an entry in an HTML description list (`<dl>`).
fn numbers(all: &[(String, u64)], out: &mut dyn Write) -> io::Result<()> {
    for (label, number) in all {
        let class = if *number == 0 { " class=\"none\"" } else { "" };
        writeln!(
            out,
            "<div{class}><dt>{}</dt><dd>{}</dd></div>",
            Escaped(label),
            Grouped(*number)
        )?;
    }
    Ok(())
}

/// Writes notices about the data that was omitted to limit the size of the HTML page. The output is
/// a series of HTML list items. Each kind of omitted data gets its own notice: events, messages,
/// timeline rows, faults and violations.
fn left_out(picture: &Picture, out: &mut dyn Write) -> io::Result<()> {
    thinned("events", &picture.events, out)?;
    thinned("arrows", &picture.arrows, out)?;
    let later = &picture.later;
    let bounds = [
        ("lanes share the last lane", later.lanes),
        ("later faults are not shown", later.spans),
        ("later violations are not shown", later.violations),
    ];
    for (words, number) in bounds.iter().filter(|(_, number)| *number > 0) {
        writeln!(out, "<li>{} {words}.</li>", Grouped(*number))?;
    }
    Ok(())
}

fn thinned<T: Moment>(what: &str, sample: &Sample<T>, out: &mut dyn Write) -> io::Result<()> {
    let stretches = sample.stretches();
    let (Some(first), Some(last)) = (stretches.first(), stretches.last()) else { return Ok(()) };
    let left_out: u64 = stretches.iter().map(|stretch| stretch.left_out).sum();
    writeln!(
        out,
        "<li>{} of {} {what} are left out between {:.3} s and {:.3} s, evenly; the surroundings \
         of faults and violations are kept.</li>",
        Grouped(left_out),
        Grouped(sample.came()),
        first.from.as_secs_f64(),
        last.to.as_secs_f64()
    )
}

/// Returns a URL fragment that zooms the timeline to the given time range. The range is widened on
/// both sides to show some context.
fn link(from: f64, to: f64) -> String {
    let around = ((to - from) * 0.5).max(0.5);
    format!("#t={:.6}..{:.6}", (from - around).max(0.0), to + around)
}

fn names(picture: &Picture, lanes: &[LaneId]) -> String {
    let names: Vec<&str> = lanes
        .iter()
        .filter_map(|lane| picture.lanes.get(usize::from(picture.row(*lane))))
        .map(|lane| lane.name.as_str())
        .collect();
    names.join(", ")
}

/// Writes one HTML table row for each violation. Then writes one row for each of the scenario's
/// expectations that the run did not meet.
fn wrongs(picture: &Picture, out: &mut dyn Write) -> io::Result<()> {
    for violation in &picture.violations {
        let at = violation.at.as_secs_f64();
        writeln!(
            out,
            "<tr><td><a href=\"{}\">{at:.6}</a></td><td>{}</td><td>{}</td><td>{}</td></tr>",
            link(at, at),
            Escaped(&violation.checker),
            Escaped(&names(picture, &violation.lanes)),
            Escaped(&violation.text)
        )?;
    }
    for text in &picture.header.unmet {
        writeln!(out, "<tr><td>end</td><td>not met</td><td></td><td>{}</td></tr>", Escaped(text))?;
    }
    Ok(())
}

/// Writes the rows of an HTML table with all faults.
fn faults(picture: &Picture, out: &mut dyn Write) -> io::Result<()> {
    for span in picture.spans.iter().filter(|span| span.kind.is_fault()) {
        let from = span.from.as_secs_f64();
        let to = span.to.unwrap_or(picture.end).as_secs_f64();
        let lasts = match span.to {
            Some(_) => format!("{:.3}", to - from),
            None => "to the end".to_owned(),
        };
        writeln!(
            out,
            "<tr><td><a href=\"{}\">{from:.6}</a></td><td>{lasts}</td><td>{}</td><td>{}</td></tr>",
            link(from, to),
            Escaped(&names(picture, &span.lanes)),
            Escaped(&span.label)
        )?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_stay_words_between_tags_and_in_quotes() {
        let said = Escaped("a < b && \"c\" > 'd'").to_string();
        assert_eq!(said, "a &lt; b &amp;&amp; &quot;c&quot; &gt; &#39;d&#39;");
        assert_eq!(Escaped("Grüße").to_string(), "Grüße");
        assert_eq!(Escaped("").to_string(), "");
    }

    #[test]
    fn long_numbers_are_read_in_groups() {
        let grouped = |number| Grouped(number).to_string().replace('\u{202f}', "_");
        assert_eq!(grouped(0), "0");
        assert_eq!(grouped(999), "999");
        assert_eq!(grouped(1_000), "1_000");
        assert_eq!(grouped(1_234_567), "1_234_567");
    }

    #[test]
    fn nothing_in_the_script_or_the_style_ends_its_element() {
        for word in ["</script", "<!--", "</style"] {
            assert!(!SCRIPT.to_lowercase().contains(word), "the script contains {word}");
            assert!(!STYLE.to_lowercase().contains(word), "the style contains {word}");
        }
    }
}
