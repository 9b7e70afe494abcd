#!/bin/sh
export KAFKA_BROKER_RACK=from-hook
