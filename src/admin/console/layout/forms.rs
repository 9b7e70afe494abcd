//! The fields of forms. They keep what the user has entered, by reading it from the request.

use maud::{Html, html};
use web::Request;

/// Renders a labelled text input.
pub fn field(request: &Request, name: &str, title: &str, placeholder: &str) -> Html {
    html! {
        label {
            (title)
            input name=(name) value=[request.parameter(name)] placeholder=(placeholder) autocapitalize="none";
        }
    }
}

/// Renders a labelled input for several lines.
pub fn lines(request: &Request, name: &str, title: &str, placeholder: &str, rows: u8) -> Html {
    let text = request.parameter(name).unwrap_or_default();
    html! {
        // Browsers drop the first line break of a text area, which must not be the user's.
        label { (title) textarea name=(name) rows=(rows) placeholder=(placeholder) { "\n" (text) } }
    }
}

/// Renders a labelled choice among (value, title) pairs.
pub fn choice(request: &Request, name: &str, title: &str, options: &[(&str, &str)]) -> Html {
    html! {
        label {
            (title)
            select name=(name) {
                @for (value, title) in options {
                    option value=(value) selected[request.parameter(name) == Some(value)] { (title) }
                }
            }
        }
    }
}

/// Renders a labelled checkbox.
pub fn checkbox(request: &Request, name: &str, title: &str) -> Html {
    html! { label.check { input type="checkbox" name=(name) checked[request.parameter(name).is_some()]; (title) } }
}

/// Renders hidden fields.
pub fn hidden(parameters: &[(&str, &str)]) -> Html {
    html! { @for (name, value) in parameters { input type="hidden" name=(name) value=(value); } }
}
