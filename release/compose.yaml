# Three brokers in one container, for other containers and for this machine. See docs/platforms.md.
#
#   docker compose -f release/compose.yaml up --build
#   docker compose -f release/compose.yaml exec kafka milena cluster kill 2
name: milena

services:
  kafka:
    build: ..
    # Each broker uses the next ports.
    command: [broker, --from-env, --brokers, "3", --topic, "orders:6"]
    environment:
      KAFKA_LISTENERS: HOST://0.0.0.0:9092,CONTAINERS://0.0.0.0:19092
      KAFKA_ADVERTISED_LISTENERS: HOST://localhost:9092,CONTAINERS://kafka:19092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: HOST:PLAINTEXT,CONTAINERS:PLAINTEXT
    ports:
      - 127.0.0.1:9092-9094:9092-9094
    volumes:
      - data:/data
    healthcheck:
      test: [CMD, milena, -b, "localhost:9092,localhost:9093,localhost:9094", topics, describe, orders]
      interval: 2s
      retries: 30

  # Put your service here.
  reader:
    build: ..
    command: [-b, "kafka:19092,kafka:19093,kafka:19094", consume, -t, orders, -g, reader, -o, beginning]
    depends_on:
      kafka:
        condition: service_healthy

volumes:
  data:
