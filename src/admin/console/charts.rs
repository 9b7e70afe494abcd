//! The charts of the cluster, of a topic and of a group. All of them are sums over the brokers of the cluster.

use maud::{Html, html};
use model::Timestamp;
use telemetry::activity::{Activity, Consumption, INTERVAL_MS, MAX_SERIES, Points, Traffic};

use crate::layout::chart::{Line, Unit, chart};
use crate::layout::{self, Tone, format};

const BYTE_RATE: Unit = Unit { format: format::byte_rate, base: 1024.0 };
const SIZE: Unit = Unit { format: format::size, base: 1024.0 };
const RATE: Unit = Unit { format: format::rate, base: 1000.0 };
const COUNT: Unit = Unit { format: format::compact, base: 1000.0 };
const LATENCY: Unit = Unit { format: format::latency, base: 1000.0 };

/// The refresh interval of a page with charts, in seconds. It equals the interval between samples.
pub const REFRESH: Option<u8> = Some((INTERVAL_MS / 1_000) as u8);

/// Renders the charts of the cluster. `beside` fills the last place of the grid.
pub fn of_cluster(activity: &Activity, beside: Html) -> Html {
    let points = activity.cluster();
    if points.is_empty() {
        return placeholder("The charts appear with the second sample, ten seconds after the start.");
    }
    let times = times(&points);
    let traffic: Points<_> = points.iter().map(|(time, it)| (*time, Some(it.traffic))).collect();
    let records = [
        line("Produced", &points, |it| Some(it.traffic.records_in)),
        line("Committed by groups", &points, |it| Some(it.consumption.records_out)),
    ];
    let latencies = [line("Produce", &points, |it| it.produce_ms), line("Offset commit", &points, |it| it.commit_ms)];
    let charts = html! {
        (throughput(&traffic))
        (chart("Records", RATE, &times, &records))
        (chart("Mean latency", LATENCY, &times, &latencies))
        (chart("Consumer lag", COUNT, &times, &[line("Records, all groups", &points, |it| it.consumption.lag)]))
        (disk(&traffic))
        (beside)
    };
    grid(activity, &times, &charts)
}

/// Renders the charts of a topic. As in DescribeLogDirs, sizes are shown only to users who may describe the cluster.
pub fn of_topic(activity: &Activity, name: &str, shows_size: bool) -> Html {
    let points = activity.topic(name);
    if points.is_empty() {
        return without_series("traffic", "topics");
    }
    let times = times(&points);
    let charts = html! {
        (throughput(&points))
        (chart("Records", RATE, &times, &[line("Produced", &points, |it| Some(it.as_ref()?.records_in))]))
        @if shows_size { (disk(&points)) }
    };
    grid(activity, &times, &charts)
}

/// Renders the charts of a group.
pub fn of_group(activity: &Activity, name: &str, visible_partitions: usize) -> Html {
    let points: Points<Option<Consumption>> = activity.group(name, visible_partitions);
    if points.is_empty() {
        return without_series("lag or progress", "groups");
    }
    let times = times(&points);
    let charts = html! {
        (chart("Lag", COUNT, &times, &[line("Records", &points, |it| it.as_ref()?.lag)]))
        (chart("Progress", RATE, &times, &[line("Records committed", &points, |it| Some(it.as_ref()?.records_out))]))
    };
    grid(activity, &times, &charts)
}

fn throughput(points: &Points<Option<Traffic>>) -> Html {
    let lines =
        [line("In", points, |it| Some(it.as_ref()?.bytes_in)), line("Out", points, |it| Some(it.as_ref()?.bytes_out))];
    chart("Throughput", BYTE_RATE, &times(points), &lines)
}

fn disk(points: &Points<Option<Traffic>>) -> Html {
    chart("Disk", SIZE, &times(points), &[line("All replicas", points, |it| Some(it.as_ref()?.log_bytes))])
}

fn times<T>(points: &Points<T>) -> Vec<Timestamp> {
    points.iter().map(|(time, _)| *time).collect()
}

fn line<T>(name: &'static str, points: &Points<T>, value: impl Fn(&T) -> Option<f32>) -> Line {
    (name, points.iter().map(|(_, point)| value(point)).collect())
}

/// Renders charts, and says which brokers and which time they cover.
fn grid(activity: &Activity, times: &[Timestamp], charts: &Html) -> Html {
    let since = times.first().copied().unwrap_or_default();
    let partial = activity.cluster().iter().filter(|(time, it)| *time >= since && it.is_partial).count();
    let silent = activity.silent();
    let warning = format!("The charts lack brokers that do not report: {}.", format::ids(&silent));
    html! {
        @if !silent.is_empty() {
            (layout::notice(Tone::Warn, html! { (warning) }))
        }
        div.charts { (charts) }
        p.caption {
            "All running brokers, sampled every ten seconds by this node, which keeps one hour."
            @if partial > 0 { " A broker is missing from " (format::counted(partial, "sample")) "." }
        }
    }
}

fn without_series(what: &str, kinds: &str) -> Html {
    let limit = format::count(MAX_SERIES);
    placeholder(&format!("No {what} was sampled in the last hour. Charts are kept for up to {limit} active {kinds}."))
}

fn placeholder(text: &str) -> Html {
    html! { section.card { (layout::empty(text)) } }
}
