# Users from a JAAS file in the mounted folder.
services:
  kafka:
    image: bitnami/kafka:4.0
    volumes: ["./files/jaas.conf:/bitnami/kafka/config/kafka_jaas.conf:ro"]
    environment:
      KAFKA_CFG_NODE_ID: 1
      KAFKA_CFG_PROCESS_ROLES: broker,controller
      KAFKA_CFG_CONTROLLER_QUORUM_VOTERS: 1@kafka:9093
      KAFKA_CFG_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CFG_LISTENERS: PLAINTEXT://localhost:9091,CLIENT://:9092,CONTROLLER://:9093
      KAFKA_CFG_ADVERTISED_LISTENERS: PLAINTEXT://localhost:9091,CLIENT://kafka:9092
      KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,CLIENT:SASL_PLAINTEXT
    healthcheck:
      test: kafka-topics.sh --bootstrap-server localhost:9091 --describe --under-replicated-partitions
      interval: 1s
      retries: 60
  client:
    image: bitnami/kafka:4.0
    depends_on: { kafka: { condition: service_healthy } }
    entrypoint: [bash, -exc]
    command:
      - |
        cat > shop << END
        security.protocol=SASL_PLAINTEXT
        sasl.mechanism=PLAIN
        sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="shop" password="secret";
        END
        echo hello | kafka-console-producer.sh --bootstrap-server kafka:9092 --topic orders --command-config shop
        kafka-console-consumer.sh --bootstrap-server kafka:9092 --topic orders --command-config shop \
          --from-beginning --max-messages 1 | grep -x hello
        sed s/secret/wrong/ shop > wrong
        kafka-topics.sh --bootstrap-server kafka:9092 --command-config wrong --list 2>&1 | grep -i 'invalid username or password'
