//! Prints the result of an import, or of a dry run, as text or as JSON.

use std::collections::BTreeMap;
use std::io::{IsTerminal, Write};
use std::time::{Duration, Instant};

use api::wire::{DeviceVerdict, ImportAction};
use device_file::{ParsedFile, is_written};
use serde_json::{Value, json};

use crate::CliError;
use crate::print::{Printer, clean};

/// Maximum number of rows that the text output lists for each kind of result. The output with
/// `--json` contains all rows.
const SHOWN_MAX: usize = 50;
/// Pairs of a server error message and the command-line option that fixes the error. For example,
/// `--application` sets the application for devices that have none in the import file.
const MISSING: [(&str, &str); 2] =
    [("say which application", "--application"), ("say which device profile", "--profile")];
/// Pairs of the beginning of a server error message and what to do about it.
const REMEDIES: [(&str, &str); 3] = [
    ("there is no application", "make it, or choose another with --application NAME"),
    ("there is no device profile", "make it, or choose another with --profile NAME"),
    ("region:", "choose a profile of that region with --profile NAME"),
];
/// The reason for a new device without a key in a file that has keys.
const KEYLESS: &str = "no key is given, so it could neither join nor send. If the keys are in a \
    column that is not used, say --column NAME=app_key. --allow-keyless registers it without";
/// Shortest time between two updates of the progress line.
const PROGRESS_EVERY: Duration = Duration::from_millis(200);

/// One row of the import file, together with the server's result for that row.
struct RowResult {
    line: usize,
    verdict: DeviceVerdict,
}

/// The results for all rows of an import file.
pub(super) struct Report {
    lines: Vec<RowResult>,
    left_out: Vec<String>,
    notes: Vec<String>,
    /// Number of devices that the command has imported, or `None` if the import stopped after the
    /// dry run.
    written: Option<usize>,
    /// Whether a new device without a key is refused.
    needs_keys: bool,
}

impl Report {
    /// Creates the initial report from the parsed file, before any rows are sent to the server.
    pub(super) fn of(reading: &mut ParsedFile, allow_keyless: bool) -> Self {
        let lines = reading.rows.iter().map(|row| {
            let verdict = match &row.device {
                Ok(device) => {
                    let dev_eui = device.device.dev_eui.clone();
                    DeviceVerdict { dev_eui, ..DeviceVerdict::default() }
                }
                Err(why) => DeviceVerdict {
                    action: ImportAction::Refused,
                    error: why.clone(),
                    ..DeviceVerdict::default()
                },
            };
            RowResult { line: row.line, verdict }
        });
        Self {
            lines: lines.collect(),
            left_out: core::mem::take(&mut reading.left_out).into_iter().collect(),
            notes: core::mem::take(&mut reading.notes),
            written: None,
            needs_keys: reading.has_keys && !allow_keyless,
        }
    }

    /// Records the server's results for one batch of devices. `batch` contains the row index of
    /// each device in the batch.
    pub(super) fn add(&mut self, batch: &[usize], verdicts: Vec<DeviceVerdict>) {
        for (at, mut verdict) in batch.iter().zip(verdicts) {
            for (missing, option) in MISSING {
                if verdict.error.contains(missing) {
                    verdict.error = format!("{missing} it belongs to: {option} NAME");
                }
            }
            if let Some((_, how)) = REMEDIES.iter().find(|(why, _)| verdict.error.starts_with(why))
            {
                verdict.error = format!("{}: {how}", verdict.error);
            }
            if self.needs_keys && verdict.is_keyless && verdict.action == ImportAction::Created {
                (verdict.action, verdict.error) = (ImportAction::Refused, KEYLESS.to_owned());
                verdict.notes.clear();
            }
            self.lines[*at].verdict = verdict;
        }
    }

    /// Replaces the results of the dry run for one batch with what the server has done.
    pub(super) fn add_written(&mut self, batch: &[usize], verdicts: Vec<DeviceVerdict>) {
        for (at, verdict) in batch.iter().zip(verdicts) {
            self.lines[*at].verdict = verdict;
        }
    }

    /// Returns the number of rows that cannot be imported.
    pub(super) fn refused(&self) -> usize {
        self.count(ImportAction::Refused)
    }

    /// Returns the indices of the rows to import: those for which the dry run reported a new or
    /// changed device.
    pub(super) fn wanted(&self) -> Vec<usize> {
        let wanted = self.lines.iter().enumerate();
        wanted.filter(|(_, line)| is_written(line.verdict.action)).map(|(at, _)| at).collect()
    }

    /// Records in the report how many devices were actually imported.
    pub(super) fn written(&mut self, written: usize) {
        self.written = Some(written);
    }

    fn count(&self, action: ImportAction) -> usize {
        self.count_if(|verdict| verdict.action == action)
    }

    fn count_if(&self, wanted: impl Fn(&DeviceVerdict) -> bool) -> usize {
        self.lines.iter().filter(|line| wanted(&line.verdict)).count()
    }

    /// Prints the report as text or as JSON.
    pub(super) fn show(&self, out: &Printer) -> Result<(), CliError> {
        if out.json {
            return out.line(&self.json().to_string());
        }
        for note in &self.notes {
            out.line(note)?;
        }
        if !self.left_out.is_empty() {
            out.line(&format!("not used: {}", self.left_out.join(", ")))?;
        }
        self.show_notes(out)?;
        let is = |action| move |verdict: &DeviceVerdict| verdict.action == action;
        self.show_lines(out, is(ImportAction::Refused), |verdict| clean(&verdict.error))?;
        self.show_lines(out, is(ImportAction::Changed), changes)?;
        self.show_lines(out, is_left_keyless, |_| "has no key".to_owned())?;
        self.show_lines(out, has_kept, kept)?;
        out.line(&self.summary())
    }

    /// Prints each distinct note from the server once, together with the number of devices it
    /// applies to.
    fn show_notes(&self, out: &Printer) -> Result<(), CliError> {
        let mut notes: BTreeMap<&str, usize> = BTreeMap::new();
        for note in self.lines.iter().flat_map(|line| &line.verdict.notes) {
            *notes.entry(note).or_default() += 1;
        }
        for (note, count) in notes.iter().take(SHOWN_MAX) {
            out.line(&format!("{} ({count} devices)", clean(note)))?;
        }
        Ok(())
    }

    fn show_lines(
        &self,
        out: &Printer,
        wanted: impl Fn(&DeviceVerdict) -> bool,
        text: impl Fn(&DeviceVerdict) -> String,
    ) -> Result<(), CliError> {
        let lines = self.lines.iter().filter(|line| wanted(&line.verdict));
        for RowResult { line, verdict } in lines.clone().take(SHOWN_MAX) {
            let eui = if verdict.dev_eui.is_empty() { "-" } else { &verdict.dev_eui };
            out.line(&format!("line {line}  {}  {}", clean(eui), text(verdict)))?;
        }
        match lines.count().saturating_sub(SHOWN_MAX) {
            0 => Ok(()),
            more => out.line(&format!("..and {more} more: --json shows all")),
        }
    }

    fn summary(&self) -> String {
        let count = |action| self.count(action);
        let (created, changed) = (count(ImportAction::Created), count(ImportAction::Changed));
        let here = count(ImportAction::Unchanged) + count(ImportAction::Kept);
        let mut rest = format!("{here} left as they are");
        for (count, what) in [
            (self.count_if(has_kept), "keep what the file would replace"),
            (self.count_if(is_left_keyless), "without a key"),
        ] {
            if count > 0 {
                rest += &format!(", {count} {what}");
            }
        }
        let Some(imported) = self.written else {
            let refused = self.refused();
            return format!(
                "would register {created} and change {changed}; {rest}, {refused} cannot be \
                 taken. Nothing was written"
            );
        };
        let failed = self.lines.len() - imported - here;
        format!("{imported} imported, {failed} failed ({created} new, {changed} changed, {rest})")
    }

    fn json(&self) -> Value {
        let count = |action| self.count(action);
        let here = count(ImportAction::Unchanged) + count(ImportAction::Kept);
        let failed = self.written.map_or(self.refused(), |n| self.lines.len() - n - here);
        let rows = self.lines.iter().map(|RowResult { line, verdict }| {
            let mut row = json!(verdict);
            row["line"] = json!(line);
            row
        });
        json!({
            "imported": self.written.unwrap_or(0),
            "failed": failed,
            "isWritten": self.written.is_some(),
            "created": count(ImportAction::Created),
            "changed": count(ImportAction::Changed),
            "unchanged": count(ImportAction::Unchanged),
            "kept": count(ImportAction::Kept),
            "refused": self.refused(),
            "keyless": self.count_if(is_left_keyless),
            "notUsed": self.left_out,
            "notes": self.notes,
            "rows": rows.collect::<Vec<_>>(),
        })
    }
}

fn is_left_keyless(verdict: &DeviceVerdict) -> bool {
    verdict.is_keyless && verdict.action != ImportAction::Refused
}

const fn has_kept(verdict: &DeviceVerdict) -> bool {
    !verdict.kept_fields.is_empty()
}

fn kept(verdict: &DeviceVerdict) -> String {
    let option = |field| if field == "keys" { "--replace-keys" } else { "--replace-session" };
    let fields = verdict.kept_fields.iter();
    let fields =
        fields.map(|field| format!("{field} ({} takes the file's)", option(field.as_str())));
    format!("kept its {}", fields.collect::<Vec<_>>().join(", "))
}

fn changes(verdict: &DeviceVerdict) -> String {
    let changes = verdict.changes.iter().map(|change| match (&*change.from, &*change.to) {
        ("", "") => change.field.clone(),
        (from, to) => format!("{} `{}` -> `{}`", change.field, clean(from), clean(to)),
    });
    changes.collect::<Vec<_>>().join(", ")
}

/// A progress line on the terminal that shows how many devices have been processed. The progress
/// line is only shown if standard error is a terminal.
pub(super) struct Progress {
    verb: &'static str,
    all: usize,
    shown_at: Instant,
    is_shown: bool,
}

impl Progress {
    pub(super) fn new(verb: &'static str, all: usize) -> Self {
        Self { verb, all, shown_at: Instant::now(), is_shown: false }
    }

    pub(super) fn at(&mut self, count: usize) {
        let mut terminal = std::io::stderr().lock();
        if self.shown_at.elapsed() < PROGRESS_EVERY || !terminal.is_terminal() {
            return;
        }
        (self.shown_at, self.is_shown) = (Instant::now(), true);
        // Ignore write errors, because the progress display no longer matters if the terminal has
        // closed.
        let _ = write!(terminal, "\r{count} of {} devices {}", self.all, self.verb);
        let _ = terminal.flush();
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if self.is_shown {
            let _ = write!(std::io::stderr().lock(), "\r\x1b[K");
        }
    }
}
