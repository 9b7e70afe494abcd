# A mounted file, and no variables.
services:
  kafka:
    image: bitnami/kafka:4.0
    volumes: ["data:/bitnami/kafka", "./files/server.properties:/bitnami/kafka/config/server.properties:ro"]
    healthcheck:
      test: kafka-metadata-quorum.sh --bootstrap-server localhost:9092 describe --status
      interval: 1s
      retries: 60
  client:
    image: bitnami/kafka:4.0
    depends_on: { kafka: { condition: service_healthy } }
    volumes: ["data:/volume:ro"]
    entrypoint: [bash, -exc]
    command:
      - |
        echo hello | kafka-console-producer.sh --bootstrap-server kafka:9092 --topic orders
        kafka-console-consumer.sh --bootstrap-server kafka:9092 --topic orders \
          --from-beginning --max-messages 1 | grep -x hello
        kafka-topics.sh --bootstrap-server kafka:9092 --describe --topic orders | grep retention.ms=-1
        test -d /volume/data/orders-0
volumes:
  data:
