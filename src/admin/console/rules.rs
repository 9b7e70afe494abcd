//! The rules for topics.

use maud::html;
use tools::queries::{self, ListedRule};

use crate::failure::Failure;
use crate::layout::table::Table;
use crate::layout::{self, View};
use crate::visit::Visit;

pub async fn list(visit: &mut Visit<'_>) -> Result<View, Failure> {
    let rules = queries::rules(&mut visit.cluster).await?;
    let tags = |patterns: &[String]| html! { @for pattern in patterns { span.tag { (pattern) } " " } };
    let table = Table::<ListedRule>::new("There are no rules.")
        .text("Rule", |rule| html! { span.name { (rule.name) } })
        .text("Topics", |rule| tags(&rule.topics))
        .labelled()
        .text("Except", |rule| tags(&rule.except))
        .labelled()
        .text("Demands", |rule| html! { div { (rule.demands()) } })
        .stacked()
        .all(&rules);
    let how = html! { span.quiet { "Change them with " code { "ottla rule set" } } };
    Ok(View::new("Rules", "Rules", layout::card_with("What the cluster demands of topics", how, table)))
}
