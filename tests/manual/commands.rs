//! Runs the commands of the manual exactly as they are printed. Each page of the manual is tested
//! with its own folder, server and free ports. The test executes the commands on each page from top
//! to bottom.
//!
//! Running the `make` and `cargo` commands would take minutes, so the test only checks that their
//! targets, options and files exist. [`NOT_RUN`] lists all other blocks that are left out.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use scenario::Scenario;
use tests::process::plain;
use tests::{Tern, root};

/// The file that runs a block instead of this test, and a text in that file that shows where.
struct RunBy(&'static str, &'static str);

/// `make test-full` runs its step `page`, and `make soak` all steps.
const INSTALLED: &str = "deploy/installed.sh";
/// It has an identity provider.
const SIGN_ON: &str = "web/test/sign-on.test.ts";
const DOCKER: &str = "tests/deploy/engines/docker.sh";
const KUBERNETES: &str = "tests/deploy/engines/kubernetes.sh";

/// The blocks that this test does not run: the page in `docs/`, and how the block begins.
const NOT_RUN: [(&str, &str, RunBy); 19] = [
    ("start/tutorial.md", "tern demo", RunBy("web/test/tutorial.test.ts", "block('sh')")),
    ("start/install.md", "sha256sum", RunBy(INSTALLED, "'Debian package'")),
    ("start/install.md", "tar -xf", RunBy(INSTALLED, "'A copied binary as a service'")),
    ("start/install.md", "cargo install", RunBy(INSTALLED, "cargo install --locked")),
    ("start/install.md", "make dist", RunBy("scripts/gate.sh", "native_release dist-test")),
    ("guides/sign-on.md", "tern login-settings provider", RunBy(SIGN_ON, "'provider'")),
    ("guides/sign-on.md", "tern login-settings add-rule", RunBy(SIGN_ON, "'add-rule'")),
    ("guides/sign-on.md", "tern login --sso", RunBy(SIGN_ON, "'--sso'")),
    ("operate/one-machine.md", "tern serve", RunBy("tests/cluster/names.rs", "fn four_nodes")),
    ("operate/balancers.md", "apt install keepalived", RunBy(INSTALLED, ".md keepalived")),
    ("operate/balancers.md", "apt install nginx", RunBy(INSTALLED, ".md nginx")),
    ("operate/balancers.md", "apt install haproxy", RunBy(INSTALLED, ".md HAProxy")),
    ("operate/raspberry-pi.md", "systemctl enable", RunBy(INSTALLED, "raspberry-pi.md")),
    ("operate/containers.md", "docker load", RunBy(DOCKER, ".md 'docker load'")),
    ("operate/containers.md", "docker run", RunBy(DOCKER, ".md 'docker run'")),
    ("operate/containers.md", "echo TERN_REGION", RunBy(DOCKER, ".md 'echo TERN_REGION'")),
    ("operate/containers.md", "cd deploy/compose", RunBy(DOCKER, ".md 'cd deploy/compose'")),
    ("operate/kubernetes.md", "kubectl create", RunBy(KUBERNETES, ".md 'kubectl create'")),
    ("operate/kubernetes.md", "deploy/kubernetes/rollout.sh", RunBy(KUBERNETES, "/rollout.sh")),
];
/// The languages of blocks that hold no commands.
const NO_COMMANDS: [&str; 10] =
    ["csv", "erlang", "ini", "js", "json", "nginx", "python", "text", "toml", "yaml"];
/// Placeholders in the manual, and the texts that replace them in this test. `new_key` and
/// `password` are shell functions that are defined in `tests/manual/prelude.sh`.
const FILLED: [(&str, &str); 5] = [
    ("TOKEN=..", "TOKEN=$(new_key)"),
    ("KEY=..", "KEY=$(new_key)"),
    ("-P ..", "-P \"$(password)\""),
    // The manual's example uses 100,000 devices, but the test runs it with 300.
    ("99999", "299"),
    // Before this command, start/three-nodes.md has the reader press Ctrl-C in the first terminal.
    ("tern --data n2 gateway add", "stop tern-data\ntern --data n2 gateway add"),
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

    /// Returns whether [`NOT_RUN`] lists this block.
    fn is_listed(&self, page: &str) -> bool {
        NOT_RUN.iter().any(|(listed, start, _)| {
            page.strip_prefix("docs/") == Some(listed) && self.text.starts_with(start)
        })
    }
}

fn is_build(line: &str) -> bool {
    line.starts_with("make ") || line.starts_with("cargo ")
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

/// Returns the path of each page in a folder, relative to the repository root.
fn pages(folder: &str) -> Vec<String> {
    let files = fs::read_dir(root().join(folder)).unwrap();
    let names = files.map(|file| format!("{folder}/{}", file.unwrap().file_name().display()));
    let mut pages: Vec<String> = names.filter(|name| name.ends_with(".md")).collect();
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
        ("cargo", "test") => text_of("scripts/soak.sh").contains(word),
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
        || word.ends_with(".json") && root().join(word).exists()
        || command_line.lines().any(is_verb)
        || text_of("src/base/planted_bugs/lib.rs").contains(&format!(": \"{word}\";"))
}

/// Runs the shell script `script` in an empty folder, with the contents of `prelude.sh` prepended.
///
/// * Errors: the exit status and the output.
fn run(script: &str) -> Result<(), String> {
    let binary: PathBuf = env!("CARGO_BIN_EXE_tern").into();
    // Three nodes and a spare. `Tern::prepare` only reserves their ports.
    let mut offsets = [(); 4].map(|()| Tern::prepare(&binary, "EU868", &[]).port_offset());
    offsets.sort_unstable();
    let offsets = offsets.map(|offset| offset.to_string());
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("page.sh");
    fs::write(&file, format!("{}{script}", text_of("tests/manual/prelude.sh"))).unwrap();
    let output = plain("timeout".as_ref())
        .args([PAGE_S_MAX, "bash"])
        .arg(&file)
        .current_dir(folder.path())
        .env("HOME", folder.path())
        .env("PROGRAM", &binary)
        .env("SAMPLES", root().join("tests/data"))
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
    if output.status.success() { Ok(()) } else { Err(format!("{}\n{out}\n{err}", output.status)) }
}

/// Runs the pages of these folders, or only the page whose path is in `TERN_PAGE`.
fn check(folders: &[&str]) {
    let only = std::env::var("TERN_PAGE").ok();
    let mut wrong = Vec::new();
    let mut count = 0;
    for page in folders.iter().flat_map(|folder| pages(folder)) {
        let (blocks, mut script) = (blocks(&text_of(&page)), String::new());
        for block in &blocks {
            let Some(commands) = block.commands() else { continue };
            let (builds, typed): (Vec<_>, Vec<_>) =
                commands.lines().partition(|line| is_build(line));
            wrong.extend(builds.iter().filter_map(|line| why_unbuilt(line, &blocks)));
            count += 1;
            if typed.is_empty() || block.is_listed(&page) {
                continue;
            }
            let typed = typed.join("\n");
            let serves = typed.contains("tern serve");
            let typed = FILLED.iter().fold(typed, |typed, (gap, text)| typed.replace(gap, text));
            script += &format!("\nbegin '{page}, line {}' {serves}\n{typed}\n", block.line);
        }
        if !script.is_empty() && only.as_ref().is_none_or(|only| page.ends_with(only)) {
            run(&script).unwrap_or_else(|output| panic!("{page}: {output}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    assert!(count > 5, "only {count} blocks of commands were found");
}

#[test]
fn the_commands_of_the_start_pages_work() {
    check(&["docs/start"]);
}

#[test]
fn the_commands_of_the_guides_work() {
    check(&["docs/guides"]);
}

#[test]
fn the_commands_for_operators_work() {
    check(&["docs/operate"]);
}

#[test]
fn the_commands_of_the_other_pages_work() {
    check(&[".", "docs", "docs/reference", "docs/internals"]);
}

#[test]
fn each_listed_block_exists_once_and_so_does_its_test() {
    for (page, start, RunBy(file, text)) in NOT_RUN {
        let blocks = blocks(&text_of(&format!("docs/{page}")));
        let count = blocks.iter().filter(|block| block.text.starts_with(start)).count();
        assert_eq!(count, 1, "{page}: blocks that begin with `{start}`");
        assert!(text_of(file).contains(text), "{file} lacks `{text}`");
    }
}

#[test]
fn each_block_for_users_is_run_or_listed() {
    for page in ["docs/start", "docs/guides", "docs/operate"].into_iter().flat_map(pages) {
        for block in blocks(&text_of(&page)).iter().filter(|block| !block.is_listed(&page)) {
            let escapes = match block.commands() {
                Some(commands) => commands.lines().any(is_build),
                None => !NO_COMMANDS.contains(&block.language.as_str()),
            };
            assert!(!escapes, "{page}, line {}: tag this block, or list it in NOT_RUN", block.line);
        }
    }
}

#[test]
fn a_failure_in_a_pipeline_a_loop_or_a_subshell_fails_the_page() {
    assert_eq!(run("true | cat"), Ok(()));
    for script in [
        "tern tea | cat",
        "for it in false true; do $it; done | cat",
        "(false; true)",
        "echo \"$(false)\"",
    ] {
        let outcome = run(&format!("{script}\ntrue"));
        assert!(outcome.is_err_and(|output| output.contains("this command fails")), "{script}");
    }
}

#[test]
fn blocks_are_told_apart_and_wrong_names_are_found() {
    let page = "Text. As root\non this machine:\n\n```sh\ntern drain\n```\n\nIt says:\n<!-- x -->\n\
                ```\n$ tern version\ntern 1\n```\n- Like this:\n  ```json\n  {}\n  ```\n";
    let blocks = blocks(page);
    let [root, typed, json] = blocks.as_slice() else { panic!("{blocks:?}") };
    assert_eq!((root.line, root.before.as_str()), (4, "As root on this machine:"));
    assert!(!root.is_listed("docs/start/install.md"));
    assert_eq!(typed.commands().as_deref(), Some("tern version"));
    assert_eq!((json.commands(), json.before.as_str()), (None, "- Like this:"));
    for good in ["make test  # all", "cargo sim scenarios/swarm.toml --seeds 0..9 --html a.html"] {
        assert_eq!(why_unbuilt(good, &[]), None);
    }
    for bad in ["make tea", "cargo sim tea.toml", "cargo sim meta --tea", "cargo install tea"] {
        assert!(why_unbuilt(bad, &[]).is_some_and(|why| why.contains("tea")), "{bad}");
    }
}
