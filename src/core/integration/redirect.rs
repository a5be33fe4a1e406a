//! Decides how a redirect of an HTTP target is followed (RFC 9110 §15.4).
//!
//! A redirect proves nothing: a web server in maintenance sends the same 302 as a script that has
//! stored the event. Only the answer at its end does.

use crate::target::Kind;
use crate::url::Url;

/// Number of redirects in a row that are followed.
pub const REDIRECTS_MAX: usize = 5;

/// The next request after a redirect.
#[derive(Debug, PartialEq, Eq)]
pub enum Redirect {
    /// The target has moved: the POST is made again there.
    Post(Url),
    /// The POST is over, and a GET tells its result.
    Get(Url),
}

impl Redirect {
    /// Returns `None` if `status` is no redirect.
    ///
    /// * `from`: the URL that has answered.
    /// * Errors: why it is not followed. The location is not quoted, for it can hold a secret.
    pub fn of(from: &Url, status: u16, location: &str) -> Result<Option<Self>, String> {
        if !matches!(status, 301..=303 | 307 | 308) {
            return Ok(None);
        }
        let to = resolve(from, location).ok_or("the target redirects to no usable URL")?;
        if from.is_tls && !to.is_tls {
            return Err(format!("the target redirects from TLS to {}", to.origin()));
        }
        // A server in front sends a 302 to the same path under `https`, or under another name.
        let has_moved = to.origin() != from.origin() && path_of(&to) == path_of(from);
        let is_result = status == 303 || status == 302 && !has_moved;
        Ok(Some(if is_result { Self::Get(to) } else { Self::Post(to) }))
    }
}

fn path_of(url: &Url) -> &str {
    url.path_and_query.split('?').next().unwrap_or_default()
}

/// Source: RFC 3986 §5.2.2. Dot segments are left to the server.
fn resolve(base: &Url, location: &str) -> Option<Url> {
    let location = location.split('#').next().map(str::trim).filter(|it| !it.is_empty())?;
    let (origin, path) = (base.origin(), path_of(base));
    let has_scheme = location.split(['/', '?']).next().is_some_and(|first| first.contains(':'));
    let whole = match location.as_bytes() {
        _ if has_scheme => location.to_owned(),
        [b'/', b'/', ..] => format!("{}:{location}", base.scheme),
        [b'/', ..] => format!("{origin}{location}"),
        [b'?', ..] => format!("{origin}{path}{location}"),
        _ => format!("{origin}{}/{location}", path.rsplit_once('/')?.0),
    };
    Url::parse(Kind::Http, &whole).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn follow(from: &str, status: u16, location: &str) -> String {
        let shown = |url: Url| format!("{}{}", url.origin(), url.path_and_query);
        match Redirect::of(&Url::parse(Kind::Http, from).unwrap(), status, location) {
            Ok(Some(Redirect::Post(url))) => format!("POST {}", shown(url)),
            Ok(Some(Redirect::Get(url))) => format!("GET {}", shown(url)),
            Ok(None) => String::new(),
            Err(why) => why,
        }
    }

    #[test]
    fn a_location_is_resolved_against_the_url_that_has_answered() {
        for (location, wanted) in [
            ("/c?d#e", "http://a/c?d"),
            ("c", "http://a/b/c"),
            ("?y=http://z", "http://a/b/in?y=http://z"),
            ("//other:81", "http://other:81/"),
            ("https://other/c", "https://other/c"),
        ] {
            assert_eq!(follow("http://a/b/in?x", 303, location), format!("GET {wanted}"));
        }
    }

    #[test]
    fn a_target_that_has_moved_gets_the_post_again() {
        for status in [301, 302, 307, 308] {
            assert_eq!(follow("http://a/in?x", status, "https://a/in?x"), "POST https://a/in?x");
        }
        assert_eq!(follow("http://a/in", 302, "/closed.html"), "GET http://a/closed.html");
        assert_eq!(follow("http://a/in", 304, "/in"), "");
    }

    #[test]
    fn no_redirect_leaves_tls_or_http() {
        assert_eq!(
            follow("https://a/", 307, "http://a/"),
            "the target redirects from TLS to http://a"
        );
        for location in ["", "file:///etc/passwd", "http://user@a/"] {
            assert_eq!(follow("http://a/", 307, location), "the target redirects to no usable URL");
        }
    }
}
