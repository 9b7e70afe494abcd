# A mounted file that a variable overrides, a replaced hook, and topics from OTTLA_APPLY.
services:
  kafka:
    image: apache/kafka:4.3.1
    environment:
      KAFKA_NUM_PARTITIONS: 5
      OTTLA_APPLY: /topics.yaml
    volumes:
      - ./files/server.properties:/mnt/shared/config/server.properties:ro
      - ./files/defaults.sh:/etc/kafka/docker/configureDefaults:ro
      - ./files/topics.yaml:/topics.yaml:ro
    healthcheck:
      test: [CMD, /opt/kafka/bin/kafka-topics.sh, --bootstrap-server, ":9092", --describe, --topic, orders]
      interval: 1s
      retries: 60
  client:
    image: apache/kafka:4.3.1
    depends_on: { kafka: { condition: service_healthy } }
    entrypoint: [bash, -exc]
    command:
      - |
        echo hello | kafka-console-producer.sh --bootstrap-server kafka:9092 --topic orders
        kafka-console-consumer.sh --bootstrap-server kafka:9092 --topic orders \
          --from-beginning --max-messages 1 | grep -x hello
        kafka-topics.sh --bootstrap-server kafka:9092 --describe --topic orders | grep 'PartitionCount: 5.*retention.ms=-1'
        kafka-broker-api-versions.sh --bootstrap-server kafka:9092 | grep 'rack: from-hook'
