# A file that had a separate ZooKeeper, after the change that docs/containers.md shows.
services:
  kafka:
    image: confluentinc/cp-kafka:8.0.0
    environment:
      KAFKA_BROKER_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LISTENERS: PLAINTEXT://:29092,HOST://:9092,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:29092,HOST://localhost:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT,CONTROLLER:PLAINTEXT
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
  client:
    image: confluentinc/cp-kafka:8.0.0
    depends_on: [kafka]
    entrypoint: [bash, -exc]
    command:
      - |
        echo hello | kafka-console-producer --bootstrap-server kafka:29092 --topic orders
        kafka-console-consumer --bootstrap-server kafka:29092 --topic orders --from-beginning --max-messages 1 \
          | grep -x hello
