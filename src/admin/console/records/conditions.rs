//! The conditions of a search: the form in which they are entered, and the meaning of its parameters. Each parameter is
//! named like an option of `ottla consume`.

use std::fmt::Display;
use std::str::FromStr;

use decoding::Decoder;
use maud::{Html, html};
use tools::queries::{Decoders, Filter, Position, ToolError, is_internal, parse_position};
use web::Request;

use crate::layout::forms;

/// The parameters that select records.
pub const FILTERS: [&str; 4] = ["key", "text", "header", "field"];
/// The parameters that choose decoders.
pub const DECODERS: [&str; 2] = ["key-as", "value-as"];

pub fn fields(request: &Request, topic: &str) -> Html {
    html! {
        (forms::hidden(&[("topic", topic)]))
        div.conditions {
            (forms::field(request, "text", "Text", "anywhere"))
            (forms::field(request, "key", "Key", "exact match"))
            (forms::field(request, "header", "Header", "name=value"))
            (forms::field(request, "field", "Field", "customer.id=7"))
        }
        (decoder_fields(request))
        div.short { (forms::field(request, "partition", "Partition", "all")) }
    }
}

pub fn decoder_fields(request: &Request) -> Html {
    let options = Decoder::ALL.map(|decoder| (decoder.name(), decoder.name()));
    html! {
        div.short { (forms::choice(request, "key-as", "Key as", &options)) }
        div.short { (forms::choice(request, "value-as", "Value as", &options)) }
    }
}

pub fn filter(request: &Request) -> Result<Filter, ToolError> {
    Ok(Filter {
        key: parsed(request, "key")?,
        text: parsed(request, "text")?,
        headers: Vec::from_iter(parsed(request, "header")?),
        fields: Vec::from_iter(parsed(request, "field")?),
    })
}

pub fn decoders(request: &Request) -> Result<Decoders, ToolError> {
    Ok(Decoders { key: decoder(request, "key-as")?, value: decoder(request, "value-as")? })
}

fn decoder(request: &Request, name: &str) -> Result<Decoder, ToolError> {
    let is_internal = request.parameter("topic").is_some_and(is_internal);
    match parsed(request, name)?.unwrap_or_default() {
        // The records of internal topics begin with a version number, which would be mistaken for the start of a schema
        // id.
        Decoder::Auto | Decoder::Raw if is_internal => Ok(Decoder::Text),
        decoder => Ok(decoder),
    }
}

/// Returns the parameters for the decoders that are not the default.
pub fn chosen(decoders: Decoders) -> Vec<(&'static str, &'static str)> {
    let all = DECODERS.into_iter().zip([decoders.key, decoders.value]);
    all.filter(|(_, decoder)| *decoder != Decoder::Auto).map(|(name, decoder)| (name, decoder.name())).collect()
}

/// Returns the topic with the chosen partitions, as commands take them.
pub fn partitions(request: &Request, topic: &str) -> String {
    match request.parameter("partition") {
        Some(partition) => format!("{topic}:{}", partition.replace(' ', "")),
        None => topic.to_owned(),
    }
}

/// Returns the limit in the field `name`, whose label is `label`. It takes the positions of `ottla consume`, and also
/// offsets, ages and times as the pages print them.
pub fn limit(request: &Request, name: &str, label: &str) -> Result<Option<Position>, ToolError> {
    let text = request.parameter(name).unwrap_or_default().trim();
    if text.is_empty() {
        return Ok(None);
    }
    let time = text.trim_start_matches('@').trim_end_matches(" ago");
    let position = parse_position(&text.replace(',', "")).or_else(|_| parse_position(&format!("@{time}")));
    let advice = "it must be an age such as 2h, a time such as 2026-01-31 12:00, or an offset";
    position.map(Some).map_err(|_| ToolError::Usage(format!("{label} {text}: {advice}")))
}

pub fn parsed<T: FromStr<Err: Display>>(request: &Request, name: &str) -> Result<Option<T>, ToolError> {
    let Some(text) = request.parameter(name) else { return Ok(None) };
    text.parse().map(Some).map_err(|error| ToolError::Usage(format!("{name} {text}: {error}")))
}
