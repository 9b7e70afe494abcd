//! The parts that pages are built from.

mod advice;
pub mod chart;
mod direction;
pub mod format;
pub mod forms;
pub mod frame;
pub mod table;

use maud::{Html, ToHtml, html};
use web::{Request, StatusCode};

pub use advice::advice;

/// A page without its frame.
pub struct View {
    pub status: StatusCode,
    pub title: String,
    /// The entry of the navigation that the page belongs to.
    pub section: &'static str,
    /// The title and address of the page above this one.
    pub parent: Option<(String, String)>,
    /// What stands beside the title, such as a state.
    pub badges: Html,
    /// The buttons opposite the title.
    pub actions: Html,
    /// The links to the other pages of the same resource.
    pub tabs: Html,
    pub content: Html,
    /// The seconds after which the script reloads the content.
    pub refresh: Option<u8>,
}

impl View {
    pub fn new(title: impl Into<String>, section: &'static str, content: Html) -> Self {
        let (badges, actions, tabs) = Default::default();
        let (status, title) = (StatusCode::OK, title.into());
        Self { status, title, section, parent: None, badges, actions, tabs, content, refresh: None }
    }

    /// Names the page above this one.
    pub fn under(self, title: &str, address: impl Into<String>) -> Self {
        Self { parent: Some((title.to_owned(), address.into())), ..self }
    }
}

/// How good a state is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tone {
    Good,
    Warn,
    Bad,
    Plain,
}

impl Tone {
    fn class(self) -> &'static str {
        match self {
            Self::Good => "good",
            Self::Warn => "warn",
            Self::Bad => "bad",
            Self::Plain => "plain",
        }
    }
}

/// Renders a state as a small label.
pub fn badge(tone: Tone, text: impl ToHtml) -> Html {
    html! { span class={ "badge " (tone.class()) } { (text) } }
}

/// Renders a message that must not be overlooked.
pub fn notice(tone: Tone, content: Html) -> Html {
    html! { div class={ "notice " (tone.class()) } role="status" { div { (content) } } }
}

/// Renders the placeholder of a section without content.
pub fn empty(text: impl ToHtml) -> Html {
    html! { p.empty { (text) } }
}

/// Renders a titled section.
pub fn card(title: &str, content: Html) -> Html {
    card_with(title, html! {}, content)
}

/// Renders a titled section, with controls or a remark opposite the title.
pub fn card_with(title: &str, aside: Html, content: Html) -> Html {
    html! { section.card { header { h2 { (title) } div.aside { (aside) } } (content) } }
}

/// Renders a row of key figures, each with its label.
pub fn figures(figures: &[(&str, String)]) -> Html {
    html! { dl.figures { @for (label, value) in figures { div { dt { (label) } dd { (value) } } } } }
}

/// Renders a link that looks like a button.
pub fn button(label: &str, address: &str) -> Html {
    html! { a.button href=(address) { (label) } }
}

/// Builds a URL from a path and query parameters.
pub fn link(path: &str, parameters: &[(&str, &str)]) -> String {
    if parameters.is_empty() { path.to_owned() } else { format!("{path}?{}", query(parameters)) }
}

/// Encodes the query of a URL.
pub fn query(parameters: &[(&str, &str)]) -> String {
    form_urlencoded::Serializer::new(String::new()).extend_pairs(parameters).finish()
}

/// Returns the parameters of a request, without those named in `except`.
pub fn parameters<'a>(request: &'a Request, except: &[&str]) -> Vec<(&'a str, &'a str)> {
    let all = request.parameters.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    all.filter(|(name, _)| !except.contains(name)).collect()
}

/// Renders a link to the page of a topic. A long name may wrap after its dots.
pub fn topic_link(name: &str) -> Html {
    html! {
        a.name href=(link("/topic", &[("name", name)])) {
            @for part in name.split_inclusive('.') { (part) @if part.ends_with('.') { wbr; } }
        }
    }
}
