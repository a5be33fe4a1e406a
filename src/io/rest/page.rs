//! Serves the files of the web page and of the manual from memory. All links in these files are
//! relative, so they also work below a path of a reverse proxy.

use std::io::Read as _;
use std::sync::{Arc, OnceLock};

use api::wire::WebSettings;
use axum::Router;
use axum::body::Body;
use axum::http::{HeaderMap, HeaderValue, Response, StatusCode, header};
use axum::routing::get;
use bytes::Bytes;
use flate2::bufread::GzDecoder;

use super::handler::App;
use super::response::{json_response, plain_error, with_type};

/// The addresses that people type. A binary without the page explains itself there.
const ENTRANCES: [&str; 4] = ["/", "/admin/nodes", "/admin/nodes/", "/db/cluster.html"];
const NO_PAGE: &str = "This binary was built without the web page. To get it, install Node.js 26 \
    or newer with npm, and build again with REQUIRE_WEB_PAGE=1 in the environment. The API and the \
    command line work without the page: see /manual/, /openapi.json and `tern --help`.";
/// The name of an asset contains a hash of its content, so a browser may keep it for a year.
const FOR_ASSETS: &str = "public, max-age=31536000, immutable";

/// One file of the web page or of the manual.
#[derive(Clone, Copy)]
pub struct PageFile {
    /// The path in a URL, like `/index.html`.
    pub path: &'static str,
    /// The content, compressed by gzip.
    pub gzip: &'static [u8],
}

impl PageFile {
    fn inflate(&self) -> Bytes {
        let mut plain = Vec::new();
        GzDecoder::new(self.gzip).read_to_end(&mut plain).expect("the build has compressed it");
        plain.into_boxed_slice().into()
    }
}

impl std::fmt::Debug for PageFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "PageFile({})", self.path)
    }
}

/// The files and the settings of the web page.
#[derive(Clone, Debug, Default)]
pub struct Page {
    /// Only those of the manual if the binary was built without the page.
    pub files: &'static [PageFile],
    /// URL template of the map's tiles; empty if there are none.
    pub map_tiles: String,
    /// The origin of the tiles, as a source of a content security policy. It is empty if the tiles
    /// need none.
    pub map_origin: String,
    /// The credit that the map shows for its tiles.
    pub map_attribution: String,
}

impl Page {
    /// Builds the response to `GET /api/v1/web`.
    pub(super) fn settings(&self) -> Response<Body> {
        let settings = WebSettings {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            map_tiles: self.map_tiles.clone(),
            map_attribution: self.map_attribution.clone(),
        };
        json_response(StatusCode::OK, serde_json::to_vec(&settings).unwrap_or_default())
    }

    /// Leaflet uses a `data:` image as the placeholder of a tile.
    fn policy(&self) -> HeaderValue {
        let images = format!("'self' data: {}", self.map_origin);
        let policy = format!(
            "default-src 'none'; script-src 'self'; style-src 'self'; img-src {}; \
             connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
            images.trim_end()
        );
        HeaderValue::try_from(policy).expect("an origin is ASCII")
    }
}

/// Adds a route for each file. A file `index.html` is also served under the path of its folder.
pub(super) fn add_routes(mut router: Router, app: &Arc<App>) -> Router {
    if !app.page.files.iter().any(|file| file.path == "/index.html") {
        for path in ENTRANCES {
            let app = Arc::clone(app);
            let explain = move |request: HeaderMap| async move { no_page(&app, &request) };
            router = router.route(path, get(explain));
        }
    }
    // lorawan-server and ejabberd have their pages there.
    for (path, root) in [("/admin", "./"), ("/admin/", "../")] {
        let location = [(header::LOCATION, root)];
        router = router.route(path, get(move || async move { (StatusCode::FOUND, location) }));
    }
    let policy = app.page.policy();
    for file in app.page.files {
        let (app, policy) = (Arc::clone(app), policy.clone());
        let plain = Arc::new(OnceLock::new());
        let serve = get(move |request: HeaderMap| async move {
            app.counts.record_request("get", "/", StatusCode::OK.as_u16(), None);
            respond(file, &plain, &request, policy)
        });
        router = router.route(file.path, serve.clone());
        let Some(folder) = file.path.strip_suffix("/index.html") else { continue };
        router = router.route(&format!("{folder}/"), serve);
        // Relative links need the slash at the end.
        if let Some((_, name)) = folder.rsplit_once('/') {
            let location = [(header::LOCATION, format!("{name}/"))];
            let redirect = move || async move { (StatusCode::PERMANENT_REDIRECT, location) };
            router = router.route(folder, get(redirect));
        }
    }
    router
}

/// * `plain`: keeps the inflated file for the few clients that do not accept gzip. They need no
///   login, so each request must not cost the time and the memory again.
fn respond(
    file: &PageFile,
    plain: &OnceLock<Bytes>,
    request: &HeaderMap,
    policy: HeaderValue,
) -> Response<Body> {
    let is_gzip = accepts_gzip(request);
    let body = if is_gzip {
        Body::from(file.gzip)
    } else {
        Body::from(plain.get_or_init(|| file.inflate()).clone())
    };
    let mut response = with_type(StatusCode::OK, content_type(file.path), body);
    let headers = response.headers_mut();
    let cache = if is_asset(file.path) { FOR_ASSETS } else { "no-cache" };
    for (name, value) in [
        ("cache-control", cache),
        ("vary", "Accept-Encoding"),
        // Public tile servers refuse requests without any referrer.
        ("referrer-policy", "strict-origin"),
        ("x-frame-options", "DENY"),
        ("cross-origin-resource-policy", "same-origin"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    headers.insert(header::CONTENT_SECURITY_POLICY, policy);
    if is_gzip {
        headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    }
    response
}

/// The scripts and styles of the manual have hashed names too.
fn is_asset(path: &str) -> bool {
    path.starts_with("/assets/") || path.ends_with(".js") || path.ends_with(".css")
}

fn no_page(app: &App, request: &HeaderMap) -> Response<Body> {
    app.refuse("unknown_path");
    let accept = request.get(header::ACCEPT).and_then(|accept| accept.to_str().ok());
    if accept.is_some_and(|accept| accept.contains("text/html")) {
        return with_type(StatusCode::NOT_FOUND, "text/plain; charset=utf-8", Body::from(NO_PAGE));
    }
    plain_error(StatusCode::NOT_FOUND, 5, NO_PAGE)
}

fn content_type(path: &str) -> &'static str {
    match path.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("js") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        Some("png") => "image/png",
        Some("txt") => "text/plain; charset=utf-8",
        Some(_) | None => "application/octet-stream",
    }
}

/// Source: RFC 9110 §12.5.3. The weight 0 means "not acceptable".
fn accepts_gzip(request: &HeaderMap) -> bool {
    let lines = request.get_all(header::ACCEPT_ENCODING).iter();
    let mut codings = lines.filter_map(|line| line.to_str().ok()).flat_map(|line| line.split(','));
    codings.any(|coding| {
        let (name, weight) = coding.split_once(';').unwrap_or((coding, "q=1"));
        let weight = weight.split_once('=').and_then(|(_, q)| q.trim().parse::<f32>().ok());
        name.trim().eq_ignore_ascii_case("gzip") && weight.is_some_and(|weight| weight > 0.0)
    })
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use flate2::Compression;
    use flate2::write::GzEncoder;
    use http_body_util::BodyExt as _;

    use super::*;

    #[tokio::test]
    async fn a_client_without_gzip_gets_the_inflated_file() {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
        encoder.write_all(b"<p>Tern</p>").unwrap();
        let file = PageFile { path: "/index.html", gzip: encoder.finish().unwrap().leak() };
        let policy = Page::default().policy();
        let response = respond(&file, &OnceLock::new(), &HeaderMap::new(), policy);
        assert_eq!(response.headers().get(header::CONTENT_ENCODING), None);
        assert_eq!(response.into_body().collect().await.unwrap().to_bytes(), "<p>Tern</p>");
    }

    #[test]
    fn gzip_is_sent_only_to_clients_that_accept_it() {
        for (line, expected) in [
            ("gzip, deflate, br", true),
            ("br;q=1.0, GZIP ; q=0.5", true),
            ("gzip;q=0", false),
            ("identity", false),
            ("", false),
        ] {
            let pair = (header::ACCEPT_ENCODING, HeaderValue::from_static(line));
            assert_eq!(accepts_gzip(&HeaderMap::from_iter([pair])), expected, "{line}");
        }
    }
}
