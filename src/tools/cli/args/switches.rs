//! Lets every switch be written alone or with a value, like `--class-c` or `--class-c no`.
//!
//! An optional value cannot be declared, because it would swallow the argument that follows a
//! switch. So a command line that is refused gets a second try, with each switch as it is declared.

use std::any::TypeId;
use std::ffi::OsString;

use clap::Command;

fn truth(word: &str) -> Option<bool> {
    match word.to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" => Some(true),
        "false" | "no" | "off" => Some(false),
        _ => None,
    }
}

/// Returns the arguments, with a value for each switch that needs one, and for no other switch.
pub(crate) fn as_declared(root: &Command, arguments: &[OsString]) -> Vec<OsString> {
    let mut command = root;
    let mut words = arguments.iter().cloned().peekable();
    let mut declared = Vec::from_iter(words.next());
    while let Some(word) = words.next_if(|word| word != "--") {
        let long = word.to_str().and_then(|word| word.strip_prefix("--")).unwrap_or_default();
        let (name, attached) =
            long.split_once('=').map_or((long, None), |(name, value)| (name, Some(value)));
        let mut options = command.get_arguments().chain(root.get_arguments());
        let Some(option) = options.find(|option| {
            option.get_long() == Some(name)
                || option.get_all_aliases().is_some_and(|all| all.contains(&name))
        }) else {
            command = command.find_subcommand(&word).unwrap_or(command);
            declared.push(word);
            continue;
        };
        let takes_value = option.get_action().takes_values();
        if option.get_value_parser().type_id() != TypeId::of::<bool>() {
            let value = words.next_if(|_| takes_value && attached.is_none());
            declared.push(word);
            declared.extend(value);
            continue;
        }
        let is_on = attached.map_or_else(
            || {
                let given = words.peek().and_then(|next| truth(next.to_str()?));
                words.next_if(|_| given.is_some());
                given.or(Some(true))
            },
            truth,
        );
        match is_on {
            Some(is_on) if takes_value => declared.push(format!("--{name}={is_on}").into()),
            Some(true) => declared.push(format!("--{name}").into()),
            Some(false) => {}
            None => declared.push(word),
        }
    }
    declared.extend(words);
    declared
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(line: &str) -> Option<String> {
        let arguments: Vec<OsString> = line.split(' ').map(Into::into).collect();
        crate::parse(&arguments).ok().map(|cli| format!("{cli:?}"))
    }

    #[test]
    fn a_switch_is_taken_alone_and_with_a_value() {
        for (given, declared) in [
            ("add a --skip-fcnt-check true", "add a --skip-fcnt-check"),
            ("add --skip-fcnt-check=No a", "add a"),
            ("update --skip-fcnt-check a --json on", "update a --skip-fcnt-check true --json"),
            (
                "update a --rename no --skip-fcnt-check off",
                "update a --rename no --skip-fcnt-check false",
            ),
        ] {
            let declared = parsed(&format!("tern device {declared}")).unwrap();
            assert_eq!(parsed(&format!("tern device {given}")), Some(declared), "{given}");
        }
        assert_eq!(parsed("tern device update a --skip-fcnt-check flase"), None);
    }
}
