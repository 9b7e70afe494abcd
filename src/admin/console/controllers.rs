//! The metadata quorum: the controllers, and the brokers that replicate the metadata log as observers.

use maud::{Markup, html};
use tools::queries::{self, Quorum, QuorumNode, Role};

use crate::charts;
use crate::failure::{Failure, or_missing};
use crate::layout::table::Table;
use crate::layout::{self, Tone, View, format};
use crate::visit::Visit;

pub async fn page(visit: &mut Visit<'_>) -> Result<View, Failure> {
    visit.check_describe()?;
    let content = or_missing(queries::quorum(&mut visit.cluster).await, |quorum| content(&quorum));
    Ok(View { refresh: charts::REFRESH, ..View::new("Controllers", "Controllers", content) })
}

fn content(quorum: &Quorum) -> Markup {
    let (observers, voters): (Vec<_>, Vec<_>) = quorum.nodes.iter().partition(|node| node.role == Role::Observer);
    let problems = queries::quorum_problems(quorum, &str::to_owned);
    html! {
        @if quorum.leader < 0 {
            (layout::notice(Tone::Bad, html! { h2 { "No controller is active" } }))
        } @else {
            (layout::notice(if problems.is_empty() { Tone::Good } else { Tone::Warn }, html! {
                h2 { "Controller " (quorum.leader) " is active" }
                p {
                    "Leader epoch " (quorum.leader_epoch) ". Metadata is committed up to offset "
                    (format::number(quorum.high_watermark)) "."
                }
                @for problem in &problems { p { strong { (problem.subject) } " " (layout::advice(&problem.message)) } }
            }))
        }
        (layout::card("Voters", table(&voters)))
        (layout::card("Observers", table(&observers)))
    }
}

fn table(nodes: &[&QuorumNode]) -> Markup {
    let caught_up = |node: &&QuorumNode| match node.lag_ms {
        Some(..1_000) => html! { "now" },
        Some(lag) => html! { (format::duration(lag)) " ago" },
        None => layout::badge(Tone::Bad, "not in this epoch"),
    };
    Table::<&QuorumNode>::new("None.")
        .text("Node", |it| html! { span.name { "Node " (it.id) } })
        .text("Role", |it| html! { span.tag { (format!("{:?}", it.role).to_lowercase()) } })
        .text("Caught up", caught_up)
        .number("End offset", |it| Some(it.log_end_offset).filter(|end| *end >= 0), format::number)
        .wide()
        .number("Lag", |it| Some(it.lag), format::number)
        .all(nodes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_voter_that_is_down_is_a_warning() {
        for (lag_ms, tone) in [(Some(0), "notice good"), (Some(60_000), "notice warn")] {
            let nodes =
                vec![QuorumNode { id: 2, role: Role::Follower, log_end_offset: 9, lag: 0, lag_ms, directory_id: None }];
            let quorum = Quorum {
                leader: 1,
                leader_epoch: 1,
                high_watermark: 9,
                nodes,
                controllers: Default::default(),
                troubles: None,
            };
            assert!(content(&quorum).0.contains(tone));
        }
    }
}
