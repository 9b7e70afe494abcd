# No health check: the init service counts on kafka-topics to wait for a node that starts late.
services:
  kafka:
    image: confluentinc/cp-kafka:8.0.0
    command: sh -c 'sleep 5 && exec /etc/confluent/docker/run'
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_AUTO_CREATE_TOPICS_ENABLE: "false"
      CLUSTER_ID: b3R0bGEtb24tdGhyZWUtMQ
  init:
    image: confluentinc/cp-kafka:8.0.0
    depends_on: [kafka]
    entrypoint: [bash, -exc]
    command:
      - |
        kafka-topics --bootstrap-server kafka:9092 --list
        kafka-topics --bootstrap-server kafka:9092 --create --topic orders --partitions 1 --replication-factor 1
  client:
    image: confluentinc/cp-kafka:8.0.0
    depends_on: { init: { condition: service_completed_successfully } }
    entrypoint: [bash, -exc]
    command:
      - |
        echo hello | kafka-console-producer --bootstrap-server kafka:9092 --topic orders
        kafka-console-consumer --bootstrap-server kafka:9092 --topic orders \
          --from-beginning --max-messages 1 | grep -x hello
