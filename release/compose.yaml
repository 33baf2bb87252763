# Three brokers in one container, for other containers and for this machine. The first start builds
# the image, unless you have it already. Add --build after a change of the source.
#
#   docker compose -f release/compose.yaml up --wait
#   docker compose -f release/compose.yaml exec kafka milena cluster kill 2
name: milena

services:
  kafka:
    image: milena
    build: ..
    # The name is not ours in any registry, so a pull could fetch somebody else's image.
    pull_policy: never
    environment:
      MILENA_BROKERS: 3
      MILENA_SCHEMA_REGISTRY_PORT: 8081
      # The log has the link, with its token.
      MILENA_UI_PORT: 8092
      # Each further broker uses the next ports.
      KAFKA_ADVERTISED_LISTENERS: HOST://localhost:9092,CONTAINERS://kafka:19092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: HOST:PLAINTEXT,CONTAINERS:PLAINTEXT
    ports:
      - 127.0.0.1:9092-9094:9092-9094
      - 127.0.0.1:8081:8081
      - 127.0.0.1:8092:8092
    volumes:
      - data:/var/lib/kafka/data

  # Put your service here.
  reader:
    image: milena
    pull_policy: never
    command: >-
      kafka-console-consumer --bootstrap-server kafka:19092,kafka:19093,kafka:19094
      --topic orders --group reader --from-beginning
    depends_on:
      kafka:
        condition: service_healthy

volumes:
  data:
