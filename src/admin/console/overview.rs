//! The home page: whether all is well, the last hour's charts, and the brokers.

use maud::{Html, html};
use model::acl::AclOperation;
use telemetry::activity::Activity;
use tools::queries::{self, ListedBroker, PartitionState, Problem, Severity, Traffic, TrafficScope};

use crate::failure::{Failure, or_missing};
use crate::hot_brokers::HotBrokers;
use crate::layout::table::Table;
use crate::layout::{self, Tone, View, format, link};
use crate::visit::Visit;
use crate::{charts, client_properties, groups, mirrors, topics};

/// Disks whose usage exceeds this percentage are reported.
const MAX_DISK_USAGE: u8 = 90;
/// The number of problems shown before the rest are collapsed.
const PROBLEMS: usize = 4;
/// The number of topics in the list of the busiest.
const BUSIEST: usize = 5;
/// The number of topics and of groups on the page of a user who may not describe the cluster.
const OWN: usize = 20;

pub async fn page(visit: &mut Visit<'_>) -> Result<View, Failure> {
    let content = if visit.may(AclOperation::Describe) { of_cluster(visit).await? } else { of_user(visit).await? };
    Ok(View { refresh: charts::REFRESH, ..View::new("Overview", "Overview", content) })
}

async fn of_cluster(visit: &mut Visit<'_>) -> Result<Html, Failure> {
    let gaps = visit.cluster.missing().gaps();
    let mirrors = mirrors::notice(visit).await;
    let health = queries::health(&mut visit.cluster, MAX_DISK_USAGE).await;
    let is_complete = visit.cluster.missing().gaps() == gaps;
    let (topics, partitions) = match &health {
        Ok(health) => (health.topics.clone(), health.partitions),
        Err(_) => {
            let topics = queries::topics(&mut visit.cluster).await?;
            let partitions = topics.iter().map(|topic| topic.partitions).sum();
            (topics.into_iter().map(|topic| topic.name).collect(), partitions)
        }
    };
    let brokers = health.as_ref().map(|health| health.listed_brokers.as_slice()).unwrap_or_default();
    let running = brokers.iter().filter(|broker| !broker.is_fenced && !broker.is_unreachable).count();
    let size: Option<i64> = brokers.iter().filter(|broker| !broker.is_fenced).map(|broker| broker.log_bytes).sum();
    let is_known = !brokers.is_empty();
    let figures = layout::figures(&[
        ("Brokers running", format::known(is_known.then_some(brokers.len()), |all| format!("{running} of {all}"))),
        ("Topics", format::count(topics.len())),
        ("Partitions", format::count(partitions)),
        ("On disk", format::known(size.filter(|_| is_known), format::bytes)),
    ]);
    let traffic = visit.traffic(TrafficScope::Totals).await;
    let hot = HotBrokers::of(&traffic);
    let defaults = html! { a href=(link("/configs", &[("type", "broker")])) { "Defaults of all brokers" } };
    let brokers =
        layout::card_with("Brokers", defaults, table(brokers, &traffic, &hot, visit.may(AclOperation::Alter)));
    let activity = visit.console.activity.lock();
    let busiest = busiest(&activity, topics.iter().map(String::as_str));
    Ok(html! {
        (or_missing(health, |health| html! {
            @if !health.problems.is_empty() { div #verdict { (verdict(visit, &health.problems)) } }
            @else if health.warnings.is_empty() && mirrors.is_none() {
                div #verdict { (without_problems(health.reassigning, is_complete)) }
            }
            @if !health.warnings.is_empty() { div #warnings { (warnings(visit, &health.warnings)) } }
            @for repairs in &health.repairs { p.quiet { (layout::advice(repairs)) } }
        }))
        @if let Some(mirrors) = &mirrors { div #mirrors { (mirrors) } }
        (hot.notice())
        (figures)
        (charts::of_cluster(&activity, busiest))
        (brokers)
        p.caption.wide { "A broker's In and Out are means of the last three minutes, so they trail the Throughput chart." }
    })
}

/// Shows what a user who may not describe the cluster can see: their topics and groups.
async fn of_user(visit: &mut Visit<'_>) -> Result<Html, Failure> {
    let partitions = queries::partition_states(&mut visit.cluster, None).await?;
    let mut rows = topics::rows(&partitions);
    let topic_count = rows.len();
    rows.truncate(OWN);
    topics::measure(visit, &mut rows).await;
    let listed = queries::groups(&mut visit.cluster).await;
    let group_count = listed.as_ref().ok().map(Vec::len);
    let groups = match listed {
        Ok(listed) => Ok(groups::with_lags(visit, listed.into_iter().take(OWN).collect(), 0..OWN, None).await),
        Err(error) => Err(error),
    };
    let groups = or_missing(groups, |rows| groups::table().all(&rows));
    Ok(html! {
        (own_verdict(&partitions))
        (layout::figures(&[
            ("Your topics", format::count(topic_count)),
            ("Their partitions", format::count(partitions.len())),
            ("Your groups", format::known(group_count, format::count)),
        ]))
        (layout::card_with("Your topics", html! { a href="/topics" { "All topics" } }, topics::table(false).all(&rows)))
        (layout::card_with("Your groups", html! { a href="/groups" { "All groups" } }, groups))
    })
}

/// Renders the health summary when no problem was found. While replicas are being reassigned, the summary does not say
/// that all is well. A reassignment could be stuck without our noticing, because a leader that runs Apache Kafka
/// reports neither its traffic nor the progress of its reassignments.
fn without_problems(reassigning: usize, is_complete: bool) -> Html {
    if !is_complete {
        let text = html! { h2 { "Not everything could be checked" } p { "No problems were found in the rest." } };
        return layout::notice(Tone::Warn, text);
    }
    let checked = html! { p { "No problems found in brokers, controllers, disks, topics, transactions or groups." } };
    if reassigning == 0 {
        return layout::notice(Tone::Good, html! { h2 { "All is well" } (checked) });
    }
    let text = html! {
        h2 { "Replicas are being moved" }
        (checked)
        p { a href="/replication" { "See the progress of " (format::counted(reassigning, "partition")) } }
    };
    layout::notice(Tone::Plain, text)
}

fn verdict(visit: &Visit<'_>, problems: &[Problem]) -> Html {
    let problems: Vec<&Problem> = problems.iter().filter(|problem| !problem.is_summed_up()).collect();
    let (tone, state) = match problems.iter().map(|problem| problem.severity).min() {
        Some(Severity::Outage) => (Tone::Bad, "Outage"),
        Some(Severity::Risk) => (Tone::Warn, "At risk"),
        _ => (Tone::Warn, "Degraded"),
    };
    let heading = format!("{state}: {}", format::counted(problems.len(), "problem"));
    findings(visit, tone, &heading, &problems)
}

fn warnings(visit: &Visit<'_>, warnings: &[Problem]) -> Html {
    findings(visit, Tone::Warn, &format::counted(warnings.len(), "warning"), &Vec::from_iter(warnings))
}

fn findings(visit: &Visit<'_>, tone: Tone, heading: &str, problems: &[&Problem]) -> Html {
    let list = |problems: &[&Problem]| {
        html! {
            ul.problems {
                @for problem in problems {
                    li {
                        strong { (subject(problem)) } ": " (layout::advice(&problem.message))
                        p.quiet { (layout::advice(&problem.advice)) }
                    }
                }
            }
        }
    };
    let (first, rest) = problems.split_at(problems.len().min(PROBLEMS));
    let text = html! {
        h2 { (heading) }
        (list(first))
        @if !rest.is_empty() { details { summary { (format::count(rest.len())) " more" } (list(rest)) } }
        (client_properties::details(visit))
    };
    layout::notice(tone, text)
}

/// Links to the group or the topic that a finding is about.
fn subject(problem: &Problem) -> Html {
    let address = match (problem.group.as_deref(), problem.topic.as_deref()) {
        (Some(name), _) => layout::link("/group", &[("name", name)]),
        (_, Some(name)) => layout::link("/topic", &[("name", name)]),
        _ => return html! { (problem.subject) },
    };
    html! { a href=(address) { (problem.subject) } }
}

fn own_verdict(partitions: &[PartitionState]) -> Html {
    let offline = partitions.iter().filter(|partition| partition.leader.is_none()).count();
    let text = html! {
        h2 {
            @if offline == 0 { "Your topics are available" }
            @else { (format::counted(offline, "partition")) " without a leader" }
        }
        p { "The health of the whole cluster is shown to users with Describe on the cluster." }
    };
    layout::notice(if offline == 0 { Tone::Good } else { Tone::Bad }, text)
}

fn busiest<'a>(activity: &Activity, topics: impl Iterator<Item = &'a str>) -> Html {
    let rates = topics.filter_map(|name| Some((name, activity.latest_traffic(name)?.bytes_in)));
    let mut rates: Vec<_> = rates.filter(|(_, rate)| *rate > 0.0).collect();
    rates.sort_by(|a, b| b.1.total_cmp(&a.1));
    rates.truncate(BUSIEST);
    let list = html! {
        @if let Some((_, highest)) = rates.first() {
            ol.ranking {
                @for (name, rate) in &rates {
                    li {
                        (layout::topic_link(name)) span { (format::byte_rate((*rate).into())) }
                        progress max=(highest) value=(rate) {}
                    }
                }
            }
        } @else { (layout::empty("Nothing is being written.")) }
    };
    layout::card("Busiest topics", list)
}

fn table(brokers: &[ListedBroker], traffic: &Traffic, hot: &HotBrokers, may_drain: bool) -> Html {
    let state = |broker: &ListedBroker| match (broker.is_fenced, broker.is_unreachable) {
        (true, _) => layout::badge(Tone::Bad, "fenced"),
        (false, true) => layout::badge(Tone::Warn, "silent"),
        (false, false) => layout::badge(Tone::Good, "running"),
    };
    let configs = |id: i32| link("/configs", &[("type", "broker"), ("name", &id.to_string())]);
    let drain = |id: i32| link("/drain", &[("broker", &id.to_string())]);
    let name = |broker: &ListedBroker| {
        html! {
            a.name href=(configs(broker.id)) { "Broker " (broker.id) }
            @if let Some(rack) = &broker.rack { " " span.tag title="Rack" { (rack) } }
            (hot.badge(broker.id))
            div.quiet.wide { (broker.address) }
        }
    };
    Table::<ListedBroker>::new("The brokers could not be listed.")
        .text("Broker", name)
        .text("State", state)
        .number("Leader of", |it| Some(it.leaders as i64), format::number)
        .wide()
        .number("Replicas", |it| Some(it.replicas as i64), format::number)
        .wide()
        .number("Size", |it| it.log_bytes, format::bytes)
        .number("In", |it| Some(traffic.brokers.get(&it.id)?.bytes_in), format::bytes_per_second)
        .wide()
        .number("Out", |it| Some(traffic.brokers.get(&it.id)?.bytes_out), format::bytes_per_second)
        .wide()
        .right("", |it| html! { @if may_drain && it.replicas > 0 { a href=(drain(it.id)) { "Drain…" } } })
        .all(brokers)
}

#[cfg(test)]
mod tests {
    #[test]
    fn all_is_well_only_without_a_move() {
        assert!(super::without_problems(0, true).into_string().contains("All is well"));
        assert!(!super::without_problems(0, false).into_string().contains("All is well"));
        let moving = super::without_problems(2, true).into_string();
        assert!(moving.contains("progress of 2 partitions") && !moving.contains("All is well"), "{moving}");
    }
}
