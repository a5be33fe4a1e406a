//! Checks that the links of the manual lead to files and headings that exist.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use super::{check, root};

/// Removes code blocks and inline code from a Markdown text, and returns the remaining lines.
fn prose(text: &str) -> Vec<String> {
    let mut is_code = false;
    let outside = text.lines().filter(|line| {
        let is_fence = line.trim_start().starts_with("```");
        is_code ^= is_fence;
        !is_code && !is_fence
    });
    outside.map(|line| line.split('`').step_by(2).collect()).collect()
}

/// Returns the anchors that GitHub generates for the headings in a Markdown text.
fn anchors(text: &str) -> BTreeSet<String> {
    let mut anchors = BTreeSet::new();
    let mut is_code = false;
    for line in text.lines() {
        is_code ^= line.trim_start().starts_with("```");
        let title = line.trim_start_matches('#');
        if is_code || title.len() == line.len() || !title.starts_with(' ') {
            continue;
        }
        let kept = title.trim().chars().filter(|c| c.is_alphanumeric() || " -_".contains(*c));
        let name = kept.collect::<String>().to_lowercase().replace(' ', "-");
        let twins = (1..).map(|number| format!("{name}-{number}"));
        let free = std::iter::once(name.clone()).chain(twins).find(|one| !anchors.contains(one));
        anchors.extend(free);
    }
    anchors
}

/// Returns the reason why a relative link in `file` is broken; `None` if the link works.
fn why_broken(file: &str, target: &str) -> Option<String> {
    let (path, anchor) = target.split_once('#').unwrap_or((target, ""));
    let folder = Path::new(file).parent().expect("a file lies in a folder");
    let led_to = if path.is_empty() { root().join(file) } else { root().join(folder).join(path) };
    if !led_to.exists() {
        return Some(format!("{target}: there is no such file"));
    }
    let is_page = led_to.extension().is_some_and(|ending| ending == "md");
    if anchor.is_empty() || !is_page {
        return None;
    }
    let page = fs::read_to_string(&led_to).expect("a page is text");
    let is_there = anchors(&page).contains(anchor) || page.contains(&format!("id=\"{anchor}\""));
    (!is_there).then(|| format!("{target}: that page has no such heading"))
}

#[test]
fn every_link_of_the_manual_leads_somewhere() {
    check("*.md", |file, text| {
        if !["README.md", "CONTRIBUTING.md"].contains(&file) && !file.starts_with("docs/") {
            return Ok(());
        }
        let prose = prose(text).join("\n");
        let mut broken = Vec::new();
        for rest in prose.split("](").skip(1) {
            let target = rest.split(|c: char| c == ')' || c.is_whitespace()).next();
            let is_relative = |one: &&str| !one.contains("://") && !one.starts_with("mailto:");
            broken.extend(target.filter(is_relative).and_then(|target| why_broken(file, target)));
        }
        if broken.is_empty() { Ok(()) } else { Err(broken.join("; ")) }
    });
}
