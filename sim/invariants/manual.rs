//! Generates `docs/internals/invariants.md`, which lists the invariants that the simulator checks.
//! The text is taken from the heads of the checkers' files, and from the tables of rules and
//! exemptions.

#[path = "../../tests/manual/page.rs"]
mod page;

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

use self::page::assert_current;
use super::cases::ledgers::LEDGERS;
use super::{Exemption, Rule};

const HEAD: &str = "\
# Invariants

An invariant is a promise that must hold in every run of the simulator, whatever fails. The names
that begin with S are about safety: something bad never happens. The names that begin with V are
about liveness: something good happens in time. A scenario, a planted bug or a failed run names the
invariant that it is about, like `S1`.

The checkers see what left a node, what reached a gateway and what was written to a disk. They do
not rely on what a node believes. Each run counts the cases that a checker has judged, and those
that an [exemption](#exemptions) has excused. What faults cost, such as unanswered uplinks, is
[measured](simulator.md#what-a-run-measures) and not judged.

Only a scenario with `disaster = true` may destroy a majority of the copies. From then on S1, S4,
S5, S14, S22 and S35 hold, and the nodes must serve a new device or stop with their reason.
";

const HEAD_LEDGERS: &str = "
## Five ledgers

These rules say what devices and applications get, and have no exemptions. Where Tern promises less,
as for a device with `skipFCntCheck`, the invariant states the weaker rule.

| Ledger | Promise | Rules |
|---|---|---|
";

const HEAD_ELSEWHERE: &str = "
These have no file of their own:

| Name | Promise | Checked in |
|---|---|---|
";

const RULES: &str = "
## Rules

These are counted. `make test` prints their sums over its scenarios, and fails if a rule has judged
no case, or a smaller share of its cases than its floor.

| Rule | One case is | Floor | Exemptions |
|---|---|---|---|
";

const EXEMPTIONS: &str = "
## Exemptions

| Name | Limited to | Reason |
|---|---|---|
";

/// Invariants that are checked outside `sim/invariants`. Each entry gives the invariant's name, its
/// description, and the file that checks it.
const ELSEWHERE: [(&str, &str, &str); 6] = [
    (
        "S9",
        "the answers of the API, and what clients read and write, fit one order of events that \
         respects time (linearizability)",
        "sim/linearizability/mod.rs",
    ),
    ("S22", "no node panics, and no node stops without a reason", "sim/world/machine/mod.rs"),
    ("S23", "the same seed writes the same bytes in two processes", "sim/cli/meta.rs"),
    ("V1", "a node that was started serves within a bound", "sim/world/checks/liveness.rs"),
    (
        "V2",
        "the MQTT route tables of all nodes are equal 5 s after the faults",
        "sim/world/checks/convergence.rs",
    ),
    (
        "V7",
        "after the faults, and during a steady one, every device is acknowledged and takes a \
         new command within a fixed number of tries",
        "sim/world/checks/devices.rs",
    ),
];

/// One section of the page, which describes one invariant.
struct Section {
    /// The letter and the number in the invariant's name, such as `S` and 10 for S10. The generated
    /// page sorts the invariants by the letter in their names, and then by the number.
    order: (char, u32),
    title: String,
    text: String,
    file: String,
}

impl Section {
    fn name(&self) -> String {
        format!("{}{}", self.order.0, self.order.1)
    }

    fn heading(&self) -> String {
        format!("{}: {}", self.name(), self.title)
    }

    /// Builds the manual's section about one invariant from its checker's source file, such as
    /// `s10_one_log.rs`. Returns `None` if the file name does not begin with an invariant's ID,
    /// such as `s10_`.
    fn read(path: &Path) -> Option<Self> {
        let file = path.file_name()?.to_str()?.to_owned();
        let (id, words) = file.strip_suffix(".rs")?.split_once('_')?;
        let letter = id.chars().next().filter(|letter| matches!(letter, 's' | 'v'))?;
        let number = id[1..].parse().ok()?;
        let name = id.to_uppercase();
        let head = head_of(&fs::read_to_string(path).expect("a source file"));
        let (title, text) = title_of(&name, &head);
        let title = title.unwrap_or_else(|| words.replace('_', " "));
        Some(Self { order: (letter.to_ascii_uppercase(), number), title, text, file })
    }
}

/// Returns the `//!` lines at the beginning of a source file. Links to Rust items are replaced with
/// inline code.
fn head_of(source: &str) -> String {
    let lines = source.lines().map_while(|line| line.strip_prefix("//!"));
    let lines = lines.map(|line| line.strip_prefix(' ').unwrap_or(line));
    // Convert Markdown headings in the doc comment to bold text, because the generated page
    // reserves headings for the invariants' titles.
    let lines = lines.map(|line| match line.trim_start_matches('#') {
        rest if rest.len() < line.len() => format!("**{}**", rest.trim()),
        _ => line.to_owned(),
    });
    let text = lines.collect::<Vec<_>>().join("\n");
    let mut plain = String::new();
    let mut rest = text.as_str();
    while let Some((before, after)) = rest.split_once("[`") {
        let Some((name, behind)) = after.split_once("`]") else { break };
        // Rustdoc links do not work in the generated Markdown page. Keep each link's text, and
        // remove the parenthesized path that follows it.
        let behind = match behind.strip_prefix('(').and_then(|link| link.split_once(')')) {
            Some((_, behind)) => behind,
            None => behind,
        };
        write!(plain, "{before}`{name}`").expect("writing to a text");
        rest = behind;
    }
    plain + rest
}

/// Splits an invariant's doc comment into a title and a description. For example, if the comment on
/// invariant S1 begins with `S1, keystream:`, the title is "keystream". If the text has no title,
/// the whole text is the description.
fn title_of(name: &str, head: &str) -> (Option<String>, String) {
    const TITLE_MAX: usize = 60;
    let is_between =
        |letter: char| letter.is_whitespace() || ",:.(-\u{2013}\u{2014}".contains(letter);
    let rest = match head.strip_prefix(name).filter(|rest| rest.starts_with(is_between)) {
        Some(rest) => rest.trim_start_matches(is_between),
        None => return (None, head.to_owned()),
    };
    let end = rest.find([':', '.', '\n']).filter(|end| *end <= TITLE_MAX);
    let (title, text) = match end {
        Some(end) if !rest[end + 1..].trim().is_empty() => (Some(&rest[..end]), &rest[end + 1..]),
        _ => (None, rest),
    };
    let title = title.map(|title| title.trim().trim_end_matches(')').to_owned());
    let text = text.trim_start();
    let mut letters = text.chars();
    let first = letters.next().map(|letter| letter.to_uppercase().to_string()).unwrap_or_default();
    (title, first + letters.as_str())
}

/// Returns the anchor (URL fragment) that GitHub generates for a heading.
fn anchor(heading: &str) -> String {
    let kept =
        heading.chars().filter(|one| one.is_alphanumeric() || matches!(one, ' ' | '-' | '_'));
    kept.collect::<String>().to_lowercase().replace(' ', "-")
}

fn ledgers() -> String {
    let rows = LEDGERS.iter().map(|ledger| {
        let rules: Vec<_> = ledger.rules.iter().map(|rule| rule.name()).collect();
        format!("| {} | {} | {} |\n", ledger.name, ledger.promise, rules.join(", "))
    });
    format!("{HEAD_LEDGERS}{}", rows.collect::<String>())
}

fn rules_and_exemptions() -> String {
    let rules = Rule::ALL.iter().map(|rule| {
        let names: Vec<_> = rule.exemptions().iter().map(|one| one.name()).collect();
        let (name, case, floor) = (rule.name(), rule.case(), rule.floor_percent());
        format!("| {name} | {case} | {floor} % | {} |\n", names.join(", "))
    });
    let row =
        |one: &Exemption| format!("| {} | {} | {} |\n", one.name(), one.limit(), one.reason());
    let exemptions: String = Exemption::ALL.iter().map(row).collect();
    format!("{RULES}{}{EXEMPTIONS}{}", rules.collect::<String>(), exemptions.trim_end())
}

fn page() -> String {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let files = fs::read_dir(root.join("sim/invariants")).expect("a folder");
    let mut files: Vec<PathBuf> = files.map(|file| file.expect("a file").path()).collect();
    files.sort();
    let mut sections: Vec<_> = files.iter().filter_map(|path| Section::read(path)).collect();
    sections.sort_by_key(|section| section.order);
    assert!(sections.len() >= 15, "{} files of invariants", sections.len());
    let mut page =
        format!("{HEAD}{}\n## All invariants\n\n| Name | Subject |\n|---|---|\n", ledgers());
    let mut line = |text: String| {
        page.push_str(&text);
        page.push('\n');
    };
    for section in &sections {
        let (name, title) = (section.name(), &section.title);
        line(format!("| [{name}](#{}) | {title} |", anchor(&section.heading())));
    }
    line(HEAD_ELSEWHERE.trim_end().to_owned());
    for (name, promise, file) in ELSEWHERE {
        assert!(root.join(file).exists(), "{name} names {file}");
        line(format!("| {name} | {promise} | `{file}` |"));
    }
    line(rules_and_exemptions());
    for section in &sections {
        let file = format!("sim/invariants/{}", section.file);
        line(format!("\n## {}\n\n{}\n", section.heading(), section.text.trim_end()));
        line(format!("Checked in `{file}`."));
    }
    page + "\n<!-- Made from sim/invariants by `make bless`. -->\n"
}

#[test]
fn the_page_of_invariants_is_what_their_files_say() {
    assert_current("internals/invariants.md", &page());
}

#[test]
fn a_head_in_any_words_has_a_title_and_a_text() {
    for (head, title, text) in [
        ("S1, keystream: for each key\none.", Some("keystream"), "For each key\none."),
        ("S1 (one log). All agree.", Some("one log"), "All agree."),
        ("S1: one log\n\nAll agree.", Some("one log"), "All agree."),
        ("S1.", None, ""),
        ("S10 is another.", None, "S10 is another."),
        ("No name at all.", None, "No name at all."),
    ] {
        assert_eq!(title_of("S1", head), (title.map(str::to_owned), text.to_owned()), "{head}");
    }
    let source = "//! # Why\n//!\n//! See [`a::B`], [`c`](d) and [x](y).\n\nuse x;\n//! no\n";
    assert_eq!(head_of(source), "**Why**\n\nSee `a::B`, `c` and [x](y).");
    assert_eq!(anchor("S1: one-time log (a)"), "s1-one-time-log-a");
}
