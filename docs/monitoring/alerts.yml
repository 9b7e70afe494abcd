# Alerts for Prometheus. Load this file with `rule_files`.
# The labels `cluster` and `namespace` of the targets tell clusters apart. A single cluster needs neither.
groups:
  - name: data at risk
    rules:
      - alert: NodeDown
        expr: up{job="ottla"} == 0
        for: 1m
        labels: {severity: page}
        annotations:
          runbook: docs/monitoring/runbooks.md#nodedown
          summary: "{{ $labels.instance }} does not respond"
      # A pod without an address is no target, so NodeDown misses it. The range of two minutes spans a change of the
      # active controller, and leaves ten to unregister a node.
      - alert: BrokerMissing
        expr: max by (cluster, namespace, broker) (last_over_time(ottla_broker_missing[2m])) > 0
        for: 12m
        labels: {severity: page}
        annotations:
          runbook: docs/monitoring/runbooks.md#brokermissing
          summary: "Broker {{ $labels.broker }} is registered, but does not serve"
      - alert: VoterMissing
        expr: max by (cluster, namespace, voter) (last_over_time(ottla_voter_missing[2m])) > 0
        for: 12m
        labels: {severity: page}
        annotations:
          runbook: docs/monitoring/runbooks.md#votermissing
          summary: "Controller {{ $labels.voter }} does not respond to the active controller"
      # The last two lines keep a cluster that is given its labels from counting as gone.
      - alert: ClusterMissing
        expr: >
          group by (cluster, namespace) (last_over_time(ottla_build_info[1d]))
          unless group by (cluster, namespace) (ottla_build_info)
          unless group by (namespace) (ottla_build_info)
          unless group(ottla_build_info)
        for: 3m
        labels: {severity: page}
        annotations:
          runbook: docs/monitoring/runbooks.md#clustermissing
          summary: No node of the cluster reports metrics
          description: This alert ends after 24 hours, even if no node has returned.
      # If all controllers are gone, so is their count. The brokers then report the leader -1.
      - alert: NoActiveController
        expr: >
          sum by (cluster, namespace) (kafka_controller_kafkacontroller_activecontrollercount) != 1
          or (max by (cluster, namespace) (kafka_server_raftmetrics_current_leader) == -1) + 1
        for: 1m
        labels: {severity: page}
        annotations:
          runbook: docs/monitoring/runbooks.md#noactivecontroller
          summary: "The cluster has {{ $value }} active controllers instead of one"
          description: Nothing can be created or changed, and no leader elected. Are most of the controllers running?
      - alert: OfflinePartitions
        expr: sum by (cluster, namespace) (kafka_controller_kafkacontroller_offlinepartitionscount) > 0
        for: 1m
        labels: {severity: page}
        annotations:
          runbook: docs/monitoring/runbooks.md#offlinepartitions
          summary: "{{ $value }} partitions have no leader"
          description: Their in-sync replicas are all down. Start one of those brokers.
      - alert: PartitionsBelowMinIsr
        expr: sum by (cluster, namespace) (kafka_server_replicamanager_underminisrpartitioncount) > 0
        for: 1m
        labels: {severity: page}
        annotations:
          runbook: docs/monitoring/runbooks.md#partitionsbelowminisr
          summary: "{{ $value }} partitions refuse producers with acks=all"
          description: They have fewer in-sync replicas than min.insync.replicas.
      - alert: LogDirectoryFailed
        expr: kafka_log_logmanager_offlinelogdirectorycount > 0
        labels: {severity: page}
        annotations:
          runbook: docs/monitoring/runbooks.md#logdirectoryfailed
          summary: "{{ $value }} log directories of {{ $labels.instance }} failed"
          description: The log of the broker names the disk error. Replace the disk and restart the broker.
      - alert: UncleanLeaderElection
        expr: increase(kafka_controller_controllerstats_uncleanleaderelections_total[10m]) > 0
        labels: {severity: page}
        annotations:
          runbook: docs/monitoring/runbooks.md#uncleanleaderelection
          summary: A replica that may lack records was elected leader
      - alert: DiskFullSoon
        expr: >
          ottla_log_directory_available_bytes / ottla_log_directory_capacity_bytes < 0.15
          or predict_linear(ottla_log_directory_available_bytes[1h], 4 * 3600) < 0
        for: 10m
        labels: {severity: page}
        annotations:
          runbook: docs/monitoring/runbooks.md#diskfullsoon
          summary: "{{ $labels.directory }} on {{ $labels.instance }} is almost full, or will be within four hours"
      - alert: DiskFull
        expr: ottla_log_directory_full == 1
        for: 1m
        labels: {severity: page}
        annotations:
          runbook: docs/monitoring/runbooks.md#diskfull
          summary: "{{ $labels.directory }} on {{ $labels.instance }} is full, and refuses producers"
      - alert: TopicFillsDisk
        expr: >
          (ottla_log_directory_full_in_seconds < 4 * 3600)
          * on (cluster, namespace, instance, directory) group_right
          ceil(ottla_log_directory_topic_growth_ratio > 0.2)
        for: 2m
        labels: {severity: page}
        annotations:
          runbook: docs/monitoring/runbooks.md#topicfillsdisk
          summary: >-
            {{ $labels.directory }} on {{ $labels.instance }} refuses producers in {{ $value | humanizeDuration }};
            {{ $labels.topic }} fills it
  - name: needs attention
    rules:
      - alert: UnderReplicatedPartitions
        expr: sum by (cluster, namespace, instance) (kafka_server_replicamanager_underreplicatedpartitions) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          runbook: docs/monitoring/runbooks.md#underreplicatedpartitions
          summary: "{{ $value }} partitions led by {{ $labels.instance }} have replicas that are not in sync"
      - alert: InternalTopicLacksReplicas
        expr: max by (cluster, namespace, topic) (ottla_internal_topic_missing_replicas) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          runbook: docs/monitoring/runbooks.md#internaltopiclacksreplicas
          summary: "{{ $labels.topic }} lacks {{ $value }} replicas"
          description: >
            The failure of a broker can stop consumer groups or transactions, or lose all schemas. `ottla cluster health`
            prints the command that adds the replicas.
      - alert: DamagedReplica
        expr: ottla_damaged_replicas > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          runbook: docs/monitoring/runbooks.md#damagedreplica
          summary: "{{ $labels.instance }} cannot repair {{ $value }} replicas"
          description: Consumers may be stuck. `ottla cluster health` names the partitions and the remedy.
      - alert: CommittedRecordsDropped
        expr: max by (cluster, namespace, topic, partition, offsets) (ottla_records_dropped_timestamp_seconds) > 0
        labels: {severity: critical}
        annotations:
          runbook: docs/monitoring/runbooks.md#committedrecordsdropped
          summary: "{{ $labels.topic }}-{{ $labels.partition }} has dropped the offsets {{ $labels.offsets }}"
          description: Write the records again if you can. `ottla cluster health` lists all. This ends after 24 hours.
      - alert: LastingFailure
        expr: ottla_lasting_failures > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook: docs/monitoring/runbooks.md#lastingfailure
          summary: "{{ $labels.instance }} keeps failing: {{ $labels.kind }}"
          description: Its log and `ottla cluster health` give the cause.
      - alert: MemoryRunningOut
        expr: ottla_memory_unreclaimable_bytes / ottla_memory_limit_bytes >= 0.8
        for: 2m
        labels: {severity: warning}
        annotations:
          runbook: docs/monitoring/runbooks.md#memoryrunningout
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its memory limit"
          description: The page cache is not counted. The kernel kills the node at the limit.
      - alert: CertificateExpiresSoon
        expr: ottla_certificate_expiry_timestamp_seconds - time() < 28 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook: docs/monitoring/runbooks.md#certificateexpiressoon
          summary: "A certificate of {{ $labels.listener }} on {{ $labels.instance }} has less than 28 days left"
          description: New connections fail once it has expired. `ottla cluster health` names it.
      - alert: CertificateExpiresInDays
        expr: ottla_certificate_expiry_timestamp_seconds - time() < 3 * 86400
        for: 5m
        labels: {severity: critical}
        annotations:
          runbook: docs/monitoring/runbooks.md#certificateexpiresindays
          summary: "A certificate of {{ $labels.listener }} on {{ $labels.instance }} has less than 3 days left"
          description: New connections fail once it has expired. `ottla cluster health` names it.
      - alert: ControllerDoesNotVote
        expr: ottla_non_voting_controllers > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          runbook: docs/monitoring/runbooks.md#controllerdoesnotvote
          summary: "{{ $value }} controllers are only observers"
          description: They cannot take over. `ottla cluster quorum add-controller` gives them a vote.
      - alert: TransactionBlocksConsumers
        expr: >
          min_over_time(kafka_cluster_partition_laststableoffsetlag[15m]) > 0
          and resets(kafka_cluster_partition_laststableoffsetlag[15m]) == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          runbook: docs/monitoring/runbooks.md#transactionblocksconsumers
          summary: "An open transaction hides {{ $value }} offsets of {{ $labels.topic }}"
          description: Consumers of committed records wait for it. `ottla txn blocking` names it.
      - alert: HangingTransaction
        expr: kafka_server_replicamanager_partitionswithlatetransactionscount > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook: docs/monitoring/runbooks.md#hangingtransaction
          summary: "A transaction on {{ $labels.instance }} does not end"
          description: >
            Consumers of committed records wait for it. `ottla txn hanging` names it.
      - alert: RemoteCopiesFallBehind
        expr: min_over_time(kafka_server_brokertopicmetrics_remotecopylagsegments{topic!=""}[15m]) > 2
        for: 15m
        labels: {severity: warning}
        annotations:
          runbook: docs/monitoring/runbooks.md#remotecopiesfallbehind
          summary: "{{ $value }} segments of {{ $labels.topic }} on {{ $labels.instance }} wait for remote storage"
          description: >
            Segments stay on disk until they are copied. `ottla cluster health` says what fails.
      - alert: SlowProduceRequests
        expr: kafka_network_requestmetrics_totaltimems{request="Produce", quantile="0.99"} > 500
        for: 10m
        labels: {severity: warning}
        annotations:
          runbook: docs/monitoring/runbooks.md#slowproducerequests
          summary: "1 % of the produce requests to {{ $labels.instance }} take more than {{ $value }} ms"
      - alert: BusyThreads
        expr: kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent < 0.2
        for: 10m
        labels: {severity: warning}
        annotations:
          runbook: docs/monitoring/runbooks.md#busythreads
          summary: "The processors of {{ $labels.instance }} are busy"
      - alert: GrowingLag
        expr: >
          min_over_time(kafka_consumergroup_lag_sum[15m]) > 10000
          and deriv(kafka_consumergroup_lag_sum[15m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          runbook: docs/monitoring/runbooks.md#growinglag
          summary: "{{ $labels.consumergroup }} falls behind on {{ $labels.topic }}: {{ $value }} records"
      - alert: GroupIsBehind
        expr: ottla_consumergroup_lag_seconds > 900 and ignoring (topic) kafka_consumergroup_members > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook: docs/monitoring/runbooks.md#groupisbehind
          summary: "{{ $labels.consumergroup }} is at least {{ $value | humanizeDuration }} behind on {{ $labels.topic }}"
      - alert: ConsumerIsStuck
        expr: ottla_consumergroup_warning{kind="stalled"} > 0
        labels: {severity: warning}
        annotations:
          runbook: docs/monitoring/runbooks.md#consumerisstuck
          summary: >-
            {{ $labels.consumergroup }} does not move from offset {{ $labels.offset }} of
            {{ $labels.topic }}-{{ $labels.partition }}, on {{ $labels.host }}
      - alert: PartitionHasNoConsumer
        expr: max by (cluster, namespace, consumergroup, topic) (ottla_consumergroup_warning{kind="unowned"}) > 0
        labels: {severity: warning}
        annotations:
          runbook: docs/monitoring/runbooks.md#partitionhasnoconsumer
          summary: "{{ $labels.consumergroup }} does not read all partitions of {{ $labels.topic }}"
      - alert: GroupKeepsRebalancing
        expr: ottla_consumergroup_warning{kind=~"rebalancing|poll_timeout"} > 0
        labels: {severity: warning}
        annotations:
          runbook: docs/monitoring/runbooks.md#groupkeepsrebalancing
          summary: "{{ $labels.consumergroup }} loses members or keeps rebalancing {{ $labels.host }}"
          description: "`ottla group describe --events` gives the reasons."
      - alert: UnreadRecordsExpireSoon
        expr: >
          max by (cluster, namespace, consumergroup, topic)
          (ottla_consumergroup_warning{kind="retention", abandoned!="true"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          runbook: docs/monitoring/runbooks.md#unreadrecordsexpiresoon
          summary: "{{ $labels.consumergroup }} is about to lose unread records of {{ $labels.topic }} to retention"
          description: Raise the retention, and start or speed up the consumers.
      - alert: UnreadRecordsLost
        expr: >
          max by (cluster, namespace, consumergroup, topic, partition)
          (ottla_consumergroup_warning{kind="lost", abandoned!="true"}) > 0
        labels: {severity: critical}
        annotations:
          runbook: docs/monitoring/runbooks.md#unreadrecordslost
          summary: "{{ $labels.consumergroup }} has lost unread records of {{ $labels.topic }}-{{ $labels.partition }}"
          description: "`ottla cluster health` gives the offsets."
      - alert: IdleGroupsLoseRecords
        expr: >
          count by (cluster, namespace)
          (max by (cluster, namespace, consumergroup) (ottla_consumergroup_warning{abandoned="true"})) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          runbook: docs/monitoring/runbooks.md#idlegroupsloserecords
          summary: "{{ $value }} groups that look abandoned lose unread records to retention"
      - alert: ClientsAreRefused
        expr: sum by (cluster, namespace, instance, listener, kind) (rate(ottla_refusals_total[5m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          runbook: docs/monitoring/runbooks.md#clientsarerefused
          summary: "{{ $labels.instance }} keeps refusing clients on {{ $labels.listener }}: {{ $labels.kind }}"
      - alert: ClientStorm
        expr: >
          ottla_created_by_client{kind=~"producer_ids|groups"} >= 1000
          or ottla_created_by_client{kind="topics"} >= 2000
          or ottla_created_by_client{kind="connections"} >= 10000
        labels: {severity: warning}
        annotations:
          runbook: docs/monitoring/runbooks.md#clientstorm
          summary: >-
            {{ $labels.principal }} with the client id {{ $labels.client_id }} has created {{ $value }}
            {{ $labels.kind }} on {{ $labels.instance }} in ten minutes
      - alert: ManyProducerIds
        expr: kafka_server_replicamanager_produceridcount > ottla_producer_ids_budget / 2
        labels: {severity: warning}
        annotations:
          runbook: docs/monitoring/runbooks.md#manyproducerids
          summary: "{{ $labels.instance }} holds {{ $value }} producer ids, and expires them early"
          description: "`ottla cluster health` names the client that makes the most."
      - alert: NewGroupsAreRefused
        expr: ottla_warnings{kind="group_cap"} > 0
        labels: {severity: warning}
        annotations:
          runbook: docs/monitoring/runbooks.md#newgroupsarerefused
          summary: "{{ $labels.instance }} is at its cap on groups"
      - alert: MirrorFallsBehind
        expr: ottla_mirror_lag_seconds > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook: docs/monitoring/runbooks.md#mirrorfallsbehind
          summary: "The mirror {{ $labels.mirror }} on {{ $labels.instance }} is {{ $value }} s behind its source"
          description: A failover would lose the records of that time. `ottla mirror describe` shows the topics.
      - alert: MirrorHasFailed
        expr: ottla_mirror_failed_partitions > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          runbook: docs/monitoring/runbooks.md#mirrorhasfailed
          summary: "{{ $value }} partitions of the mirror {{ $labels.mirror }} on {{ $labels.instance }} cannot go on"
          description: Their copies do not fit the source, and are kept. `ottla mirror describe` says why.
