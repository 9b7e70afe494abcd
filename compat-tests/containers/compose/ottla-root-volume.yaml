# The project's own file on a volume that root has written.
services:
  init:
    image: ottla:${VERSION}
    environment: { OTTLA_USER: 0 }
    command: [format, --config=/server.properties, --standalone, --cluster-id=b3R0bGEtb24tdGhyZWUtMQ]
    volumes: ["data:/data"]
  ottla:
    extends: { file: ../../../docker/compose.yaml, service: ottla }
    ports: !reset []
    depends_on: { init: { condition: service_completed_successfully } }
  client:
    image: apache/kafka:4.3.1
    depends_on: { ottla: { condition: service_healthy } }
    # Only root and the node's own user and group may look into the data directory.
    user: "0"
    volumes: ["data:/data:ro"]
    entrypoint: [bash, -exc]
    command:
      - |
        echo hello | kafka-console-producer.sh --bootstrap-server ottla:19092 --topic orders
        kafka-console-consumer.sh --bootstrap-server ottla:19092 --topic orders \
          --from-beginning --max-messages 1 | grep -x hello
        ottla cluster id -b ottla:19092 | grep b3R0bGEtb24tdGhyZWUtMQ
        test "$$(stat -c %u /data/orders-0)" = 0
        stat -c %a /data | grep '0$$'
volumes:
  data:
