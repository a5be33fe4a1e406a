//! Compares the help texts with a snapshot file, and tests the parser on realistic command lines.

use clap::CommandFactory;

use super::*;

/// The path of the snapshot file that contains the expected help texts. `make bless` updates it.
const SNAPSHOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/help.txt");

/// Adds the help texts of a command and of all its subcommands to `text`, at a fixed width.
fn help_of(command: &mut clap::Command, path: &str, text: &mut String) {
    let name = command.get_name().to_owned();
    let path = if path.is_empty() { name } else { format!("{path} {name}") };
    // For nested subcommands, use the short help, because the long help would repeat the global
    // options.
    let is_deep = path.matches(' ').count() > 1;
    let help = if is_deep { command.render_help() } else { command.render_long_help() };
    let help = help.to_string();
    text.push_str(&format!("\n$ {path} --help\n"));
    for line in help.lines() {
        text.push_str(line.trim_end());
        text.push('\n');
    }
    // The snapshot test does not cover `tern demo --help`.
    let below = command.get_subcommands_mut();
    for inner in below.filter(|inner| !matches!(inner.get_name(), "help" | "demo")) {
        help_of(inner, &path, text);
    }
}

#[test]
fn the_help_is_what_was_agreed() {
    let mut command = Cli::command().term_width(100);
    command.build();
    let mut text = String::new();
    help_of(&mut command, "", &mut text);
    let agreed = std::fs::read_to_string(SNAPSHOT).unwrap();
    if agreed != text && std::env::var_os("TERN_BLESS").is_some() {
        return std::fs::write(SNAPSHOT, &text).unwrap();
    }
    let lines = agreed.lines().zip(text.lines()).enumerate();
    for (number, (agreed, seen)) in lines {
        assert_eq!(agreed, seen, "line {}: `make bless` writes help.txt anew", number + 1);
    }
    assert_eq!(agreed.lines().count(), text.lines().count(), "`make bless` writes help.txt anew");
}

#[test]
fn every_line_of_the_introduction_is_understood() {
    Cli::command().debug_assert();
    let lines = examples::TERN.lines().filter_map(|line| line.trim().strip_prefix("tern "));
    let mut seen = 0;
    for line in lines {
        let line = line.split("   ").next().unwrap();
        let words = std::iter::once("tern").chain(line.split_whitespace());
        if let Err(error) = Cli::try_parse_from(words) {
            panic!("tern {line}: {error}");
        }
        seen += 1;
    }
    assert_eq!(seen, 8);
}

#[test]
fn what_does_not_fit_together_is_refused() {
    for line in [
        "tern mqtt-user add x",
        "tern mqtt-user add x --application a --all",
        "tern queue push d --fport 0",
        "tern queue push d --fport 224",
        "tern queue push d --hex 01",
        "tern queue push d --fport 1 --hex 01 --base64 AQ==",
        "tern device add",
        "tern device activate d --app-s-key k",
        "tern device activate d --app-s-key k --nwk-s-enc-key k",
        "tern device activate d --app-s-key k --nwk-s-key k --a-fcnt-down 1",
        "tern multicast add g --mc-app-s-key k",
        "tern multicast add-device g",
        "tern fuota add v2 file --device d --all-devices",
        "tern fuota add v2 file --descriptor 0102",
        "tern profile add p --no-rejoin --rejoin-max-time 1",
        "tern nonsense",
    ] {
        assert!(Cli::try_parse_from(line.split_whitespace()).is_err(), "{line}");
    }
}

#[test]
fn the_options_of_a_time_range_may_be_empty() {
    for line in ["tern device history a --start= --end=", "tern history --last="] {
        assert!(Cli::try_parse_from(line.split_whitespace()).is_ok(), "{line}");
    }
}

#[test]
fn a_wrong_radio_setting_is_answered_with_its_unit_and_range() {
    for (command, wrong, highest, advice) in [
        ("channel-plan update p --rx2-dr", "SF9", "15", "data rate, 0 to 15"),
        ("profile update p --adr-max-dr", "16", "15", "data rate, 0 to 15"),
        ("channel-plan update p --rx1-delay", "1000", "15s", "1 to 15 whole seconds"),
        ("profile update p --rx1-delay", "1000", "15", "1 to 15 whole seconds"),
        ("channel-plan update p --max-eirp", "500", "36", "33, 36, in dBm"),
        ("gateway update g --max-eirp", "500", "36", "0 to 36, in dBm"),
    ] {
        let parse = |value| Cli::try_parse_from(format!("tern {command} {value}").split(' '));
        let error = parse(wrong).unwrap_err().to_string();
        assert!(error.contains(advice), "{error}");
        assert!(parse(highest).is_ok(), "{command}");
    }
}
