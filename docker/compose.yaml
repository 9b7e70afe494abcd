# One node: docker compose -f docker/compose.yaml up --wait
#   localhost:9092          for programs on this machine
#   ottla:19092             for other services, with `depends_on: { ottla: { condition: service_healthy } }`
#   http://localhost:9404   the console
#   http://localhost:8081   the schema registry, if the variable OTTLA_REGISTRY is set
services:
  ottla:
    build:
      context: ..
      dockerfile: docker/Dockerfile
    image: ottla:0.7.0
    command: >-
      serve
      --config=/server.properties
      --override=listeners=PLAINTEXT://:9092,INTERNAL://:19092,CONTROLLER://127.0.0.1:9093
      --override=advertised.listeners=PLAINTEXT://localhost:9092,INTERNAL://ottla:19092
      --override=listener.security.protocol.map=PLAINTEXT:PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT
      --override=inter.broker.listener.name=INTERNAL
      --metrics=:9404
      --console
      ${OTTLA_REGISTRY:+--registry=:8081}
    ports:
      # Nothing has a login here, so only this machine gets these ports.
      - "127.0.0.1:9092:9092"
      - "127.0.0.1:9404:9404"
      - "127.0.0.1:${OTTLA_REGISTRY:+8081}:8081"
    volumes:
      - ./server.properties:/server.properties:ro
      - data:/data
    healthcheck:
      test: ["CMD", "/ottla", "cluster", "quorum", "-b", "ottla:19092", "--timeout", "3s"]
      interval: 2s
      start_period: 1m
    stop_grace_period: 60s
    restart: unless-stopped
volumes:
  data:
