//! Replays all files of the committed fuzz corpus. This test runs on stable Rust and does not need
//! a fuzzer.

use std::collections::BTreeSet;
use std::fs;

#[path = "../fuzz/bodies/mod.rs"]
#[allow(unreachable_pub, missing_docs, reason = "the fuzz workspace uses it as a library")]
mod bodies;

/// Limit on the number of corpus files of each fuzz target. More files would make every test run
/// slower.
const FILES_MAX: usize = 128;

#[test]
#[expect(clippy::print_stdout, reason = "names the input, shown only if its body panics")]
fn every_committed_input_is_digested() {
    let corpus = tests::root().join("fuzz/corpus");
    for (name, run) in bodies::TARGETS {
        let mut files: Vec<_> = fs::read_dir(corpus.join(name))
            .unwrap_or_else(|error| panic!("no corpus for {name}: {error}"))
            .map(|entry| entry.unwrap().path())
            .collect();
        files.sort();
        assert!(!files.is_empty() && files.len() <= FILES_MAX, "{name} has {} files", files.len());
        for file in files {
            println!("{}", file.display());
            run(&fs::read(&file).unwrap());
        }
    }
}

#[test]
fn every_corpus_has_its_target() {
    let corpus = tests::root().join("fuzz/corpus");
    let folders: BTreeSet<String> = fs::read_dir(corpus)
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    let targets = bodies::TARGETS.iter().map(|(name, _)| (*name).to_owned()).collect();
    assert_eq!(folders, targets);
}

/// Some corpus files are generated from handwritten inputs in `fuzz/bodies`. This test checks that
/// the generated corpus files are up to date. `make bless` writes them anew.
#[test]
fn the_handwritten_inputs_are_in_the_corpus() {
    let corpus = tests::root().join("fuzz/corpus");
    for (target, name, bytes) in bodies::handwritten_files() {
        let file = corpus.join(target).join(&name);
        if std::env::var_os("TERN_BLESS").is_some() {
            fs::write(&file, &bytes).unwrap();
        }
        let seen = fs::read(&file).unwrap_or_default();
        assert_eq!(seen, bytes, "{name} is out of date: `make bless` writes it");
    }
}
