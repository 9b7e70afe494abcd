//! Checks that dashboards and alerts, both Strimzi's and those in `docs/monitoring`, use only metrics that exist.

use std::collections::BTreeSet;

use crate::{Kind, Naming, metrics};

/// The metrics in Strimzi's dashboards and alerts, except for JVM and Kubernetes metrics.
const STRIMZI: &[&str] = &[
    "kafka_broker_info",
    "kafka_cluster_partition_atminisr",
    "kafka_cluster_partition_replicascount",
    "kafka_cluster_partition_underminisr",
    "kafka_consumergroup_current_offset",
    "kafka_consumergroup_lag",
    "kafka_controller_controllerstats_uncleanleaderelections_total",
    "kafka_controller_kafkacontroller_activecontrollercount",
    "kafka_controller_kafkacontroller_offlinepartitionscount",
    "kafka_log_log_size",
    "kafka_log_logmanager_offlinelogdirectorycount",
    "kafka_network_socketserver_networkprocessoravgidle_percent",
    "kafka_server_brokertopicmetrics_bytesin_total",
    "kafka_server_brokertopicmetrics_bytesout_total",
    "kafka_server_brokertopicmetrics_failedfetchrequests_total",
    "kafka_server_brokertopicmetrics_failedproducerequests_total",
    "kafka_server_brokertopicmetrics_messagesin_total",
    "kafka_server_brokertopicmetrics_totalfetchrequests_total",
    "kafka_server_brokertopicmetrics_totalproducerequests_total",
    "kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent",
    "kafka_server_kafkaserver_linux_disk_read_bytes",
    "kafka_server_kafkaserver_linux_disk_write_bytes",
    "kafka_server_raftchannelmetrics_incoming_byte_total",
    "kafka_server_raftchannelmetrics_outgoing_byte_total",
    "kafka_server_raftchannelmetrics_request_total",
    "kafka_server_raftchannelmetrics_response_total",
    "kafka_server_raftmetrics_append_records_rate",
    "kafka_server_raftmetrics_commit_latency_avg",
    "kafka_server_raftmetrics_current_epoch",
    "kafka_server_raftmetrics_current_leader",
    "kafka_server_raftmetrics_current_state",
    "kafka_server_raftmetrics_current_vote",
    "kafka_server_raftmetrics_fetch_records_rate",
    "kafka_server_raftmetrics_high_watermark",
    "kafka_server_raftmetrics_log_end_offset",
    "kafka_server_replicamanager_leadercount",
    "kafka_server_replicamanager_partitioncount",
    "kafka_server_replicamanager_underminisrpartitioncount",
    "kafka_server_replicamanager_underreplicatedpartitions",
    "kafka_server_socket_server_metrics_connection_count",
    "kafka_topic_partition_current_offset",
    "kafka_topic_partition_in_sync_replica",
    "kafka_topic_partition_leader_is_preferred",
    "kafka_topic_partition_oldest_offset",
    "kafka_topic_partition_replicas",
    "kafka_topic_partition_under_replicated_partition",
    "kafka_topic_partitions",
    "process_open_fds",
];

const ALERTS: &str = include_str!("../../../docs/monitoring/alerts.yml");
const DASHBOARD: &str = include_str!("../../../docs/monitoring/dashboard.json");

#[test]
fn strimzi_dashboards_and_alerts_use_existing_metrics() {
    let names: BTreeSet<String> = metrics::ALL.iter().map(|metric| metric.name(Naming::Strimzi)).collect();
    let missing: Vec<_> = STRIMZI.iter().filter(|name| !names.contains(**name)).collect();
    assert!(missing.is_empty(), "these metrics should exist: {missing:?}");
}

#[test]
fn the_bundled_dashboard_and_alerts_use_existing_metrics() {
    let mut known = BTreeSet::new();
    for metric in metrics::ALL {
        known.insert(metric.name(Naming::Strimzi));
        if metric.kind == Kind::Summary {
            known.extend(["_sum", "_count"].map(|suffix| metric.name(Naming::Strimzi) + suffix));
        }
    }
    for text in [ALERTS, DASHBOARD] {
        let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let used: BTreeSet<&str> =
            words.filter(|word| ["kafka_", "process_", "ottla_"].iter().any(|it| word.starts_with(it))).collect();
        assert!(used.len() > 8, "{used:?}");
        let unknown: Vec<_> = used.iter().filter(|name| !known.contains(**name)).collect();
        assert!(unknown.is_empty(), "these metrics should exist: {unknown:?}");
    }
}

#[test]
fn no_query_mixes_clusters() {
    for line in ALERTS.lines().chain(DASHBOARD.lines()) {
        let rest = line.replace("(cluster, namespace", "").replace("unless group by (namespace)", "");
        for mixing in ["sum(", "min(", "max(", "avg(", "count(", " by (", " on ("] {
            assert!(!rest.contains(mixing), "this should keep the labels `cluster` and `namespace`: {line}");
        }
    }
}

#[test]
fn each_alert_links_its_runbook() {
    let runbooks = include_str!("../../../docs/monitoring/runbooks.md");
    let titles: Vec<&str> = runbooks.lines().filter_map(|line| line.strip_prefix("## ")).collect();
    let mut names = Vec::new();
    for alert in ALERTS.split("- alert: ").skip(1) {
        let name = alert.lines().next().unwrap();
        let link = format!("runbook: docs/monitoring/runbooks.md#{}\n", name.to_lowercase());
        assert!(alert.contains(&link), "{name} lacks {link}");
        names.push(name);
    }
    assert_eq!(names, titles);
}
