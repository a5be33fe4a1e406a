//! Lets `tern serve` and `tern doctor` take flags as Erlang's `erl` does, like `-sname n1`.

use std::ffi::{OsStr, OsString};

const FLAGS: [&str; 8] = [
    "-name",
    "-sname",
    "-setcookie",
    "-proto_dist",
    "-ssl_dist_optfile",
    "-kernel",
    "-mnesia",
    "-s",
];

fn is_flag(word: &OsStr) -> bool {
    FLAGS.iter().any(|flag| word == *flag)
}

/// Turns each flag of Erlang, with its values, into an option `--erl`.
///
/// * Errors: such a flag stands in the place of the command.
pub(crate) fn as_options(arguments: &[OsString]) -> Result<Vec<OsString>, clap::Error> {
    if arguments.get(1).is_some_and(|first| is_flag(first)) {
        let text = "flags of Erlang follow the command, as in: tern serve --sname NAME\n";
        return Err(clap::Error::raw(clap::error::ErrorKind::UnknownArgument, text));
    }
    let mut all = Vec::new();
    for words in arguments.chunk_by(|_, next| !next.as_encoded_bytes().starts_with(b"-")) {
        if is_flag(&words[0]) {
            all.extend([OsString::from("--erl"), words.join(OsStr::new(" "))]);
        } else {
            all.extend_from_slice(words);
        }
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_are_taken_behind_serve_and_explained_before_it() {
        let words = |line: &str| line.split(' ').map(OsString::from).collect::<Vec<_>>();
        let line = words("tern serve -sname n1 --region EU868 -mnesia dir db");
        let wanted = ["--erl", "-sname n1", "--region", "EU868", "--erl", "-mnesia dir db"];
        assert_eq!(as_options(&line).unwrap()[2..], wanted.map(OsString::from));
        assert!(crate::parse(&line).is_ok());
        let error = crate::parse(&words("tern -sname n1")).err().unwrap();
        assert!(error.to_string().contains("serve --sname NAME"), "{error}");
    }
}
