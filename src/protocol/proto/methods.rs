//! Which REST route serves a gRPC method, or why none does. `routes.txt` has a line for each.

use serde_json::Value;

/// The methods that stream, which have no route.
pub const STREAMS: [&str; 3] = [
    "InternalService/StreamDeviceEvents",
    "InternalService/StreamDeviceFrames",
    "InternalService/StreamGatewayFrames",
];

/// Parts of the names of methods that are not served, with the reason. The first that fits counts.
const REASONS: [(&[&str], &str); 7] = [
    (&["Certificate"], "this server issues no certificates"),
    (
        &["Gcp", "Aws", "Azure", "PilotThings", "Ifttt", "MyDevices", "Blynk"],
        "this server does not have this kind of integration: see /api/v1/integrations",
    ),
    (&["OpenId", "OAuth2"], "this server has its own single sign-on: see /api/v1/sign-on"),
    (&["Region"], "this server has channel plans instead: see /api/v1/channel-plans"),
    (&["DeleteVendor", "DeleteDevice"], "makers and models go with their last device profile"),
    (&["GetByProfileId"], "this server does not keep the profile ids of makers"),
    (
        &["Search", "Settings", "Summary", "Version"],
        "only ChirpStack's own web page needs this method",
    ),
];

/// A method and its route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Binding {
    /// The method without its package, like `DeviceService/Get`.
    pub name: &'static str,
    /// The HTTP method, like `GET`.
    pub verb: &'static str,
    /// The path, with the request's fields in braces.
    pub template: &'static str,
}

/// Returns all methods that have a route.
pub fn bindings() -> impl Iterator<Item = Binding> {
    include_str!("routes.txt").lines().filter_map(|line| {
        let mut words = line.split(' ');
        Some(Binding { name: words.next()?, verb: words.next()?, template: words.next()? })
    })
}

/// Returns why a method of ChirpStack is not served.
pub fn reason(name: &str) -> Option<&'static str> {
    let fits = |parts: &[&str]| parts.iter().any(|part| name.contains(part));
    REASONS.iter().find(|(parts, _)| fits(parts)).map(|(_, why)| *why)
}

impl Binding {
    /// Returns whether the path of a route has the form of the template.
    pub fn fits(&self, path: &str) -> bool {
        let form = |path| str::split(path, '/').map(|it| if it.starts_with('{') { "" } else { it });
        form(self.template).eq(form(path))
    }

    /// Returns the parameters of that path, with their values in a request.
    pub fn parameters(&self, path: &str, request: &Value) -> Vec<(String, String)> {
        let inner = |part| str::strip_prefix(part, '{')?.strip_suffix('}');
        let one = |(field, name)| {
            let value = inner(field)?.split('.').fold(request, |of, field| &of[camel_case(field)]);
            Some((inner(name)?.to_owned(), value.as_str().unwrap_or_default().to_owned()))
        };
        self.template.split('/').zip(path.split('/')).filter_map(one).collect()
    }
}

fn camel_case(name: &str) -> String {
    let mut words = name.split('_');
    let first = words.next().unwrap_or_default().to_owned();
    words.fold(first, |name, word| name + &word[..1].to_uppercase() + &word[1..])
}
