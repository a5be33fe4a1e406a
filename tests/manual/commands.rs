//! Runs the commands of the manual exactly as they are printed. Each page of the manual is tested
//! with its own folder, server and free ports. The test executes the commands on each page from top
//! to bottom.
//!
//! Running the `make` and `cargo` commands would take minutes, so the test only checks that their
//! targets, options and files exist. If a code block in the manual needs root privileges or several
//! machines, the sentence before the block must say so.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use scenario::Scenario;
use tests::process::plain;
use tests::{Tern, root};

/// The manual uses these phrases to introduce commands that need root privileges or several
/// machines. The test skips a code block if the preceding sentence contains a phrase from this
/// list.
const ELSEWHERE: [&str; 4] =
    ["As root", "On three machines", "From another machine", "On the survivor"];
/// Placeholders in the manual, and the texts that replace them in this test. `new_key` and
/// `password` are shell functions that are defined in `tests/manual/prelude.sh`.
const FILLED: [(&str, &str); 4] = [
    ("TOKEN=..", "TOKEN=$(new_key)"),
    ("KEY=..", "KEY=$(new_key)"),
    ("-P ..", "-P \"$(password)\""),
    // The manual's example uses 100,000 devices, but the test runs it with 300.
    ("99999", "299"),
];
/// Timeout, in seconds, for running all the commands on one page of the manual.
const PAGE_S_MAX: &str = "120";

/// A fenced code block on a page of the manual.
#[derive(Debug, PartialEq, Eq)]
struct Block {
    /// Line number of the code block's opening Markdown fence, counting from 1.
    line: usize,
    /// The language tag of the Markdown code block, such as `sh`.
    language: String,
    /// The sentence of the manual that immediately precedes this code block.
    before: String,
    text: String,
}

impl Block {
    /// Returns the shell commands in this code block, or `None` if it contains none.
    fn commands(&self) -> Option<String> {
        let typed: Vec<_> = self.text.lines().filter_map(|line| line.strip_prefix("$ ")).collect();
        match self.language.as_str() {
            "" | "sh" | "bash" | "console" if !typed.is_empty() => Some(typed.join("\n")),
            "sh" | "bash" | "console" => Some(self.text.clone()),
            _ => None,
        }
    }

    fn runs_elsewhere(&self) -> bool {
        ELSEWHERE.iter().any(|words| self.before.contains(words))
    }
}

fn blocks(page: &str) -> Vec<Block> {
    let lines: Vec<&str> = page.lines().map(str::trim_start).collect();
    let fences: Vec<usize> = (0..lines.len()).filter(|at| lines[*at].starts_with("```")).collect();
    let block = |fences: &[usize]| {
        let [begin, end] = *fences else { panic!("line {}: this fence has no end", fences[0] + 1) };
        Block {
            line: begin + 1,
            language: lines[begin].trim_start_matches('`').to_owned(),
            before: sentence_before(&lines[..begin]),
            text: lines[begin + 1..end].join("\n"),
        }
    };
    fences.chunks(2).map(block).collect()
}

/// Returns the last sentence of `lines`, without HTML comments.
fn sentence_before(lines: &[&str]) -> String {
    let is_gap = |line: &&&str| line.is_empty() || line.starts_with("<!--");
    let is_text = |line: &&&str| !line.is_empty() && !line.starts_with("```");
    let paragraph = lines.iter().rev().skip_while(is_gap).take_while(is_text);
    let mut paragraph: Vec<&str> = paragraph.copied().collect();
    paragraph.reverse();
    paragraph.join(" ").rsplit(". ").next().unwrap_or_default().to_owned()
}

fn text_of(name: &str) -> String {
    fs::read_to_string(root().join(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
}

/// Returns the path of each page of the manual, relative to the repository root.
fn pages() -> Vec<String> {
    let files = fs::read_dir(root().join("docs")).unwrap();
    let names = files.map(|file| format!("docs/{}", file.unwrap().file_name().to_str().unwrap()));
    let mut pages: Vec<String> = names.filter(|name| name.ends_with(".md")).collect();
    pages.extend(["README.md".to_owned(), "CONTRIBUTING.md".to_owned()]);
    pages.sort();
    pages
}

/// Checks a line that begins with `make` or `cargo`. Returns an error message, or `None` if the
/// line is correct.
///
/// * `page`: all code blocks on the same manual page as `line`. If a `cargo sim` command names a
///   scenario file, the file must either exist in the repository or appear on the same page as the
///   command.
fn why_unbuilt(line: &str, page: &[Block]) -> Option<String> {
    let command = line.split(" #").next().unwrap_or_default();
    let mut words = command.split_whitespace();
    let (program, verb) = (words.next()?, words.next()?);
    let exists = |word: &str| match (program, verb) {
        ("make", _) => {
            text_of("Makefile").lines().any(|line| line.starts_with(&format!("{word}:")))
        }
        ("cargo", "install") if word.starts_with("--") => {
            let help = Command::new(env!("CARGO")).args(["install", "--help"]).output().unwrap();
            String::from_utf8_lossy(&help.stdout).contains(word)
        }
        ("cargo", "install") => {
            word == "URL"
                || root().join(word).join("main.rs").exists()
                || text_of("src/server/Cargo.toml").contains(&format!("name = \"{word}\""))
        }
        ("cargo", "sim") => is_known_to_the_simulator(word, page),
        _ => false,
    };
    let named: Vec<&str> = if program == "make" { vec![verb] } else { words.collect() };
    let missing: Vec<_> = named.into_iter().filter(|word| !exists(word)).collect();
    (!missing.is_empty()).then(|| format!("`{line}`: there is no {missing:?}"))
}

/// Returns whether `word` is valid on the command line of `cargo sim`. The command accepts options,
/// subcommands, names of planted bugs, scenario files, output files and numbers.
fn is_known_to_the_simulator(word: &str, page: &[Block]) -> bool {
    let command_line = text_of("sim/cli/mod.rs");
    if let Some(option) = word.strip_prefix("--") {
        return command_line.contains(&format!(" {}: ", option.replace('-', "_")));
    }
    if word.ends_with(".toml") {
        let own = |block: &&Block| block.language == "toml" && block.before.contains(word);
        let own = page.iter().find(own).map(|block| Scenario::parse(word, &block.text).unwrap());
        return own.is_some() || root().join(word).exists();
    }
    let is_number = word.chars().all(|letter| letter.is_ascii_digit() || letter == '.');
    // Each subcommand of the simulator is an enum variant, such as `Shrink` for `shrink`. A
    // subcommand is considered valid if a line of the simulator's source code begins with the
    // capitalized name.
    let is_verb = |line: &str| {
        let name = line.trim_start().split([' ', '(', ',']).next().unwrap_or_default();
        name.starts_with(char::is_uppercase) && name.eq_ignore_ascii_case(word)
    };
    is_number
        || word.ends_with(".html")
        || command_line.lines().any(is_verb)
        || text_of("src/base/planted_bugs/lib.rs").contains(&format!(": \"{word}\", ["))
}

/// Runs the shell script `script` in an empty folder, with the contents of `prelude.sh` prepended.
fn run(page: &str, script: &str) {
    let binary: PathBuf = env!("CARGO_BIN_EXE_tern").into();
    // A page starts up to three nodes itself. `Tern::prepare` only reserves their ports.
    let offsets = [(); 3].map(|()| Tern::prepare(&binary, "EU868", &[]).port_offset().to_string());
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("page.sh");
    fs::write(&file, format!("{}{script}", text_of("tests/manual/prelude.sh"))).unwrap();
    let output = plain("timeout".as_ref())
        .args([PAGE_S_MAX, "bash"])
        .arg(&file)
        .current_dir(folder.path())
        .env("HOME", folder.path())
        .env("PROGRAM", &binary)
        .env("TERN_PASSPHRASE", "correct horse battery")
        .env("FRESH", if script.contains("tern application add") { "yes" } else { "" })
        .env("OFFSETS", offsets.join(" "))
        .env("TERN_PORT_OFFSET", &offsets[0])
        .env("TERN_LISTEN__GATEWAYS", "127.0.0.1:1700, 127.0.0.1:1680")
        .env("TERN_LISTEN__STATION", "127.0.77.1:1883")
        .env("TERN_LISTEN__MQTT", "127.0.0.1:1883")
        .env("TERN_LISTEN__HTTP", "127.0.0.1:8080")
        .env("TERN_LISTEN__PEERS", "127.0.0.1:6369-7369")
        .env("TERN_STORAGE__RESERVE", "1MiB")
        .output()
        .unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let (out, err) = (text(&output.stdout), text(&output.stderr));
    assert!(output.status.success(), "{page}: {}\n{out}\n{err}", output.status);
}

#[test]
fn each_command_of_the_manual_works_or_says_where() {
    let (mut wrong, mut count) = (Vec::new(), 0);
    for page in pages() {
        let (blocks, mut script) = (blocks(&text_of(&page)), String::new());
        for block in blocks.iter().filter(|block| !block.runs_elsewhere()) {
            let Some(commands) = block.commands() else { continue };
            let is_build = |line: &&str| line.starts_with("make ") || line.starts_with("cargo ");
            let (builds, typed): (Vec<_>, Vec<_>) = commands.lines().partition(is_build);
            wrong.extend(builds.iter().filter_map(|line| why_unbuilt(line, &blocks)));
            count += 1;
            if typed.is_empty() {
                continue;
            }
            let typed = typed.join("\n");
            let serves = typed.contains("tern serve");
            let typed = FILLED.iter().fold(typed, |typed, (gap, text)| typed.replace(gap, text));
            script += &format!("\nbegin '{page}, line {}' {serves}\n{typed}\n", block.line);
        }
        if !script.is_empty() {
            run(&page, &script);
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    assert!(count > 15, "only {count} blocks of commands were found");
}

#[test]
fn blocks_are_told_apart_and_wrong_names_are_found() {
    let page = "Text. As root\non this machine:\n\n```sh\ntern drain\n```\n\nIt says:\n<!-- x -->\n\
                ```\n$ tern version\ntern 1\n```\n- Like this:\n  ```json\n  {}\n  ```\n";
    let blocks = blocks(page);
    let [root, typed, json] = blocks.as_slice() else { panic!("{blocks:?}") };
    assert!(root.runs_elsewhere() && root.line == 4, "{root:?}");
    assert!(!typed.runs_elsewhere());
    assert_eq!(typed.commands().as_deref(), Some("tern version"));
    assert_eq!((json.commands(), json.before.as_str()), (None, "- Like this:"));
    for good in ["make test  # all", "cargo sim scenarios/swarm.toml --seeds 0..9 --html a.html"] {
        assert_eq!(why_unbuilt(good, &[]), None);
    }
    for bad in ["make tea", "cargo sim tea.toml", "cargo sim meta --tea", "cargo install tea"] {
        assert!(why_unbuilt(bad, &[]).is_some_and(|why| why.contains("tea")), "{bad}");
    }
}
