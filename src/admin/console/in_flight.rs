//! The records that a share group has in flight, and their redeliveries.

use maud::{Html, html};
use tools::queries::{Decoders, DeliveryState, DescribedGroup, InFlight, RecordsInFlight};

use crate::layout::table::Table;
use crate::layout::{self, Tone, format};
use crate::records::one::Place;

/// Returns the key figures.
pub fn figures(in_flight: &InFlight) -> [(&'static str, String); 2] {
    let figure = |number| match (in_flight.is_complete, number) {
        (true, _) => format::number(number),
        (false, 0) => format::UNKNOWN.to_owned(),
        (false, _) => format!("≥ {}", format::number(number)),
    };
    [("In flight", figure(in_flight.records)), ("Redeliveries", figure(in_flight.redeliveries))]
}

/// Renders the section of a share group's page.
pub fn card(group: &DescribedGroup, in_flight: &InFlight) -> Html {
    let client = |range: &RecordsInFlight| {
        let member = group.members.iter().find(|member| range.member.as_ref() == Some(&member.id));
        let name = member.map(|member| &member.client_id).or(range.member.as_ref());
        html! { span title=[&range.member] { (name.map_or(format::UNKNOWN, String::as_str)) } }
    };
    let if_empty = match in_flight.is_complete {
        true => "All delivered records are finished.",
        false => "None are known. A leader lists those that came back only while a worker fetches from it.",
    };
    let table = Table::<RecordsInFlight>::new(if_empty)
        .text("Partition", |it| html! { (layout::topic_link(&it.topic)) " " span.tag { (it.partition) } })
        .text("Offsets", offsets)
        .text("State", state)
        .text("Client", client)
        .wide()
        .right("Deliveries", |it| html! { span.alarm[it.deliveries > 1] { (it.deliveries) } });
    let order = html! { span.quiet { "Up to 100 ranges, the most deliveries first" } };
    layout::card_with("Records in flight", order, html! { div.tall { (table.all(&in_flight.ranges)) } })
}

fn offsets(range: &RecordsInFlight) -> Html {
    let first = Place { topic: &range.topic, partition: range.partition, offset: range.first_offset };
    html! {
        a.name href=(first.link("/record", Decoders::default())) { (format::number(range.first_offset)) }
        @if range.last_offset > range.first_offset { " – " (format::number(range.last_offset)) }
    }
}

fn state(range: &RecordsInFlight) -> Html {
    match range.state {
        DeliveryState::Acquired => layout::badge(Tone::Good, "with a worker"),
        DeliveryState::Available => layout::badge(Tone::Warn, "came back"),
        DeliveryState::Archiving => layout::badge(Tone::Bad, "dead letter due"),
    }
}
