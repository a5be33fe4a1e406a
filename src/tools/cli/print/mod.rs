//! Prints results: aligned tables for people, and JSON for programs. Colours are used only on a
//! terminal. Everything that is printed here is escaped (see `user_text::terminal`).

pub(crate) mod width;

use std::fmt::Display;
use std::io::{self, IsTerminal, Write};

use api::wire::List;
use client::Reply;
use serde_json::Value;
use user_text::terminal::{escape, escape_lines};

use self::width::{fit_columns, pad, width_of};
use crate::CliError;

/// Makes the cells of one row of a table, from any values that can be serialized.
macro_rules! cells {
    ($($value:expr),+ $(,)?) => { [$(serde_json::json!($value)),+] };
}
pub(crate) use cells;

/// Prints the server's responses as tables or as JSON.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Printer {
    /// Whether to print JSON instead of tables.
    pub(crate) json: bool,
    is_terminal: bool,
}

/// The colour in which a string is printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Colour {
    Plain,
    Green,
    Red,
    Dim,
}

impl Printer {
    /// Creates a printer for standard output.
    pub(crate) fn new(json: bool) -> Self {
        let wanted = std::env::var_os("NO_COLOR").is_none();
        Self { json, is_terminal: io::stdout().is_terminal() && wanted }
    }

    /// Prints a text and a line feed.
    pub(crate) fn line(&self, text: &str) -> Result<(), CliError> {
        write(&format!("{}\n", escape_lines(text)))
    }

    /// Prints one line that is made of parts in different colours.
    pub(crate) fn coloured(&self, parts: &[(Colour, &str)]) -> Result<(), CliError> {
        let parts = parts.iter().map(|(colour, text)| self.paint(*colour, &escape(text)));
        write(&(parts.collect::<String>() + "\n"))
    }

    /// Prints the content of a file. A file or a pipe gets it unchanged, and a failure to write is
    /// an error, because the rest would be missing unnoticed.
    pub(crate) fn data(&self, content: &str) -> Result<(), CliError> {
        let mut out = io::stdout().lock();
        let content = if out.is_terminal() { escape_lines(content) } else { content.into() };
        match out.write_all(content.as_bytes()).and_then(|()| out.flush()) {
            Ok(()) => Ok(()),
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Err(CliError::Closed),
            Err(error) => Err(CliError::Usage(format!("standard output: {error}"))),
        }
    }

    /// Colours `text` if standard output is a terminal and `NO_COLOR` is not set.
    fn paint(&self, colour: Colour, text: &str) -> String {
        let code = match colour {
            Colour::Plain => return text.to_owned(),
            Colour::Green => "32",
            Colour::Red => "31",
            Colour::Dim => "2",
        };
        if self.is_terminal { format!("\x1b[{code}m{text}\x1b[0m") } else { text.to_owned() }
    }

    /// Prints a command's result: the message `text` by default, or the server's response in JSON
    /// mode.
    pub(crate) fn done(&self, text: &str, response: &Value) -> Result<(), CliError> {
        if self.json { self.line(&response.to_string()) } else { self.line(text) }
    }

    /// Prints one page of a list as JSON, or as a table.
    pub(crate) fn page<T, const N: usize>(
        &self,
        page: &Reply<List<T>>,
        heads: [&str; N],
        cells: impl Fn(&T) -> [Value; N],
    ) -> Result<(), CliError> {
        if self.json {
            return self.line(&page.json.to_string());
        }
        self.table(&page.result, heads, cells)?;
        let shown = page.result.len();
        if page.total_count as usize > shown {
            self.line(&format!(
                "{shown} of {}: see --limit, --offset, --search",
                page.total_count
            ))?;
        }
        Ok(())
    }

    /// Prints a table. On a terminal its widest columns are truncated to fit.
    pub(crate) fn table<T, const N: usize>(
        &self,
        rows: &[T],
        heads: [&str; N],
        cells: impl Fn(&T) -> [Value; N],
    ) -> Result<(), CliError> {
        let rows: Vec<_> = rows.iter().map(|row| cells(row).to_vec()).collect();
        self.grid(&heads, &rows)
    }

    /// Prints a table whose columns are known only at run time.
    pub(crate) fn grid(&self, heads: &[&str], rows: &[Vec<Value>]) -> Result<(), CliError> {
        let size = rustix::termios::tcgetwinsize(io::stdout()).ok();
        let width = size.map(|size| usize::from(size.ws_col)).filter(|width| *width > 0);
        for line in aligned(heads, rows, width.unwrap_or(usize::MAX)) {
            self.line(&line)?;
        }
        if rows.is_empty() && width.is_some() {
            self.line("(none)")?;
        }
        Ok(())
    }

    /// Prints one object as JSON, or as a list of its fields.
    pub(crate) fn object(&self, response: &Value) -> Result<(), CliError> {
        if self.json {
            return self.line(&response.to_string());
        }
        let rows = fields_of(response);
        let width = rows.iter().map(|(name, _)| width_of(name)).max().unwrap_or(0);
        for (name, text) in rows {
            self.line(&format!("{}  {text}", pad(&name, width)))?;
        }
        Ok(())
    }
}

fn write(text: &str) -> Result<(), CliError> {
    let mut out = io::stdout().lock();
    // If the program that reads the output closes the pipe, as `head` does, the `tern` command
    // exits without an error.
    out.write_all(text.as_bytes()).and_then(|()| out.flush()).map_err(|_| CliError::Closed)
}

/// Returns the lines of a table whose columns are as wide as their contents.
pub(crate) fn table_lines<T, const N: usize>(
    rows: &[T],
    heads: [&str; N],
    cells: impl Fn(&T) -> [Value; N],
) -> Vec<String> {
    let rows: Vec<_> = rows.iter().map(|row| cells(row).to_vec()).collect();
    aligned(&heads, &rows, usize::MAX)
}

/// Returns the lines of a table. If it is wider than the terminal, truncates the widest columns.
pub(crate) fn aligned(heads: &[&str], values: &[Vec<Value>], terminal: usize) -> Vec<String> {
    let mut rows = vec![heads.iter().map(|head| (*head).to_owned()).collect::<Vec<_>>()];
    rows.extend(values.iter().map(|row| row.iter().map(cell).collect()));
    let mut widths: Vec<usize> = (0..heads.len())
        .map(|column| rows.iter().map(|row| width_of(&row[column])).max().unwrap_or(0))
        .collect();
    fit_columns(&mut widths, terminal);
    rows.iter()
        .map(|row| {
            let cells = row.iter().zip(&widths).map(|(cell, width)| pad(cell, *width));
            cells.collect::<Vec<_>>().join("  ").trim_end().to_owned()
        })
        .collect()
}

/// Formats a JSON value as a table cell.
fn cell(value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        Value::String(text) if text.is_empty() => "-".to_owned(),
        Value::String(text) => clean(text),
        Value::Bool(yes) => if *yes { "yes" } else { "no" }.to_owned(),
        Value::Number(_) | Value::Array(_) | Value::Object(_) => clean(&value.to_string()),
    }
}

/// Escapes a value before it is measured or put into a line, which its line feeds would break.
pub(crate) fn clean(text: &str) -> String {
    escape(text).into_owned()
}

/// Returns a number with its noun, like `1 device` or `2 devices`.
pub(crate) fn counted(count: impl Display, noun: &str) -> String {
    let count = count.to_string();
    format!("{count} {noun}{}", if count == "1" { "" } else { "s" })
}

/// Returns how a suggested command names an object: by its id if a shell would alter its name.
pub(crate) fn argument<'a>(name: &'a str, id: &'a str) -> &'a str {
    let is_plain = name.chars().all(|letter| letter.is_alphanumeric() || "-_.".contains(letter));
    if is_plain && !name.starts_with('-') { name } else { id }
}

/// Flattens a server response into pairs of field name and value. The server wraps the requested
/// object in an outer field such as `device`. That prefix is dropped, so `device.name` becomes
/// `name`.
fn fields_of(response: &Value) -> Vec<(String, String)> {
    let mut rows = Vec::new();
    let fields = response.as_object().map(|fields| fields.iter().collect::<Vec<_>>());
    for (name, value) in fields.unwrap_or_default() {
        let is_wrapper = matches!(
            name.as_str(),
            "tenant"
                | "user"
                | "application"
                | "deviceProfile"
                | "device"
                | "deviceKeys"
                | "deviceActivation"
                | "gateway"
                | "multicastGroup"
                | "deployment"
        );
        flatten(if is_wrapper { "" } else { name }, value, &mut rows);
    }
    rows
}

fn flatten(prefix: &str, value: &Value, rows: &mut Vec<(String, String)>) {
    let join = |name: &str| match prefix {
        "" => clean(name),
        prefix => format!("{prefix}.{}", clean(name)),
    };
    match value {
        Value::Object(fields) => {
            for (name, value) in fields {
                flatten(&join(name), value, rows);
            }
        }
        Value::Array(items) if items.iter().all(|item| !item.is_object()) => {
            let items: Vec<_> = items.iter().map(cell).collect();
            rows.push((prefix.to_owned(), items.join(", ")));
        }
        Value::Array(items) => {
            for (number, item) in items.iter().enumerate() {
                flatten(&join(&number.to_string()), item, rows);
            }
        }
        plain @ (Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_)) => {
            rows.push((prefix.to_owned(), cell(plain)));
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_table_is_aligned_and_clean() {
        let rows = [("a", true, Some(5)), ("longer\u{1b}[2J", false, None)];
        let lines = table_lines(&rows, ["NAME", "ON", "N"], |(name, on, n)| cells![name, on, n]);
        let expected =
            ["NAME             ON   N", "a                yes  5", r"longer\u001b[2J  no   -"];
        assert_eq!(lines, expected);
    }

    #[test]
    fn an_object_is_flattened() {
        let response = json!({"device": {"devEui": "1", "tags": {"a": "b"}}, "createdAt": null});
        let rows = fields_of(&response);
        let pair = |name: &str, text: &str| (name.to_owned(), text.to_owned());
        assert_eq!(rows, [pair("createdAt", "-"), pair("devEui", "1"), pair("tags.a", "b")]);
    }
}
