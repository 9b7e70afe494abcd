# The project's own file on a new volume, with an application's container.
services:
  ottla:
    extends: { file: ../../../docker/compose.yaml, service: ottla }
    ports: !reset []
    environment: { OTTLA_APPLY: /topics.yaml }
    volumes: ["./files/topics.yaml:/topics.yaml:ro"]
  client:
    image: apache/kafka:4.3.1
    depends_on: { ottla: { condition: service_healthy } }
    # Only root and the node's own user and group may look into the data directory.
    user: "0"
    volumes: ["data:/data:ro"]
    entrypoint: [bash, -exc]
    command:
      - |
        until ottla topic describe orders -b ottla:19092; do sleep 0.1; done
        echo hello | kafka-console-producer.sh --bootstrap-server ottla:19092 --topic orders
        kafka-console-consumer.sh --bootstrap-server ottla:19092 --topic orders --group shop \
          --from-beginning --max-messages 1 | grep -x hello
        wget -q -O - --header 'Host: localhost:9404' http://ottla:9404/topics | grep -c orders
        wget -q -O - --header 'Content-Type: application/json' --post-data '{"schema": "\"string\""}' \
          http://ottla:8081/subjects/orders-value/versions | grep '"id":1'
        test "$$(stat -c %u /data/orders-0)" = 10001
        stat -c %a /data | grep '0$$'
volumes:
  data:
