# Two listeners, `cub`, and an init service that writes keyed records.
services:
  kafka:
    image: confluentinc/cp-kafka:8.0.0
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LISTENERS: PLAINTEXT://kafka:9092,CONTROLLER://kafka:9093,HOST://0.0.0.0:29092
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092,HOST://localhost:29092
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,HOST:PLAINTEXT
      KAFKA_JMX_PORT: 9101
      CLUSTER_ID: b3R0bGEtb24tdGhyZWUtMQ
    healthcheck:
      test: [CMD, cub, kafka-ready, -b, "kafka:9092", "1", "20"]
      interval: 1s
      retries: 60
  init:
    image: confluentinc/cp-kafka:8.0.0
    depends_on: { kafka: { condition: service_healthy } }
    entrypoint: [bash, -exc]
    command:
      - |
        kafka-topics --bootstrap-server kafka:9092 --create --topic prices
        kafka-configs --bootstrap-server kafka:9092 --entity-type topics --entity-name prices \
          --alter --add-config cleanup.policy=compact
        echo tea:3 | kafka-console-producer --broker-list kafka:9092 --topic prices \
          --property parse.key=true --property key.separator=:
  client:
    image: confluentinc/cp-kafka:8.0.0
    depends_on: { init: { condition: service_completed_successfully } }
    entrypoint: [bash, -exc]
    command:
      - |
        kafka-configs --bootstrap-server kafka:9092 --describe --topic prices | grep cleanup.policy=compact
        kafka-console-consumer --bootstrap-server kafka:9092 --topic prices --from-beginning --max-messages 1 \
          --timeout-ms 60000 --property print.key=true --property key.separator== | grep -x tea=3
