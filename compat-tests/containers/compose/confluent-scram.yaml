# Edited start scripts add the first user and a setting. An init service adds another user, and ACLs.
services:
  kafka:
    image: confluentinc/cp-kafka:8.0.0
    command:
      - bash
      - -ec
      - |
        cd /etc/confluent/docker
        sed -i '/KAFKA_ZOOKEEPER_CONNECT/d' configure
        sed -i 's/cub zk-ready/echo ignore zk-ready/' ensure
        echo 'echo "super.users=User:admin;User:ANONYMOUS" >> /etc/kafka/kafka.properties' >> configure
        echo "kafka-storage format -g -t $$CLUSTER_ID -c /etc/kafka/kafka.properties \
          --add-scram 'SCRAM-SHA-256=[name=admin,password=secret]'" >> ensure
        exec ./run
    volumes: ["./files/jaas.conf:/etc/kafka/secrets/jaas.conf:ro"]
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LISTENERS: PLAINTEXT://localhost:9091,CLIENT://:9092,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://localhost:9091,CLIENT://kafka:9092
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,CLIENT:SASL_PLAINTEXT
      KAFKA_SASL_ENABLED_MECHANISMS: SCRAM-SHA-256
      KAFKA_AUTHORIZER_CLASS_NAME: org.apache.kafka.metadata.authorizer.StandardAuthorizer
      KAFKA_OPTS: -Djava.security.auth.login.config=/etc/kafka/secrets/jaas.conf
      CLUSTER_ID: b3R0bGEtb24tdGhyZWUtMQ
    healthcheck:
      test: kafka-broker-api-versions --bootstrap-server localhost:9091
      interval: 1s
      retries: 60
  init:
    image: confluentinc/cp-kafka:8.0.0
    depends_on: { kafka: { condition: service_healthy } }
    entrypoint: [bash, -exc]
    command:
      - |
        cat > admin << END
        security.protocol=SASL_PLAINTEXT
        sasl.mechanism=SCRAM-SHA-256
        sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="admin" password="secret";
        END
        set -- --bootstrap-server kafka:9092 --command-config admin
        kafka-topics "$$@" --create --topic orders
        kafka-configs "$$@" --alter --entity-type users --entity-name shop --add-config 'SCRAM-SHA-256=[password=secret]'
        kafka-acls "$$@" --add --allow-principal User:shop --producer --consumer --topic orders --group '*'
  client:
    image: confluentinc/cp-kafka:8.0.0
    depends_on: { init: { condition: service_completed_successfully } }
    entrypoint: [bash, -exc]
    command:
      - |
        cat > shop << END
        security.protocol=SASL_PLAINTEXT
        sasl.mechanism=SCRAM-SHA-256
        sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="shop" password="secret";
        END
        echo hello | kafka-console-producer --bootstrap-server kafka:9092 --topic orders --producer.config shop
        kafka-console-consumer --bootstrap-server kafka:9092 --topic orders --consumer.config shop \
          --from-beginning --max-messages 1 | grep -x hello
        kafka-topics --bootstrap-server kafka:9092 --command-config shop --create --topic other 2>&1 | grep AUTHORIZATION
