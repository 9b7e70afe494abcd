//! The metadata quorum: the controllers, and the brokers that replicate the metadata log as observers.

use maud::{Markup, html};
use tools::queries::{self, Cluster, QuorumNode, Role};

use crate::Failure;
use crate::layout::{self, Column};

pub async fn page(mut cluster: Cluster) -> Result<Markup, Failure> {
    let quorum = queries::quorum(&mut cluster).await?;
    let (observers, voters): (Vec<_>, Vec<_>) = quorum.nodes.iter().partition(|node| node.role == Role::Observer);
    let content = html! {
        @if quorum.leader < 0 {
            p.bad { "No controller is active." }
        } @else {
            p {
                "Controller " (quorum.leader) " is active, in leader epoch " (quorum.leader_epoch) ". Metadata is committed up to offset "
                (layout::number(quorum.high_watermark)) "."
            }
        }
        h2 { "Voters" }
        (table(&voters))
        h2 { "Observers" }
        @if observers.is_empty() { p.quiet { "None." } } @else { (table(&observers)) }
    };
    Ok(layout::page("Controllers", "Controllers", &content))
}

fn table(nodes: &[&QuorumNode]) -> Markup {
    let columns = [
        Column::Text("Node"),
        Column::Text("Role"),
        Column::Number("End offset"),
        Column::Number("Lag"),
        Column::Text("Last caught up"),
    ];
    let row = |node: &&QuorumNode| {
        [
            html! { (node.id) },
            html! { (format!("{:?}", node.role).to_lowercase()) },
            html! { (layout::number_if_known(Some(node.log_end_offset).filter(|end| *end >= 0))) },
            html! { (layout::number(node.lag)) },
            html! {
                @match node.lag_ms {
                    Some(..1_000) => "now",
                    Some(lag) => { (layout::number(lag / 1_000)) " s ago" }
                    None => span.bad { "not since the controller started" }
                }
            },
        ]
    };
    layout::table(columns, nodes.iter().map(row))
}
