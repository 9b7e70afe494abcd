# Three nodes, each broker and controller: docker compose -f docker/cluster.yaml up
# From this machine: 127.0.0.1:9092, 9094, 9096. From other containers: ottla-1:19092, and so on.
# If the variable OTTLA_REGISTRY is set, they serve a schema registry at 127.0.0.1:8081, 8082 and 8083.
# Kill one and see the others go on: docker compose -f docker/cluster.yaml kill ottla-2
x-node: &node
  image: ottla:0.7.0
  pull_policy: never
  stop_grace_period: 60s
x-format: &format
  <<: *node
  # Every node is formatted with the same cluster id, once.
  command: ["format", "--cluster-id", "b3R0bGEtb24tdGhyZWUtMQ", "--config", "/server.properties", "--ignore-formatted"]
x-serve: &serve
  <<: *node
  command: serve --config /server.properties ${OTTLA_REGISTRY:+--registry=:8081}
  restart: unless-stopped
  healthcheck:
    test: ["CMD", "/ottla", "cluster", "quorum", "-b", "127.0.0.1:19092", "--timeout", "3s"]
    interval: 5s
    start_period: 1m
services:
  format-1:
    <<: *format
    # Only this service builds the image: builds of one tag at the same time fail.
    build: { context: .., dockerfile: docker/Dockerfile }
    volumes: ["data-1:/data"]
    configs: [{ source: node-1, target: /server.properties }]
  format-2: { <<: *format, volumes: ["data-2:/data"], configs: [{ source: node-2, target: /server.properties }] }
  format-3: { <<: *format, volumes: ["data-3:/data"], configs: [{ source: node-3, target: /server.properties }] }
  ottla-1:
    <<: *serve
    depends_on: { format-1: { condition: service_completed_successfully } }
    ports: ["127.0.0.1:9092:9092", "127.0.0.1:${OTTLA_REGISTRY:+8081}:8081"]
    volumes: ["data-1:/data"]
    configs: [{ source: node-1, target: /server.properties }]
  ottla-2:
    <<: *serve
    depends_on: { format-2: { condition: service_completed_successfully } }
    ports: ["127.0.0.1:9094:9094", "127.0.0.1:${OTTLA_REGISTRY:+8082}:8081"]
    volumes: ["data-2:/data"]
    configs: [{ source: node-2, target: /server.properties }]
  ottla-3:
    <<: *serve
    depends_on: { format-3: { condition: service_completed_successfully } }
    ports: ["127.0.0.1:9096:9096", "127.0.0.1:${OTTLA_REGISTRY:+8083}:8081"]
    volumes: ["data-3:/data"]
    configs: [{ source: node-3, target: /server.properties }]
volumes:
  data-1:
  data-2:
  data-3:
# A power cut of this machine hits all replicas at once. So each node syncs a record before it acknowledges it.
configs:
  node-1:
    content: |
      process.roles=broker,controller
      node.id=1
      controller.quorum.voters=1@ottla-1:9093,2@ottla-2:9093,3@ottla-3:9093
      controller.listener.names=CONTROLLER
      listener.security.protocol.map=CONTROLLER:PLAINTEXT,INTERNAL:PLAINTEXT,EXTERNAL:PLAINTEXT
      inter.broker.listener.name=INTERNAL
      listeners=INTERNAL://0.0.0.0:19092,EXTERNAL://0.0.0.0:9092,CONTROLLER://0.0.0.0:9093
      advertised.listeners=INTERNAL://ottla-1:19092,EXTERNAL://127.0.0.1:9092
      log.dirs=/data
      log.flush.interval.messages=1
  node-2:
    content: |
      process.roles=broker,controller
      node.id=2
      controller.quorum.voters=1@ottla-1:9093,2@ottla-2:9093,3@ottla-3:9093
      controller.listener.names=CONTROLLER
      listener.security.protocol.map=CONTROLLER:PLAINTEXT,INTERNAL:PLAINTEXT,EXTERNAL:PLAINTEXT
      inter.broker.listener.name=INTERNAL
      listeners=INTERNAL://0.0.0.0:19092,EXTERNAL://0.0.0.0:9094,CONTROLLER://0.0.0.0:9093
      advertised.listeners=INTERNAL://ottla-2:19092,EXTERNAL://127.0.0.1:9094
      log.dirs=/data
      log.flush.interval.messages=1
  node-3:
    content: |
      process.roles=broker,controller
      node.id=3
      controller.quorum.voters=1@ottla-1:9093,2@ottla-2:9093,3@ottla-3:9093
      controller.listener.names=CONTROLLER
      listener.security.protocol.map=CONTROLLER:PLAINTEXT,INTERNAL:PLAINTEXT,EXTERNAL:PLAINTEXT
      inter.broker.listener.name=INTERNAL
      listeners=INTERNAL://0.0.0.0:19092,EXTERNAL://0.0.0.0:9096,CONTROLLER://0.0.0.0:9093
      advertised.listeners=INTERNAL://ottla-3:19092,EXTERNAL://127.0.0.1:9096
      log.dirs=/data
      log.flush.interval.messages=1
