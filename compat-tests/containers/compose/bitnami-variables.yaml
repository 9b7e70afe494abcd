# Bitnami's user and volume, and values from a command, a file and extra flags.
services:
  kafka:
    image: bitnami/kafka:4.0
    user: "1001"
    volumes: ["data:/bitnami", "./files/cluster-id:/cluster-id:ro"]
    environment:
      KAFKA_CFG_PROCESS_ROLES: broker,controller
      KAFKA_CFG_CONTROLLER_QUORUM_VOTERS: 1@kafka:9093
      KAFKA_CFG_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CFG_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
      KAFKA_CFG_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092
      KAFKA_NODE_ID_COMMAND: echo 1
      KAFKA_KRAFT_CLUSTER_ID_FILE: /cluster-id
      KAFKA_EXTRA_FLAGS: --override num.partitions=4
      ALLOW_PLAINTEXT_LISTENER: "yes"
    healthcheck:
      test: [CMD, kafka-topics.sh, --bootstrap-server, "localhost:9092", --list, "|| exit 1"]
      interval: 1s
      retries: 60
  init:
    image: bitnami/kafka:4.0
    depends_on: { kafka: { condition: service_healthy } }
    entrypoint: [bash, -exc]
    command:
      - |
        /opt/bitnami/kafka/bin/kafka-topics.sh --bootstrap-server kafka:9092 --create --topic orders
  client:
    image: bitnami/kafka:4.0
    depends_on: { init: { condition: service_completed_successfully } }
    entrypoint: [bash, -exc]
    command:
      - |
        echo hello | kafka-console-producer.sh --bootstrap-server kafka:9092 --topic orders
        kafka-console-consumer.sh --bootstrap-server kafka:9092 --topic orders \
          --from-beginning --max-messages 1 | grep -x hello
        kafka-topics.sh --bootstrap-server kafka:9092 --describe --topic orders | grep 'PartitionCount: 4'
        kafka-cluster.sh cluster-id --bootstrap-server kafka:9092 | grep b3R0bGEtb24tdGhyZWUtMQ
volumes:
  data:
