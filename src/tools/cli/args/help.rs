//! Post-processes the `--help` output of every command. Adds a default description to each
//! undocumented argument, and wraps the examples and explanations at 80 columns.

use clap::builder::BoolishValueParser;
use clap::{Arg, Command};

/// Maximum line width, in columns, of the help text that follows the list of options. The help text
/// therefore fits in any terminal that is at least 80 columns wide.
pub(crate) const COLUMNS: usize = 80;
/// The minimum space between the two columns of a table in a help text.
const GAP: &str = "   ";
/// A non-breaking space. Example commands in the help use a non-breaking space between an option
/// and its value, so that wrapping keeps the two on one line.
pub(crate) const NO_BREAK_SPACE: char = '\u{A0}';
/// The maximum indentation of the second column in a help table, in characters. If a row's left
/// cell is too wide, its right cell starts on the next line.
const SECOND_COLUMN_MAX: usize = 56;

/// Default `--help` descriptions for command-line arguments, as pairs of argument name and
/// description. A default description is only used for an argument that has no help text of its
/// own.
const ARGUMENTS: [(&str, &str); 24] = [
    ("active", "Whether the user may log in"),
    ("admin", "Full rights"),
    ("app_s_key", "AppSKey, 32 hexadecimal digits"),
    ("application", "Application, by name or identifier"),
    ("deployment", "Deployment, by name or identifier"),
    ("description", "Free text for people"),
    ("device", "Device, by name or DevEUI"),
    ("device_admin", "May change devices"),
    ("email", "Login name: an email address or any other word"),
    ("file", "File to read"),
    ("gateway", "Gateway, by name or EUI"),
    ("gateway_admin", "May change gateways"),
    ("gateway_id", "EUI of the gateway, 16 hexadecimal digits"),
    ("group", "Multicast group, by name or identifier"),
    ("id", "Identifier"),
    ("item", "Identifier of the downlink, as `tern queue list` shows it"),
    ("name", "Name"),
    ("note", "Free text for people"),
    ("nwk_s_key", "NwkSKey, 32 hexadecimal digits"),
    ("profile", "Device profile, by name or identifier"),
    ("region", "Region, like EU868"),
    ("rename", "New name"),
    ("tenant", "Tenant, by name or identifier"),
    ("user", "User, by login name or identifier"),
];

/// Adds missing argument descriptions and wraps the help text, for a command and all its
/// subcommands.
pub(crate) fn complete(command: Command) -> Command {
    let below_text = command.get_after_help().map(ToString::to_string);
    let makes_one = command.get_name() == "add";
    let command = command.mut_args(|arg| complete_argument(arg, makes_one));
    let command = command.mut_subcommands(complete);
    match below_text {
        Some(text) => command.after_help(fit(&text)),
        None => command,
    }
}

fn complete_argument(arg: Arg, makes_one: bool) -> Arg {
    let name = arg.get_id().as_str().to_owned();
    let known = ARGUMENTS.iter().find(|(known, _)| *known == name);
    let arg = match known {
        Some((_, "Name")) if arg.get_help().is_none() && !makes_one => {
            arg.help("Name or identifier")
        }
        Some((_, text)) if arg.get_help().is_none() => arg.help(*text),
        Some(_) | None => arg,
    };
    let values = arg.get_possible_values();
    let is_choice = values.iter().map(|value| value.get_name()).eq(["true", "false"]);
    if is_choice && arg.get_action().takes_values() {
        // Accept `yes` and `no` as well as `true` and `false`, because users often type them.
        let parser = BoolishValueParser::new();
        return arg.value_name("yes|no").hide_possible_values(true).value_parser(parser);
    }
    arg
}

/// Rewrites clap's error message for an invalid value in plain language. Returns `None` if the
/// error is not about a wrong value.
pub(crate) fn explained(error: &clap::Error) -> Option<String> {
    let plain = [
        ("value was not a boolean", "write yes or no"),
        ("invalid digit found in string", "write a whole number, like 10"),
        ("invalid float literal", "write a number, like 2.5"),
        ("cannot parse integer from empty string", "write a whole number, like 10"),
        ("number too large to fit in target type", "this number is too large"),
        ("number too small to fit in target type", "this number is too small"),
    ];
    let text = error.to_string();
    let (theirs, ours) = plain.iter().find(|(theirs, _)| text.contains(theirs))?;
    Some(text.replace(theirs, ours))
}

/// Fits a help text into [`COLUMNS`] columns. Indented lines are treated as tables or examples, and
/// unindented lines as prose. A paragraph that already fits stays unchanged.
fn fit(text: &str) -> String {
    // Restore the indentation of the first example line in the help text. Rust strips the leading
    // spaces when a string literal begins with `\` and a line break.
    let begins = text.starts_with("tern ");
    let text = if begins { format!("Examples:\n  {text}") } else { text.to_owned() };
    let lines: Vec<&str> = text.lines().collect();
    let parts = lines.chunk_by(|one, next| kind(one) == kind(next));
    let fitted = parts.flat_map(|part| match kind(part[0]) {
        _ if part.iter().all(|line| line.chars().count() <= COLUMNS) => {
            part.iter().map(|line| (*line).to_owned()).collect()
        }
        LineKind::Indented => table(part),
        LineKind::Running | LineKind::Empty => wrap(&part.join(" "), COLUMNS),
    });
    fitted.collect::<Vec<_>>().join("\n").replace(NO_BREAK_SPACE, " ")
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum LineKind {
    Empty,
    Indented,
    Running,
}

fn kind(line: &str) -> LineKind {
    match line {
        "" => LineKind::Empty,
        line if line.starts_with("  ") => LineKind::Indented,
        _ => LineKind::Running,
    }
}

/// Lays out lines as a table of one or two columns. A long text in the second column is wrapped
/// within that column.
fn table(lines: &[&str]) -> Vec<String> {
    let mut rows: Vec<(&str, String)> = Vec::new();
    for line in lines {
        let indented = line.len() - line.trim_start().len();
        match (line.trim().split_once(GAP), rows.last_mut()) {
            (Some((left, right)), _) => rows.push((left, right.trim().to_owned())),
            // An indented line that is not split into two columns is a continuation of the previous
            // row.
            (None, Some((_, right))) if indented > GAP.len() && !right.is_empty() => {
                right.push(' ');
                right.push_str(line.trim());
            }
            (None, _) => rows.push((*line, String::new())),
        }
    }
    let two = rows.iter().filter(|(_, right)| !right.is_empty());
    let widest = two.map(|(left, _)| left.chars().count()).max().unwrap_or(0);
    let second = (2 + widest + 2).min(SECOND_COLUMN_MAX);
    rows.iter().flat_map(|(left, right)| row(left, right, second)).collect()
}

fn row(left: &str, right: &str, second: usize) -> Vec<String> {
    if right.is_empty() {
        return alone(left);
    }
    let mut lines = Vec::new();
    let mut first = format!("  {left}");
    if first.chars().count() + 2 > second {
        lines.push(core::mem::take(&mut first));
    }
    for part in wrap(right, COLUMNS - second) {
        lines.push(format!("{:<second$}{part}", core::mem::take(&mut first)));
    }
    lines
}

/// Formats an indented line of help text, such as an example command with no explanation beside it.
/// Wraps a long command with a backslash at the end of the line, so that it can be pasted into a
/// shell. The line is never broken between an option and its value.
fn alone(line: &str) -> Vec<String> {
    if line.chars().count() <= COLUMNS {
        return vec![line.to_owned()];
    }
    let indentation = &line[..line.len() - line.trim_start().len()];
    let is_command = ["tern ", "echo "].iter().any(|begin| line.trim_start().starts_with(begin));
    let text = if is_command {
        let words = line.split_whitespace().map(|word| match word.starts_with('-') {
            true => format!(" {word}"),
            false => format!("{NO_BREAK_SPACE}{word}"),
        });
        words.collect::<String>().trim_start_matches(NO_BREAK_SPACE).to_owned()
    } else {
        line.trim_start().to_owned()
    };
    let end = if is_command { " \\" } else { "" };
    let lines = wrap(&text, COLUMNS - indentation.len() - 4 - end.len());
    let last = lines.len().saturating_sub(1);
    let whole = |(number, part): (usize, &String)| {
        let begin = if number == 0 { "" } else { "    " };
        format!("{indentation}{begin}{part}{}", if number < last { end } else { "" })
    };
    lines.iter().enumerate().map(whole).collect()
}

/// Breaks a text into lines of at most `columns` characters. A word with more than `columns`
/// characters gets its own line.
fn wrap(text: &str, columns: usize) -> Vec<String> {
    let mut lines = vec![String::new()];
    for word in text.split(' ').filter(|word| !word.is_empty()) {
        let line = lines.last_mut().map_or(0, |line| line.chars().count());
        if line > 0 && line + 1 + word.chars().count() > columns {
            lines.push(String::new());
        }
        if let Some(line) = lines.last_mut() {
            if !line.is_empty() {
                line.push(' ');
            }
            line.push_str(word);
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::Cli;

    /// Calls the `visit` callback for a command and for each of its subcommands.
    fn each(command: &mut Command, path: &str, visit: &mut impl FnMut(&str, &mut Command)) {
        let path = format!("{path} {}", command.get_name());
        visit(&path, command);
        for below in command.get_subcommands_mut().filter(|below| below.get_name() != "help") {
            each(below, &path, visit);
        }
    }

    #[test]
    fn help_keeps_its_columns_on_a_terminal_of_80_and_of_100() {
        for columns in [80, 100] {
            let mut command = Cli::command().term_width(columns);
            command.build();
            each(&mut command, "", &mut |path, command| {
                let text = command.render_help().to_string();
                // Omit usage lines, because clap never wraps them and long ones do not fit the
                // terminal.
                for line in text.lines().filter(|line| !line.starts_with("Usage:")) {
                    assert!(line.chars().count() <= columns, "{path}, {columns} columns: {line}");
                    let begins = line.trim_start();
                    assert!(!begins.starts_with("TERN_"), "{path}, {columns}: torn apart: {line}");
                }
            });
        }
    }

    #[test]
    fn every_argument_says_what_it_is() {
        let mut command = Cli::command();
        command.build();
        each(&mut command, "", &mut |path, command| {
            for arg in command.get_arguments().filter(|arg| !arg.is_hide_set()) {
                let text = arg.get_help().map(ToString::to_string).unwrap_or_default();
                assert!(!text.is_empty(), "{path}: {} has no text", arg.get_id());
            }
        });
    }

    #[test]
    fn a_table_that_is_too_wide_is_wrapped_within_its_column() {
        let long = "a text that goes on beyond the last column of a usual terminal, and further";
        let text = format!("Names:\n  a.name    {long}\n  b         short");
        let expected = "Names:\n  \
            a.name  a text that goes on beyond the last column of a usual terminal, and\n          \
            further\n  \
            b       short";
        assert_eq!(fit(&text), expected);
        let example = format!("tern device add 70b3d57ed0001234 --name {}", "x".repeat(60));
        let fitted = fit(&example);
        let expected = "Examples:\n  tern device add 70b3d57ed0001234 \\\n      --name x";
        assert!(fitted.starts_with(expected), "{fitted}");
    }
}
