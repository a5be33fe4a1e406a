//! Checks that the server's messages only mention `tern` commands that actually exist.

use std::path::{Path, PathBuf};

use clap::error::ErrorKind;

use super::*;

/// Finds the source files of all crates, without test files.
fn sources(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_str().unwrap();
        if path.is_dir() && name != "tests" && name != "stories" {
            sources(&path, found);
        } else if name.ends_with(".rs") && !name.ends_with("tests.rs") {
            found.push(path);
        }
    }
}

/// Returns a source file without its comments and tests. Joins each multi-line string literal into
/// one line, and replaces format placeholders with a sample value.
fn texts(source: &str) -> String {
    let source = source.split("#[cfg(test)]\nmod tests {").next().unwrap();
    let lines = source.lines().filter(|line| !line.trim_start().starts_with("//"));
    let mut joined = String::new();
    for line in lines {
        // After a backslash at the end of a line, a string literal continues on the next line,
        // without that line's indentation.
        match line.strip_suffix('\\') {
            Some(begun) if joined.ends_with('\n') || joined.is_empty() => joined.push_str(begun),
            Some(begun) => joined.push_str(begun.trim_start()),
            None if joined.ends_with('\n') => joined.push_str(&format!("{line}\n")),
            None => joined.push_str(&format!("{}\n", line.trim_start())),
        }
    }
    let mut filled = String::new();
    let mut rest = joined.as_str();
    while let Some((before, behind)) = rest.split_once('{') {
        filled.push_str(before);
        match behind.split_once('}') {
            Some((name, behind))
                if name.chars().all(|c| c.is_alphanumeric() || "_.".contains(c)) =>
            {
                filled.push_str("0102030405060708");
                rest = behind;
            }
            Some(_) | None => rest = behind,
        }
    }
    filled + rest
}

/// Finds every `tern` command that is mentioned in a text, and splits each command into words.
/// Everything from `tern` up to the next delimiter, such as a comma, a quote or the end of the
/// sentence, is treated as one command.
fn commands(text: &str) -> Vec<Vec<String>> {
    let mut found = Vec::new();
    for (at, _) in text.match_indices("tern ") {
        let before = &text[..at];
        if before.ends_with("b\"")
            || before.ends_with(|c: char| c.is_alphanumeric() || "-_/'".contains(c))
        {
            continue;
        }
        let line = text[at..].split(['`', '"', ')', ';', ',', '\n']).next().unwrap();
        let line = line.split("   ").next().unwrap().split(". ").next().unwrap();
        found.push(
            line.trim_end_matches(['.', ':']).split_whitespace().map(str::to_owned).collect(),
        );
    }
    found
}

/// Reports whether `words` begin with a valid command. A message can mention a command in the
/// middle of a sentence, so any trailing words are treated as prose and ignored. An unknown option
/// makes the command invalid.
fn is_understood(words: &[String]) -> bool {
    (2..=words.len()).rev().any(|end| {
        let (command, prose) = words.split_at(end);
        let is_prose = !prose.iter().any(|word| word.starts_with('-'));
        let parsed = Cli::try_parse_from(command);
        is_prose
            && match parsed {
                Ok(_) => true,
                // This test only checks that the command exists, so ignore errors about missing
                // arguments. Help texts and error messages often mention a command without its
                // arguments.
                Err(error) => error.kind() == ErrorKind::MissingRequiredArgument,
            }
    })
}

#[test]
fn every_command_that_a_text_names_exists() {
    let mut files = Vec::new();
    sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../.."), &mut files);
    let mut seen = 0;
    for file in files {
        for words in commands(&texts(&std::fs::read_to_string(&file).unwrap())) {
            let names_one =
                words.get(1).is_some_and(|word| word.starts_with(|c: char| c.is_ascii_lowercase()));
            if names_one {
                assert!(is_understood(&words), "{}: {}", file.display(), words.join(" "));
                seen += 1;
            }
        }
    }
    assert!(seen > 40, "{seen} commands found");
    for wrong in ["tern device set-keys x", "tern device set x --enabled", "tern nonsense"] {
        assert!(!is_understood(&commands(wrong)[0]), "{wrong}");
    }
}
