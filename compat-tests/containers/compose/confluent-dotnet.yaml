# The kind of start that Testcontainers for .NET makes: a ZooKeeper in the broker's container, a listener CONTROLLER
# beside it, and a comma at the end of the advertised listeners.
services:
  kafka:
    image: confluentinc/cp-kafka:8.0.0
    environment:
      KAFKA_BROKER_ID: 1
      KAFKA_NODE_ID: 1
      KAFKA_ZOOKEEPER_CONNECT: localhost:2181
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@localhost:9094
      KAFKA_LISTENERS: PLAINTEXT://:9092,BROKER://:9093,CONTROLLER://:9094
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: BROKER:PLAINTEXT,CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: BROKER
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
    entrypoint: [bash, -c]
    command:
      - |
        echo > /etc/confluent/docker/ensure
        zookeeper-server-start zookeeper.properties &
        export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka:9092,BROKER://kafka:9093,
        exec /etc/confluent/docker/run
  client:
    image: confluentinc/cp-kafka:8.0.0
    depends_on: [kafka]
    entrypoint: [bash, -exc]
    command:
      - |
        echo hello | kafka-console-producer --bootstrap-server kafka:9092 --topic orders
        kafka-console-consumer --bootstrap-server kafka:9092 --topic orders --from-beginning --max-messages 1 \
          | grep -x hello
