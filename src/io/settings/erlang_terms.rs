//! Parses a file with one Erlang term, such as `sys.config` or `ssl_dist.conf`.
//!
//! No error quotes the file, because it may hold passwords.
//!
//! Source: the chapter "Data Types" of the Erlang Reference Manual.

use super::file::FILE_BYTES_MAX;

/// Maximum nesting of terms. It bounds the recursion.
const DEPTH_MAX: usize = 32;

/// An Erlang term.
#[derive(Debug, PartialEq, Eq)]
pub enum Term {
    /// An atom, a number, a string or a binary string. Settings do not tell them apart.
    Text(String),
    /// `{a, b}`
    Tuple(Vec<Self>),
    /// `[a, b]`
    List(Vec<Self>),
    /// A map, a function, a call or a binary of several segments, which no setting takes.
    Other,
}

/// The reason why a text is not an Erlang term.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line} is not Erlang: expected {expected}")]
pub struct TermError {
    /// Number of the line, from 1.
    pub line: usize,
    expected: &'static str,
}

impl Term {
    pub(super) fn text(&self) -> Option<&str> {
        if let Self::Text(text) = self { Some(text) } else { None }
    }

    /// Returns the `{key, value}` items of a list.
    pub(super) fn pairs(&self) -> impl Iterator<Item = (&str, &Self)> {
        let items: &[Self] = if let Self::List(items) = self { items } else { &[] };
        items.iter().filter_map(|item| {
            let Self::Tuple(pair) = item else { return None };
            let [key, value] = pair.as_slice() else { return None };
            Some((key.text()?, value))
        })
    }

    /// Returns the value of the first `{key, value}` in a list.
    pub(super) fn get(&self, key: &str) -> Option<&Self> {
        self.pairs().find(|(name, _)| *name == key).map(|(_, value)| value)
    }
}

/// Whether `text` begins like a list of tuples. TOML and `name = value` lines never do.
pub(super) fn is_list_of_tuples(text: &str) -> bool {
    let mut parser = Parser { rest: text };
    parser.take("[") && parser.take("{")
}

/// Parses one term and the full stop behind it.
///
/// * Errors: [`TermError`].
pub fn parse(text: &str) -> Result<Term, TermError> {
    let mut parser = Parser { rest: text };
    parser.whole().map_err(|expected| {
        let before = &text[..text.len() - parser.rest.len()];
        TermError { line: before.matches('\n').count() + 1, expected }
    })
}

/// The error says what was expected.
type Parsed<T> = Result<T, &'static str>;

struct Parser<'a> {
    rest: &'a str,
}

impl<'a> Parser<'a> {
    fn whole(&mut self) -> Parsed<Term> {
        if self.rest.len() > FILE_BYTES_MAX {
            return Err("at most 1 MiB");
        }
        let term = self.term(0)?;
        if !self.take(".") {
            return Err("a full stop after the last bracket");
        }
        self.skip_blanks();
        if self.rest.is_empty() { Ok(term) } else { Err("nothing after the full stop") }
    }

    fn skip_blanks(&mut self) {
        self.rest = self.rest.trim_start();
        while self.rest.starts_with('%') {
            self.rest = self.rest.trim_start_matches(|c| c != '\n' && c != '\r').trim_start();
        }
    }

    /// Consumes `token` if it comes next.
    fn take(&mut self, token: &str) -> bool {
        self.skip_blanks();
        let Some(rest) = self.rest.strip_prefix(token) else { return false };
        self.rest = rest;
        true
    }

    fn term(&mut self, depth: usize) -> Parsed<Term> {
        if depth > DEPTH_MAX {
            Err("less nesting")
        } else if self.take("[") {
            self.items(&[","], "]", depth).map(Term::List)
        } else if self.take("{") {
            self.items(&[","], "}", depth).map(Term::Tuple)
        } else if self.take("#{") {
            self.items(&[",", "=>"], "}", depth).map(|_| Term::Other)
        } else if self.take("<<") {
            let mut segments = self.items(&[","], ">>", depth)?;
            Ok(if segments.len() == 1 { segments.remove(0) } else { Term::Other })
        } else if self.take("'") {
            self.quoted('\'').map(Term::Text)
        } else if self.rest.starts_with('"') {
            // Adjacent strings are one string.
            let mut text = String::new();
            while self.take("\"") {
                text.push_str(&self.quoted('"')?);
            }
            self.take("/utf8");
            Ok(Term::Text(text))
        } else {
            match self.word()? {
                "fun" => self.word().map(|_| Term::Other),
                _ if self.take("(") => self.items(&[","], ")", depth).map(|_| Term::Other),
                word => Ok(Term::Text(word.to_owned())),
            }
        }
    }

    fn items(&mut self, separators: &[&str], end: &str, depth: usize) -> Parsed<Vec<Term>> {
        let mut items = Vec::new();
        while !self.take(end) {
            if !items.is_empty() && !separators.iter().any(|separator| self.take(separator)) {
                return Err("a comma or the closing bracket");
            }
            items.push(self.term(depth + 1)?);
        }
        Ok(items)
    }

    /// Reads a number or an atom. Unlike in Erlang, `n1@10.0.0.1:6369` needs no quotes.
    fn word(&mut self) -> Parsed<&'a str> {
        self.skip_blanks();
        let end = self.rest.find(|c: char| !c.is_alphanumeric() && !"_@.-+#:/$".contains(c));
        let (word, rest) = self.rest.split_at(end.unwrap_or(self.rest.len()));
        self.rest = rest;
        if word.is_empty() { Err("a value") } else { Ok(word) }
    }

    /// Reads up to the closing quote. Escapes of control characters stay as they are written.
    fn quoted(&mut self, quote: char) -> Parsed<String> {
        let (mut text, mut chars) = (String::new(), self.rest.chars());
        loop {
            match chars.next().ok_or("a closing quote")? {
                '\\' => match chars.next().ok_or("a closing quote")? {
                    c @ ('\\' | '"' | '\'') => text.push(c),
                    c => text.extend(['\\', c]),
                },
                c if c == quote => break,
                c => text.push(c),
            }
        }
        self.rest = chars.as_str();
        Ok(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn atoms_strings_and_binaries_are_text() {
        let text = r#"% one
            [{a, n@h}, {b, 'n@h.x'}, {c, "5% \"x" "y"}, {d, <<"z"/utf8>>}, {e, -1.5}, % two
             {f, #{<<"k">> => [], l => {}}}, {g, fun m:f/3}, {h, m:f(https)}, inet6]."#;
        let term = parse(text).unwrap();
        let values: Vec<_> = term.pairs().map(|(_, value)| value.text().unwrap_or("?")).collect();
        assert_eq!(values, ["n@h", "n@h.x", "5% \"xy", "z", "-1.5", "?", "?", "?"]);
    }

    #[test]
    fn a_mistake_is_named_by_its_line() {
        let deep = "[".repeat(100_000);
        for (text, line) in [
            ("[{a, 1}\n{b, 2}].", 2),
            ("[{a, 1},\n% {b, 2}\n].", 3),
            ("[{a,\n\"x}\n].", 2),
            ("[{a, 1}]", 1),
            ("[].\n[].", 2),
            (deep.as_str(), 1),
        ] {
            assert_eq!(parse(text).unwrap_err().line, line, "{text:.20}");
        }
    }
}
