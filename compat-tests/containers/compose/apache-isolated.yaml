# A controller and two brokers.
services:
  controller:
    image: apache/kafka:4.3.1
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@controller:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LISTENERS: CONTROLLER://controller:9093
    healthcheck:
      test: /opt/kafka/bin/kafka-metadata-quorum.sh --bootstrap-controller controller:9093 describe --status
      interval: 1s
      retries: 60
  kafka:
    image: apache/kafka:4.3.1
    depends_on: { controller: { condition: service_healthy } }
    environment:
      KAFKA_NODE_ID: 2
      KAFKA_PROCESS_ROLES: broker
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@controller:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
  second:
    image: apache/kafka:4.3.1
    depends_on: { controller: { condition: service_healthy } }
    environment:
      KAFKA_NODE_ID: 3
      KAFKA_PROCESS_ROLES: broker
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@controller:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://second:9092
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
  init:
    image: apache/kafka:4.3.1
    depends_on: [kafka, second]
    entrypoint: [bash, -exc]
    command:
      - |
        kafka-topics.sh --bootstrap-server kafka:9092 --create --topic orders --replication-factor 2
  client:
    image: apache/kafka:4.3.1
    depends_on: { init: { condition: service_completed_successfully } }
    entrypoint: [bash, -exc]
    command:
      - |
        echo hello | kafka-console-producer.sh --bootstrap-server second:9092 --topic orders
        kafka-console-consumer.sh --bootstrap-server second:9092 --topic orders \
          --from-beginning --max-messages 1 | grep -x hello
        behind=$$(kafka-topics.sh --bootstrap-server kafka:9092 --describe --under-replicated-partitions)
        test -z "$$behind"
