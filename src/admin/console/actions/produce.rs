//! The page that writes one record. It has no preview, because the form already shows everything that will be written.

use maud::html;
use model::batch::Header;
use tools::queries::{self, NewRecord, Side, ToolError};
use web::StatusCode;

use crate::failure::{self, Failure};
use crate::layout::{self, Tone, View, forms, link};
use crate::records::one::Place;
use crate::schemas::encoding;
use crate::visit::Visit;

pub async fn page(visit: &mut Visit<'_>) -> Result<View, Failure> {
    let (request, topic) = (visit.request, visit.required("topic")?);
    let written = if super::is_confirmed(request) { Some(write(visit, topic).await) } else { None };
    let status = written.as_ref().and_then(|it| it.as_ref().err()).map_or(StatusCode::OK, failure::status);
    let schema_fields = encoding::fields(visit, topic).await;
    let content = html! {
        div.narrow {
            @match written {
                None => {}
                Some(Err(error)) => (layout::notice(Tone::Bad, layout::advice(error))),
                Some(Ok((partition, offset))) => {
                    @let place = Place { topic, partition, offset };
                    (layout::notice(Tone::Good, html! { "Written to " (place) "." }))
                }
            }
            form.card.fields method="post" action="/produce" {
                (forms::hidden(&[("topic", topic)]))
                div.pair {
                    (forms::field(request, "key", "Key", "none"))
                    (forms::field(request, "partition", "Partition", "by key"))
                }
                (forms::lines(request, "value", "Value", "", 8))
                (schema_fields)
                (forms::checkbox(request, "tombstone", "Send a tombstone instead"))
                (forms::lines(request, "headers", "Headers, one per line", "name=value", 2))
                div { button.primary { "Produce" } }
            }
        }
    };
    let view = View::new("Produce a record", "Topics", content).under(topic, link("/records", &[("topic", topic)]));
    Ok(View { status, ..view })
}

async fn write(visit: &mut Visit<'_>, topic: &str) -> Result<(i32, i64), ToolError> {
    let request = visit.request;
    let invalid = |text: &str, what: &str| ToolError::Usage(format!("{text:?} is not {what}"));
    let partition =
        request.parameter("partition").map(|text| text.trim().parse().map_err(|_| invalid(text, "a partition number")));
    let lines = request.parameter("headers").unwrap_or_default().lines().filter(|line| !line.is_empty());
    let headers = lines.map(|line| {
        let (name, value) = line.split_once('=').ok_or_else(|| invalid(line, "a header such as name=value"))?;
        Ok(Header { key: name.as_bytes(), value: Some(value.as_bytes()) })
    });
    // Browsers send each line break of a text area as CR LF.
    let value = request.parameter("value").unwrap_or_default().replace("\r\n", "\n");
    let value = request.parameter("tombstone").is_none().then_some(value.as_str());
    let key = encoding::bytes(visit, topic, Side::Key, request.parameter("key")).await?;
    let value = encoding::bytes(visit, topic, Side::Value, value).await?;
    let record = NewRecord {
        partition: partition.transpose()?,
        key: key.as_deref(),
        value: value.as_deref(),
        headers: headers.collect::<Result<_, ToolError>>()?,
        timestamp: None,
    };
    Ok(queries::produce(&mut visit.connect_patiently().await?, topic, &record).await?)
}
