# Bitnami's own command, and an init script that edits the settings and makes a topic in the background.
services:
  kafka:
    image: bitnami/kafka:4.0
    command: [/opt/bitnami/scripts/kafka/entrypoint.sh, /run.sh]
    volumes: ["./files/init.sh:/docker-entrypoint-initdb.d/init.sh:ro"]
    environment:
      KAFKA_CFG_NODE_ID: 1
      KAFKA_CFG_PROCESS_ROLES: broker,controller
      KAFKA_CFG_CONTROLLER_QUORUM_VOTERS: 1@kafka:9093
      KAFKA_CFG_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CFG_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
      KAFKA_CFG_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092
    healthcheck:
      test: kafka-topics.sh --bootstrap-server localhost:9092 --list | grep orders
      interval: 1s
      retries: 60
  client:
    image: bitnami/kafka:4.0
    depends_on: { kafka: { condition: service_healthy } }
    entrypoint: [bash, -exc]
    command:
      - |
        echo hello | kafka-console-producer.sh --bootstrap-server kafka:9092 --topic orders
        kafka-console-consumer.sh --bootstrap-server kafka:9092 --topic orders \
          --from-beginning --max-messages 1 | grep -x hello
        kafka-topics.sh --bootstrap-server kafka:9092 --describe --topic orders | grep 'PartitionCount: 7'
