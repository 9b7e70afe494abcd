//! The metadata quorum: the controllers, and the brokers that replicate the metadata log as observers.

use maud::{Html, html};
use tools::queries::{self, Quorum, QuorumNode, Role};

use crate::charts;
use crate::failure::{Failure, or_missing};
use crate::layout::table::Table;
use crate::layout::{self, Tone, View, format};
use crate::visit::Visit;

pub async fn page(visit: &mut Visit<'_>) -> Result<View, Failure> {
    visit.check_describe()?;
    // The page must also work while the brokers are unknown. It then lacks only the warning that depends on them.
    let brokers = visit.cluster.broker_ids().await.map_or(0, |ids| ids.len());
    let content = match queries::quorum(&mut visit.cluster).await {
        Err(error) if error.is_transient() => without_controller(&visit.console.controllers),
        quorum => or_missing(quorum, |quorum| content(&quorum, brokers)),
    };
    Ok(View { refresh: charts::REFRESH, ..View::new("Controllers", "Controllers", content) })
}

/// Renders what is known while no controller describes the quorum. The request's own error is left out, because it
/// names the healthy broker that has waited for a controller.
fn without_controller(configured: &[String]) -> Html {
    let text = html! {
        h2 { "No active controller responds" }
        p { "A majority of the voters must run and reach each other. Start the controllers that are down." }
    };
    let table = Table::<String>::new("This node's configuration names no other controller.")
        .text("Address", |address| html! { span.name { (address) } })
        .text("State", |_| layout::badge(Tone::Plain, "unknown"));
    html! {
        (layout::notice(Tone::Bad, text))
        (layout::card("Voters in this node's configuration", table.all(configured)))
    }
}

fn content(quorum: &Quorum, brokers: usize) -> Html {
    let (observers, voters): (Vec<_>, Vec<_>) = quorum.nodes.iter().partition(|node| node.role == Role::Observer);
    let mut problems = queries::quorum_problems(quorum);
    problems.extend(queries::too_few_voters(quorum, brokers, &str::to_owned));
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
                @for problem in &problems {
                    p {
                        strong { (problem.subject) } " " (layout::advice(&problem.message))
                        ": " (layout::advice(&problem.advice))
                    }
                }
            }))
        }
        (layout::card("Voters", table(&voters)))
        (layout::card("Observers", table(&observers)))
    }
}

fn table(nodes: &[&QuorumNode]) -> Html {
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
        .number("Lag", |it| it.lag, format::number)
        .all(nodes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_voter_that_is_down_is_a_warning() {
        for (lag_ms, tone) in [(Some(0), "notice good"), (Some(60_000), "notice warn")] {
            let nodes = vec![QuorumNode {
                id: 2,
                role: Role::Follower,
                log_end_offset: 9,
                lag: Some(0),
                lag_ms,
                directory_id: None,
            }];
            let quorum = Quorum {
                leader: 1,
                leader_epoch: 1,
                high_watermark: 9,
                nodes,
                controllers: Default::default(),
                troubles: None,
            };
            assert!(content(&quorum, 1).into_string().contains(tone));
        }
    }
}
