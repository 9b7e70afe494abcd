# One node, an init service, a consumer group and the schema registry.
services:
  kafka:
    image: apache/kafka:4.3.1
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_OTTLA_SCHEMA_REGISTRY_LISTENER: ":8081"
    healthcheck:
      test: /opt/kafka/bin/kafka-cluster.sh cluster-id --bootstrap-server localhost:9092 || exit 1
      interval: 1s
      retries: 60
  init:
    image: apache/kafka:4.3.1
    depends_on: { kafka: { condition: service_healthy } }
    entrypoint: [bash, -exc]
    command:
      - |
        /opt/kafka/bin/kafka-topics.sh --bootstrap-server kafka:9092 --create --if-not-exists --topic orders --partitions 3
  client:
    image: apache/kafka:4.3.1
    depends_on: { init: { condition: service_completed_successfully } }
    entrypoint: [bash, -exc]
    command:
      - |
        echo hello | /opt/kafka/bin/kafka-console-producer.sh --bootstrap-server kafka:9092 --topic orders
        /opt/kafka/bin/kafka-console-consumer.sh --bootstrap-server kafka:9092 --topic orders --group shop \
          --from-beginning --max-messages 1 | grep -x hello
        /opt/kafka/bin/kafka-topics.sh --bootstrap-server kafka:9092 --describe --topic orders | grep 'PartitionCount: 3'
        /opt/kafka/bin/kafka-consumer-groups.sh --bootstrap-server kafka:9092 --list | grep -x shop
        /opt/kafka/bin/kafka-consumer-groups.sh --bootstrap-server kafka:9092 --describe --group shop --state \
          | grep -E '^shop +kafka:9092 +\(1\) +uniform +Empty +0'
        /opt/kafka/bin/kafka-consumer-groups.sh --bootstrap-server kafka:9092 --describe --group shop --members \
          | grep '#PARTITIONS'
        wget -q -O - http://kafka:8081/schemas/types | grep AVRO
