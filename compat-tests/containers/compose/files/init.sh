#!/bin/sh
echo num.partitions=7 >> /opt/bitnami/kafka/config/server.properties
kafka-topics.sh --bootstrap-server localhost:9092 --create --topic orders &
