//! What surrounds every page: the navigation, the header and the title.

use maud::{DOCTYPE, Html, html};
use model::acl::AclOperation;
use tools::queries::Rights;
use web::{Page, StatusCode};

use super::direction::with_visible_controls;
use super::{Tone, View, notice};
use crate::Console;

/// An entry of the navigation: its name, its address, and its icon as an SVG path on a grid of 24 by 24.
type Section = (&'static str, &'static str, &'static str);

/// The sections for all users.
const DATA: [Section; 6] = [
    ("Overview", "/", "M3 12h4l3-7 4 14 3-7h4"),
    ("Topics", "/topics", "M4 5h16v5H4zM4 14h16v5H4zM9 5v5M14 5v5M9 14v5"),
    ("Schemas", "/schemas", "M9 4H7v6l-3 2 3 2v6h2M15 4h2v6l3 2-3 2v6h-2"),
    ("Groups", "/groups", "M9 4h6v5H9zM3 15h6v5H3zM15 15h6v5h-6zM12 9v3M6 15v-3h12v3"),
    ("Transactions", "/transactions", "M4 8h15l-4-4M20 16H5l4 4"),
    ("Replication", "/replication", "M9 9h11v11H9zM15 5V4H4v11h1"),
];
/// The sections that need a right on the cluster.
const CLUSTER: [Section; 8] = [
    ("Balance", "/balance", "M5 20V10M12 20V4M19 20v-7"),
    ("Controllers", "/controllers", "M7 7h10v10H7zM10 3v4M14 3v4M10 17v4M14 17v4M3 10h4M3 14h4M17 10h4M17 14h4"),
    ("Clients", "/clients", "M3 5h18v11H3zM8 20h8M12 16v4"),
    ("Access", "/access", "M12 3l8 3v6c0 4-3 7.5-8 9-5-1.5-8-5-8-9V6zM9 12l2 2 4-4"),
    ("Users", "/users", "M12 4a4 4 0 1 0 0 8 4 4 0 0 0 0-8M4 20c1-3 4-4.5 8-4.5s7 1.5 8 4.5"),
    ("Quotas", "/quotas", "M5 19a9 9 0 1 1 14 0M12 14l4-5"),
    ("Rules", "/rules", "M5 11h14v9H5zM8 11V8a4 4 0 0 1 8 0v3"),
    ("Audit", "/audit", "M6 3h12v18H6zM9 8h6M9 12h6M9 16h3"),
];
const MIRRORS: Section = ("Mirrors", "/mirrors", "M12 3v18M8 7l-5 5 5 5zM16 7l5 5-5 5z");

/// Returns the right on the cluster that the section at this address needs.
pub fn needed_right(address: &str) -> Option<AclOperation> {
    match address {
        "/audit" => Some(AclOperation::Alter),
        "/quotas" | "/rules" => Some(AclOperation::DescribeConfigs),
        "/mirrors" | "/mirror" | "/controllers" | "/clients" | "/access" | "/users" => Some(AclOperation::Describe),
        _ => None,
    }
}

/// What the frame says about the cluster and the user.
pub struct Header<'a> {
    pub cluster_id: &'a str,
    /// `ottla.console.cluster.name`.
    pub name: Option<&'a str>,
    pub node_id: i32,
    /// `None` if the console needs no login.
    pub user: Option<&'a str>,
    /// False for Basic authentication, which has no logout.
    pub has_session: bool,
    /// What the user may do with the cluster.
    pub rights: Rights,
    pub has_mirrors: bool,
    /// True if the node knows of no active controller. Its metadata may then be out of date.
    pub is_stale: bool,
    /// The parts of the page that are missing because a node did not respond.
    pub missing: Vec<String>,
}

impl<'a> Header<'a> {
    pub fn of_nobody(console: &'a Console) -> Self {
        let (cluster_id, node_id) = (console.cluster_id.as_str(), console.node_id);
        let (has_mirrors, missing) = ((console.has_mirrors)(), Vec::new());
        let is_stale = !(console.has_controller)();
        Self {
            cluster_id,
            name: console.name.as_deref(),
            node_id,
            user: None,
            has_session: false,
            rights: Rights::default(),
            has_mirrors,
            is_stale,
            missing,
        }
    }
}

/// Returns a page with its frame.
pub fn page(header: &Header<'_>, view: &View) -> Page {
    let may_open = |(_, address, _): &&Section| needed_right(address).is_none_or(|right| header.rights.allow(right));
    let entries = |sections: &[Section]| {
        html! {
            @for (name, address, icon) in sections.iter().filter(may_open) {
                a href=(address) aria-current=[(*name == view.section).then_some("page")] {
                    svg viewBox="0 0 24 24" aria-hidden="true" { path d=(icon) {} }
                    (name)
                }
            }
        }
    };
    let body = html! {
        a.skip.button href="#main" { "Skip to the content" }
        div.frame {
            (brand())
            (top(header))
            nav aria-label="Sections" {
                (entries(&DATA))
                @if header.rights.allow(AclOperation::Describe) {
                    hr; @if header.has_mirrors { (entries(&[MIRRORS])) } (entries(&CLUSTER))
                }
            }
            main #main tabindex="-1" data-refresh=[view.refresh] {
                div.title {
                    div {
                        @if let Some((title, address)) = &view.parent { a.parent href=(address) { (title) } }
                        div.heading { h1 { (view.title) } (view.badges) }
                    }
                    div.actions { (view.actions) }
                }
                (view.tabs)
                div #missing { @if header.is_stale { (stale()) } (missing(&header.missing)) }
                (view.content)
            }
        }
    };
    let title = header.name.map_or_else(|| view.title.clone(), |name| format!("{} · {name}", view.title));
    document(view.status, &title, &body)
}

fn top(header: &Header<'_>) -> Html {
    html! {
        header.top {
            dl {
                div { dt { "Cluster" } dd title=(header.cluster_id) { (header.name.unwrap_or(header.cluster_id)) } }
                div { dt { "Node" } dd { (header.node_id) } }
                div.wide { dt { "Version" } dd { (env!("CARGO_PKG_VERSION")) } }
                div { dt { "Times" } dd { "UTC" } }
            }
            div.user {
                span #stale .badge.bad role="status" hidden { "not updating" }
                @match header.user { Some(user) => strong { (user) }, None => span.quiet { "No login" } }
                @if header.has_session { form method="post" action="/logout" { button.small { "Log out" } } }
            }
        }
    }
}

fn stale() -> Html {
    let text = html! {
        strong { "This node knows of no active controller." }
        p { "Leaders, in-sync replicas and the states of brokers are the last that it heard of, and may be wrong." }
    };
    notice(Tone::Warn, text)
}

fn missing(missing: &[String]) -> Html {
    let list =
        html! { strong { "This page is incomplete. It lacks:" } ul { @for reason in missing { li { (reason) } } } };
    html! { @if !missing.is_empty() { (notice(Tone::Warn, list)) } }
}

/// Renders the product's name, as a link to the overview.
pub fn brand() -> Html {
    html! { a.brand href="/" { img src="/icon.svg" alt="" width="28" height="28"; "Ottla" } }
}

/// Returns an HTML document.
pub fn document(status: StatusCode, title: &str, body: &Html) -> Page {
    let document = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) " · Ottla" }
                link rel="stylesheet" href="/style.css";
                link rel="icon" href="/icon.svg";
                script src="/console.js" defer {}
            }
            body { (body) }
        }
    };
    Page::new(status, "text/html; charset=utf-8", with_visible_controls(document.into_string()))
}
