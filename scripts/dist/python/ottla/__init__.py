"""Throw-away Kafka brokers and clusters for tests."""

from ottla.cluster import Cluster, Node, OttlaError, program

__all__ = ["Cluster", "Node", "OttlaError", "program"]
