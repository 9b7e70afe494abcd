# Tests of the alerts: promtool test rules compat-tests/alerts.yml. `cargo x lint` runs them.
# `1+0x9` is ten samples, `_x9` is nine gaps, and `stale` ends a series. A query over a range finds all that ever fired.
rule_files: [../docs/monitoring/alerts.yml]
evaluation_interval: 30s
tests:
  - name: a broker and a voter vanish from one of two clusters, and the active controller changes
    interval: 1m
    input_series:
      - {series: 'ottla_broker_missing{namespace="a", instance="1", broker="3"}', values: 0 1+0x5 stale}
      - {series: 'ottla_broker_missing{namespace="a", instance="2", broker="3"}', values: _x8 1+0x9}
      - {series: 'ottla_voter_missing{namespace="a", instance="1", voter="4"}', values: 0 1+0x5 stale}
      - {series: 'ottla_voter_missing{namespace="a", instance="2", voter="4"}', values: _x8 1+0x9}
      - {series: 'ottla_broker_missing{namespace="b", instance="1", broker="3"}', values: 0+0x20}
      - {series: 'ottla_voter_missing{namespace="b", instance="1", voter="4"}', values: 0+0x20}
    promql_expr_test:
      - expr: &paged group without (alertstate, severity) (last_over_time(ALERTS{alertstate="firing", severity="page"}[1h]))
        eval_time: 13m
        exp_samples:
          - {labels: '{alertname="BrokerMissing", namespace="a", broker="3"}', value: 1}
          - {labels: '{alertname="VoterMissing", namespace="a", voter="4"}', value: 1}

  - name: of two groups that are an hour behind, only one has members
    interval: 1m
    input_series:
      - {series: 'ottla_consumergroup_lag_seconds{instance="1", consumergroup="slow", topic="t"}', values: 3600+0x10}
      - {series: 'kafka_consumergroup_members{instance="1", consumergroup="slow"}', values: 2+0x10}
      - {series: 'ottla_consumergroup_lag_seconds{instance="1", consumergroup="stopped", topic="t"}', values: 3600+0x10}
      - {series: 'kafka_consumergroup_members{instance="1", consumergroup="stopped"}', values: 0+0x10}
    promql_expr_test:
      - expr: group by (consumergroup) (ALERTS{alertstate="firing", alertname="GroupIsBehind"})
        eval_time: 10m
        exp_samples:
          - {labels: '{consumergroup="slow"}', value: 1}

  - name: a node is unregistered within ten minutes
    interval: 30s
    input_series:
      - {series: 'up{job="ottla", instance="3"}', values: 1 0 stale}
      - {series: 'ottla_build_info{instance="1"}', values: 1+0x60}
      - {series: 'ottla_build_info{instance="3"}', values: 1 stale}
      - {series: 'ottla_broker_missing{instance="1", broker="3"}', values: 0 1+0x19 stale}
      - {series: 'ottla_voter_missing{instance="1", voter="3"}', values: 0 1+0x19 stale}
    promql_expr_test:
      - {expr: *paged, eval_time: 30m, exp_samples: []}

  - name: all pods of one cluster vanish
    interval: 1m
    input_series:
      - {series: 'ottla_build_info{cluster="a", namespace="n"}', values: 1 stale}
      - {series: 'ottla_build_info{cluster="b", namespace="n"}', values: 1+0x70}
      - {series: 'ottla_build_info{namespace="m"}', values: 1 stale}
    promql_expr_test:
      - expr: *paged
        eval_time: 4m
        exp_samples: &gone
          - {labels: '{alertname="ClusterMissing", cluster="a", namespace="n"}', value: 1}
          - {labels: '{alertname="ClusterMissing", namespace="m"}', value: 1}
      - {expr: *paged, eval_time: 70m, exp_samples: *gone}

  - name: the only cluster has no labels, and vanishes
    interval: 1m
    input_series:
      - {series: 'ottla_build_info{job="kafka"}', values: 1 stale}
    promql_expr_test:
      - {expr: *paged, eval_time: 4m, exp_samples: [{labels: '{alertname="ClusterMissing"}', value: 1}]}

  - name: all controllers vanish, and the brokers stay
    interval: 1m
    input_series:
      - {series: 'kafka_controller_kafkacontroller_activecontrollercount{namespace="a"}', values: 1 stale}
      - {series: 'kafka_server_raftmetrics_current_leader{namespace="a"}', values: 1000 -1 -1 -1}
      # The controllers of this one are Apache Kafka's, and are not scraped.
      - {series: 'kafka_server_raftmetrics_current_leader{namespace="b"}', values: 0+0x3}
    promql_expr_test:
      - {expr: *paged, eval_time: 3m, exp_samples: [{labels: '{alertname="NoActiveController", namespace="a"}', value: 1}]}

  - name: two clusters with the same instance names are healthy, and then one fails
    interval: 1m
    input_series:
      - {series: 'kafka_controller_kafkacontroller_activecontrollercount{cluster="a"}', values: 1+0x5 0+0x5}
      - {series: 'kafka_controller_kafkacontroller_activecontrollercount{cluster="b"}', values: 1+0x11}
      - {series: 'kafka_server_replicamanager_underminisrpartitioncount{cluster="a"}', values: 0+0x5 7+0x5}
      - {series: 'kafka_server_replicamanager_underminisrpartitioncount{cluster="b"}', values: 0+0x11}
      - {series: 'ottla_log_directory_full_in_seconds{cluster="a", instance="1"}', values: _x6 60+0x5}
      - {series: 'ottla_log_directory_topic_growth_ratio{cluster="a", instance="1"}', values: 1+0x11}
      - {series: 'ottla_log_directory_topic_growth_ratio{cluster="b", instance="1"}', values: 1+0x11}
    promql_expr_test:
      - {expr: *paged, eval_time: 5m, exp_samples: []}
      - expr: *paged
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="NoActiveController", cluster="a"}', value: 1}
          - {labels: '{alertname="PartitionsBelowMinIsr", cluster="a"}', value: 1}
          - {labels: '{alertname="TopicFillsDisk", cluster="a", instance="1"}', value: 1}

  - name: clusters with another job name are given their labels
    interval: 1m
    input_series:
      - {series: 'ottla_build_info{job="kafka"}', values: 1+0x9 stale}
      - {series: 'ottla_build_info{job="kafka", cluster="a", namespace="m"}', values: _x10 1+0x20}
      - {series: 'ottla_build_info{job="kafka", namespace="n"}', values: 1+0x9 stale}
      - {series: 'ottla_build_info{job="kafka", cluster="b", namespace="n"}', values: _x10 1+0x20}
    promql_expr_test:
      - {expr: *paged, eval_time: 30m, exp_samples: []}

  - name: rolling restarts keep some node away for 15 minutes, and each for one
    interval: 30s
    input_series:
      - {series: 'ottla_broker_missing{broker="1"}', values: &first 0 1 1 0+0x7 1 1 0+0x7 1 1 0+0x20}
      - {series: 'ottla_broker_missing{broker="2"}', values: &second 0+0x2 1 1 0+0x7 1 1 0+0x7 1 1 0+0x20}
      - {series: 'ottla_broker_missing{broker="3"}', values: &third 0+0x4 1 1 0+0x7 1 1 0+0x7 1 1 0+0x20}
      - {series: 'ottla_broker_missing{broker="4"}', values: &fourth 0+0x6 1 1 0+0x7 1 1 0+0x7 1 1 0+0x20}
      - {series: 'ottla_broker_missing{broker="5"}', values: &fifth 0+0x8 1 1 0+0x7 1 1 0+0x7 1 1 0+0x20}
      - {series: 'ottla_voter_missing{voter="1"}', values: *first}
      - {series: 'ottla_voter_missing{voter="2"}', values: *second}
      - {series: 'ottla_voter_missing{voter="3"}', values: *third}
      - {series: 'ottla_voter_missing{voter="4"}', values: *fourth}
      - {series: 'ottla_voter_missing{voter="5"}', values: *fifth}
      - {series: 'up{job="ottla", instance="1"}', values: 1 0 0 1+0x7 0 0 1+0x7 0 0 1+0x20}
      - {series: 'kafka_controller_kafkacontroller_activecontrollercount{instance="1"}', values: 1 stale _ 0 1+0x40}
      - {series: 'kafka_controller_kafkacontroller_activecontrollercount{instance="2"}', values: 0 0 1 stale _ 0+0x40}
      # A cluster of one pod, which returns with another address.
      - {series: 'ottla_build_info{namespace="single", instance="old"}', values: 1 stale}
      - {series: 'ottla_build_info{namespace="single", instance="new"}', values: _x4 1+0x40}
    promql_expr_test:
      - {expr: *paged, eval_time: 20m, exp_samples: []}

  - name: one node stays above four fifths of its memory, one only touches them, and one has no limit
    interval: 1m
    input_series:
      - {series: 'ottla_memory_limit_bytes{instance="full"}', values: 1000+0x10}
      - {series: 'ottla_memory_unreclaimable_bytes{instance="full"}', values: 500 810+0x9}
      - {series: 'ottla_memory_limit_bytes{instance="burst"}', values: 1000+0x10}
      - {series: 'ottla_memory_unreclaimable_bytes{instance="burst"}', values: 500 900 790+0x8}
      - {series: 'process_resident_memory_bytes{instance="unlimited"}', values: 5000+0x10}
    promql_expr_test:
      - expr: group by (instance) (last_over_time(ALERTS{alertstate="firing", alertname="MemoryRunningOut"}[1h]))
        eval_time: 10m
        exp_samples:
          - {labels: '{instance="full"}', value: 1}
