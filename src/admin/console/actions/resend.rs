//! Sends a stored record again, byte for byte. A dead letter (a record in a dead letter queue) is sent back to the
//! topic from which it could not be processed.

use decoding::Schemas;
use maud::{Html, html};
use model::ErrorCode;
use model::acl::AclOperation;
use tools::queries::{self, FoundHeader, FoundRecord, NewRecord, Outcome, Previewed, ToolError};
use web::StatusCode;

use super::confirmation::{self, Decision, Identity, Permit, Receipt, Submission};
use super::{outcome, produce};
use crate::failure::{self, Failure};
use crate::layout::{self, Tone, View, forms};
use crate::records::one::{self, Place};
use crate::records::{conditions, dead_letter};
use crate::visit::Visit;

const TITLE: &str = "Send a record again";

/// The record to send.
struct Source {
    /// The topic that it is read from.
    topic: String,
    record: FoundRecord,
    schemas: Schemas,
    /// The topic that it was first written to.
    home: String,
    /// The record's partition in that topic, if known.
    home_partition: Option<i32>,
    explanation: Html,
}

pub async fn page(visit: &mut Visit<'_>, submission: Submission) -> Result<View, Failure> {
    if let Some(receipt) = submission.earlier_receipt() {
        return Ok(receipt.repeated());
    }
    let (request, place) = (visit.request, Place::of(visit)?);
    let decoders = conditions::decoders(request)?;
    let source = source(visit, place).await?;
    let (record, to) = (&source.record, request.parameter("to").map_or(source.home.as_str(), str::trim));
    let content = (&record.key, &record.value, record.timestamp_ms);
    let identity = Identity::new(content, "there is now another record at this offset");
    let (status, result, is_written) = match check(visit, record, to).await {
        Ok(partitions) => match submission.decide(visit, (), &identity).await? {
            Decision::Show => (StatusCode::OK, html! {}, false),
            Decision::Refuse(reason) => (StatusCode::CONFLICT, confirmation::refusal(&reason), false),
            Decision::Repeat(receipt) => return Ok(receipt.repeated()),
            Decision::Act(permit) => {
                let (status, result) = produce::shown(write(visit, &source, to, partitions, permit).await);
                (status, result, status == StatusCode::OK)
            }
        },
        Err(error) => (failure::status(&error), outcome::error(&error), false),
    };
    let token = confirmation::issue(visit, (), &identity, Previewed::default()).await?;
    let back = place.link("/record", decoders);
    let form = html! {
        form.card.fields method="post" action="/resend" {
            (forms::hidden(&layout::parameters(request, &["to", "preview", confirmation::FIELD])))
            (forms::hidden(&[(confirmation::FIELD, &token)]))
            p { (source.explanation) " It gets a new timestamp, and every group that reads the topic receives it." }
            @if record.value.is_none() {
                (layout::notice(Tone::Warn, html! { "This tombstone deletes its key from a compacted topic." }))
            }
            @if matches!(record.outcome, Outcome::Aborted | Outcome::Pending) {
                (layout::notice(Tone::Warn, html! { "The record is not committed, but its copy will be." }))
            }
            label { "To the topic" input name="to" value=(to) autocapitalize="none" required; }
            div.actions { button.primary { "Send" } (layout::button("Cancel", &back)) }
        }
    };
    let content = html! {
        div.narrow {
            (result)
            @if !is_written { (form) }
            (one::cards(&source.topic, record, decoders, &source.schemas))
        }
    };
    let parent = format!("{}, partition {}, offset {}", place.topic, place.partition, place.offset);
    Ok(View { status, ..View::new(TITLE, "Topics", content).under(&parent, back) })
}

async fn source(visit: &mut Visit<'_>, place: Place<'_>) -> Result<Source, Failure> {
    let (record, schemas) = one::find(visit, place, usize::MAX).await?;
    let Some(home) = dead_letter::topic(&record).map(str::to_owned) else {
        return Ok(Source::at_home(place, record, schemas, html! { "A copy of the record below is written." }));
    };
    let mut explanation = html! { "The dead letter is written without the headers that describe its failure." };
    // Prefer to read the record from its original topic. By default, a share group's dead letter only says where the
    // failed record is. Even if the dead letter includes the record's key and value, it may lack the headers.
    if let Some(first) = dead_letter::original(&record) {
        let lacks_copy = dead_letter::lacks_copy(&record);
        match original(visit, first).await? {
            Some((found, schemas)) if lacks_copy || (found.key == record.key && found.value == record.value) => {
                let explanation = html! { "The record that failed is read from " (first) ", and written again." };
                return Ok(Source::at_home(first, found, schemas, explanation));
            }
            _ if lacks_copy => {
                return Err(Failure::invalid(format!(
                    "the dead letter has no copy of its record, and the original in {home} is gone or closed to you"
                )));
            }
            _ => explanation = html! { "The original cannot be read, so the letter's copy is written." },
        }
    }
    let home_partition = dead_letter::partition(&record);
    let record = dead_letter::unwrapped(record);
    Ok(Source { topic: place.topic.to_owned(), record, schemas, home, home_partition, explanation })
}

impl Source {
    fn at_home(place: Place<'_>, record: FoundRecord, schemas: Schemas, explanation: Html) -> Self {
        let topic = place.topic.to_owned();
        Self { home: topic.clone(), home_partition: Some(place.partition), topic, record, schemas, explanation }
    }
}

/// Reads the original record of a dead letter. Returns `None` if the record is gone, or if the user may not read it.
/// Fails if the partition's leader is down.
async fn original(visit: &mut Visit<'_>, place: Place<'_>) -> Result<Option<(FoundRecord, Schemas)>, Failure> {
    match one::find(visit, place, usize::MAX).await {
        Ok(found) => Ok(Some(found)),
        Err(Failure::NotFound(_)) => Ok(None),
        Err(Failure::Tool(error)) => match failure::status(&error) {
            StatusCode::NOT_FOUND | StatusCode::FORBIDDEN => Ok(None),
            _ => Err(error.into()),
        },
    }
}

/// Checks that the record can be written to the topic unchanged. Returns the topic's number of partitions.
async fn check(visit: &mut Visit<'_>, record: &FoundRecord, topic: &str) -> Result<i32, ToolError> {
    if record.headers.len() < record.header_count {
        return Err(ToolError::Usage("the record has too many headers for the console".to_owned()));
    }
    let outline = queries::topic_outline(&mut visit.cluster, topic).await?;
    if outline.is_internal {
        return Err(ToolError::Usage(format!("only brokers write to {topic}")));
    }
    if !outline.rights.allow(AclOperation::Write) {
        return Err(ToolError::kafka(
            ErrorCode::TopicAuthorizationFailed,
            format!("you need Write on the topic {topic}"),
        ));
    }
    Ok(outline.topic.partitions.len() as i32)
}

async fn write(
    visit: &Visit<'_>,
    source: &Source,
    topic: &str,
    partitions: i32,
    permit: Permit,
) -> Result<Receipt, ToolError> {
    // Use the original partition, because clients differ in how they map keys to partitions.
    let partition = source.home_partition.filter(|index| topic == source.home && (0..partitions).contains(index));
    let found = source.record.clone();
    let topic = topic.to_owned();
    let change = move |mut cluster, _| async move {
        let record = NewRecord {
            partition,
            key: found.key.as_deref(),
            value: found.value.as_deref(),
            headers: found.headers.iter().map(FoundHeader::borrowed).collect(),
            timestamp: None,
        };
        let written = queries::produce(&mut cluster, &topic, record, None).await;
        produce::receipt(TITLE, &topic, written)
    };
    permit.carry_out(visit, change).await
}
