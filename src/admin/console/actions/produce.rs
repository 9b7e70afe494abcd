//! The page that writes one record. It has no preview, because the form already shows everything that will be written.

use maud::{Html, html};
use model::batch::Header;
use tools::queries::{self, Cluster, NewRecord, Partitioner, Previewed, Side, ToolError, WrittenRecord};
use web::{Request, StatusCode};

use super::confirmation::{self, Decision, Identity, Permit, Receipt, Submission};
use super::input::Field;
use super::outcome;
use crate::failure::{self, Failure};
use crate::layout::{self, Tone, View, forms, link};
use crate::records::one::Place;
use crate::schemas::encoding;
use crate::visit::Visit;

const TITLE: &str = "Produce a record";
const PARTITION: Field = Field::new("partition", "Partition", "by key");
/// The values and titles of the field `partitioner`. Without a value, a tombstone that may miss its key is refused.
const PARTITIONERS: [(&str, &str); 4] = [
    ("", "default (murmur2)"),
    ("murmur2", "murmur2 (Java)"),
    ("crc32", "crc32 (librdkafka)"),
    ("fnv1a", "fnv1a (Sarama)"),
];

pub async fn page(visit: &mut Visit<'_>, submission: Submission) -> Result<View, Failure> {
    let (request, topic) = (visit.request, visit.required("topic")?);
    let identity = Identity::of_topic(&queries::topic_outline(&mut visit.cluster, topic).await?);
    let (status, result) = match submission.decide(visit, topic, &identity).await? {
        Decision::Show => (StatusCode::OK, html! {}),
        Decision::Refuse(reason) => (StatusCode::CONFLICT, confirmation::refusal(&reason)),
        Decision::Repeat(receipt) => (receipt.status, receipt.again()),
        Decision::Act(permit) => shown(encode_and_write(visit, topic, permit).await),
    };
    let token = confirmation::issue(visit, topic, &identity, Previewed::default()).await?;
    let schema_fields = encoding::fields(visit, topic).await;
    let content = html! {
        div.narrow {
            (result)
            form.card.fields method="post" action="/produce" {
                (forms::hidden(&[("topic", topic), (confirmation::FIELD, &token)]))
                div.pair {
                    (forms::field(request, "key", "Key", "none"))
                    (PARTITION.render(request))
                }
                (forms::choice(request, "partitioner", "Partitioner", &PARTITIONERS))
                (forms::lines(request, "value", "Value", "", 8))
                (schema_fields)
                (forms::checkbox(request, "tombstone", "Send a tombstone instead"))
                (forms::lines(request, "headers", "Headers, one per line", "name=value", 2))
                div { button.primary { "Produce" } }
            }
        }
    };
    let view = View::new(TITLE, "Topics", content).under(topic, link("/records", &[("topic", topic)]));
    Ok(View { status, ..view })
}

/// Returns the receipt for a record that was written to `topic` at a partition and offset, or could not be written.
pub fn receipt(title: &str, topic: &str, written: Result<WrittenRecord, ToolError>) -> Receipt {
    let (status, content) = match written {
        Ok(WrittenRecord { partition, offset, warning }) => {
            let place = Place { topic, partition, offset };
            let notices = html! {
                (layout::notice(Tone::Good, html! { "Written to " (place) "." }))
                @if let Some(warning) = warning { (layout::notice(Tone::Warn, html! { (warning) })) }
            };
            (StatusCode::OK, notices)
        }
        Err(error) => (failure::status(&error), outcome::error(&error)),
    };
    Receipt { status, title: title.to_owned(), section: "Topics", content }
}

/// Returns the status and the notice for an attempt to write a record.
pub fn shown(result: Result<Receipt, ToolError>) -> (StatusCode, Html) {
    match result {
        Ok(receipt) => (receipt.status, receipt.content),
        Err(error) => (failure::status(&error), outcome::error(&error)),
    }
}

async fn encode_and_write(visit: &mut Visit<'_>, topic: &str, permit: Permit) -> Result<Receipt, ToolError> {
    let request = visit.request;
    // Browsers send each line break of a text area as CR LF.
    let value = request.parameter("value").unwrap_or_default().replace("\r\n", "\n");
    let value = request.parameter("tombstone").is_none().then_some(value.as_str());
    let key = encoding::bytes(visit, topic, Side::Key, request.parameter("key")).await?;
    let value = encoding::bytes(visit, topic, Side::Value, value).await?;
    let request = request.clone();
    let topic = topic.to_owned();
    let change =
        move |cluster, _| async move { receipt(TITLE, &topic, write(cluster, &request, &topic, key, value).await) };
    permit.carry_out(visit, change).await
}

async fn write(
    mut cluster: Cluster,
    request: &Request,
    topic: &str,
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
) -> Result<WrittenRecord, ToolError> {
    let invalid = |text: &str, what: &str| ToolError::Usage(format!("{text:?} is not {what}"));
    let partition = PARTITION.number(request).map_err(ToolError::Usage)?;
    let partitioner = match request.parameter("partitioner") {
        Some(name) => Some(Partitioner::named(name).ok_or_else(|| invalid(name, "a partitioner"))?),
        None => None,
    };
    let lines = request.parameter("headers").unwrap_or_default().lines().filter(|line| !line.is_empty());
    let headers = lines.map(|line| {
        let (name, value) = line.split_once('=').ok_or_else(|| invalid(line, "a header such as name=value"))?;
        Ok(Header { key: name.as_bytes(), value: Some(value.as_bytes()) })
    });
    let record = NewRecord {
        partition,
        key: key.as_deref(),
        value: value.as_deref(),
        headers: headers.collect::<Result<_, ToolError>>()?,
        timestamp: None,
    };
    queries::produce(&mut cluster, topic, record, partitioner).await
}
