//! Generates the pages of `docs/reference` on the API, MQTT, metrics and alerts. They are built
//! from the table of HTTP routes, the API types, and example events.

mod alerts;
mod bodies;
mod events;
mod examples;
mod fields;
mod pretty_json;
mod tables;
#[path = "../../../../tests/manual/template.rs"]
mod template;

use std::collections::BTreeSet;
use std::fmt::Write as _;

use self::template::check_page;
use super::openapi::{QUERY, tag};
use super::openapi_tests::OpenApiDocument;
use api::http::{ResponseFormat, Route};
use api::ops::routes;
use bodies::Bodies;
use fields::Types;

/// Returns the title of a route, like `GET /api/tenants`.
fn title(route: &Route) -> String {
    format!("`{} {}`", route.verb.name().to_uppercase(), route.path)
}

/// Generates the manual section for a group of routes. The section has a table of the routes,
/// example bodies, and field descriptions.
fn group(routes: &[&Route], types: &Types, described: &OpenApiDocument) -> String {
    let mut text = "| Request | What it does | Query |\n|---|---|---|\n".to_owned();
    for route in routes {
        let query: Vec<_> = route.query.iter().map(|name| format!("`{name}`")).collect();
        let open = if route.is_public { " Needs no token." } else { "" };
        let (title, summary) = (title(route), route.summary);
        writeln!(text, "| {title} | {summary}{open} | {} |", query.join(" ")).unwrap();
    }
    let mut bodies = Bodies::new(types, described);
    for route in routes {
        bodies.add_request(route);
        if matches!(
            route.form,
            ResponseFormat::Metrics
                | ResponseFormat::OpenApi
                | ResponseFormat::Backup
                | ResponseFormat::DevicesCsv
                | ResponseFormat::GraphCsv
                | ResponseFormat::FramesCsv
                | ResponseFormat::AuditCsv
                | ResponseFormat::ToProvider
                | ResponseFormat::FromProvider
                | ResponseFormat::DevicesJsonLines
        ) {
            continue;
        }
        bodies.add_response(route);
    }
    text + &bodies.text()
}

fn query(routes: &[Route]) -> String {
    let mut text = "| Name | Meaning |\n|---|---|\n".to_owned();
    let mut used: BTreeSet<_> = routes.iter().flat_map(|route| route.query).copied().collect();
    for (name, _, meaning) in QUERY {
        assert!(used.remove(name), "no route takes {name}");
        writeln!(text, "| `{name}` | {meaning} |").unwrap();
    }
    assert!(used.is_empty(), "say what these mean: {used:?}");
    text
}

#[test]
fn the_pages_of_the_api_are_what_the_routes_are() {
    let (routes, types) = (routes(), Types::read());
    let described = OpenApiDocument::new(&routes);
    let mut left: BTreeSet<_> = routes.iter().map(|route| tag(route.path)).collect();
    for page in ["api.md", "api-access.md", "api-devices.md", "api-multicast.md", "api-nodes.md"] {
        check_page(page, &format!("manual/{page}"), |name| match name.split_once(' ') {
            None if name == "query" => query(&routes),
            None if name == "errors" => tables::errors(),
            Some(("routes", tags)) => {
                let tags: Vec<_> = tags.split(' ').collect();
                assert!(tags.iter().all(|tag| left.remove(*tag)), "{tags:?}: none, or twice");
                let of_group = routes.iter().filter(|route| tags.contains(&tag(route.path)));
                group(&of_group.collect::<Vec<_>>(), &types, &described)
            }
            _ => panic!("no part is called {name}"),
        });
    }
    assert!(left.is_empty(), "no page has {left:?}");
}

/// The types of the web page are generated from this file, so they can be checked without a build.
#[test]
fn the_file_of_openapi_is_what_the_server_answers() {
    let document = super::openapi::document(&routes().iter().collect::<Vec<_>>());
    template::page::assert_current("openapi.json", &format!("{document:#}\n"));
}

#[test]
fn the_page_of_mqtt_is_what_the_node_says() {
    check_page("mqtt.md", "manual/mqtt.md", |name| match name.split_once(' ') {
        Some(("event", kind)) => events::example(kind),
        Some(("command", "down")) => events::command(),
        _ => panic!("no part is called {name}"),
    });
}

#[test]
fn the_page_of_the_metrics_is_what_the_node_exports() {
    check_page("metrics.md", "manual/metrics.md", |name| match name {
        "metrics" => tables::metrics(),
        _ => panic!("no part is called {name}"),
    });
}
