//! Encodes the key and the value of a new record. The fields are named like the options of `ottla produce`.

use maud::{Html, html};
use model::ErrorCode;
use tools::queries::{Side, ToolError};

use crate::layout::{self, Tone, forms};
use crate::records::conditions::parsed;
use crate::visit::Visit;

/// Renders the form fields in which the user chooses schemas, if there is a registry. In a new form, they are filled in
/// with the subjects `TOPIC-key` and `TOPIC-value`, if those exist.
pub async fn fields(visit: &mut Visit<'_>, topic: &str) -> Html {
    let (request, registry, mut rows) = (visit.request, visit.registry(), Vec::new());
    let deadline = host::clock::monotonic().plus(visit.console.timeout / 3);
    let mut failure = None;
    for side in Side::BOTH.map(Side::name) {
        let (own, name) = (format!("{topic}-{side}"), format!("{side}-subject"));
        let proposed = match host::task::timeout_at(deadline, super::version(visit, &registry, &own, None)).await {
            Ok(Err(error)) if error.is(ErrorCode::UnsupportedVersion) => return html! {},
            Ok(Ok(version)) if !request.is_form => Some(version.subject),
            Ok(Ok(_)) => None,
            Ok(Err(error)) if error.is(ErrorCode::ResourceNotFound) => None,
            Ok(Err(error)) => {
                failure = Some(error.to_string());
                None
            }
            Err(_) => {
                failure = Some("it does not respond".to_owned());
                None
            }
        };
        let subject = request.parameter(&name).or(proposed.as_deref());
        rows.push(html! {
            div.pair {
                label {
                    "Subject that encodes the " (side) "'s JSON"
                    input name=(name) value=[subject] placeholder="none: send the text" autocapitalize="none";
                }
                div.pair {
                    (forms::field(request, &format!("{side}-version"), "Version", "latest"))
                    (forms::field(request, &format!("{side}-message"), "Protobuf message", "first"))
                }
            }
        });
    }
    html! {
        @if let Some(reason) = failure {
            (layout::notice(Tone::Warn, html! {
                strong { "The schema registry cannot say whether this topic has a schema: " } (reason) ". "
                "Without a subject, the text is sent as it is, and consumers that expect a schema fail on it."
            }))
        }
        @for row in rows { (row) }
    }
}

/// Returns the bytes for the text of a key or value.
pub async fn bytes(
    visit: &mut Visit<'_>,
    topic: &str,
    side: Side,
    text: Option<&str>,
) -> Result<Option<Vec<u8>>, ToolError> {
    let (request, side, registry) = (visit.request, side.name(), visit.registry());
    let Some(text) = text.map(Vec::from) else { return Ok(None) };
    let Some(subject) = request.parameter(&format!("{side}-subject")) else { return Ok(Some(text)) };
    let field = format!("{side}-version");
    let number = if request.parameter(&field) == Some("latest") { None } else { parsed(request, &field)? };
    let version = super::version(visit, &registry, subject, number).await?;
    let message = request.parameter(&format!("{side}-message"));
    let encoder = registry.encoder(topic, &version.subject, Some(version.version), message).await?;
    match host::task::blocking(move || encoder.encode(&text)).await {
        Ok(Ok(bytes)) => Ok(Some(bytes)),
        Ok(Err(error)) => Err(ToolError::Usage(format!("the {side} cannot be encoded: {error}"))),
        Err(error) => Err(ToolError::Connection(error.to_string())),
    }
}
