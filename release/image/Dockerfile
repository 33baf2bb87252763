# An image that can stand in for the Kafka images of Apache, Confluent and Bitnami. See docs/image.md.
#
# Build it with `release/run TARGET image`, which puts the command and its licences beside these files.
ARG BASE=docker.io/library/debian:bookworm-slim
FROM $BASE

RUN apt-get update \
    && apt-get install --yes --no-install-recommends ca-certificates netcat-openbsd \
    && rm -rf /var/lib/apt/lists/* \
    && useradd --uid 1000 --user-group --home-dir /var/lib/milena appuser
COPY bin /opt/milena/bin
COPY docker /opt/milena/docker
COPY install /opt/milena/install
RUN /opt/milena/install
COPY licenses /usr/share/doc/milena
COPY milena /usr/bin/milena

USER 1000:1000
WORKDIR /var/lib/milena
# A link to the directory in which the broker keeps its records, so that `milena` in the container finds the broker without -b.
ENV MILENA_DATA=/var/lib/milena/data
VOLUME /var/lib/kafka/data
# There is no EXPOSE, because on Podman, Testcontainers for Node would wait until that port is published, although it uses another one.
HEALTHCHECK --interval=1s --timeout=5s --start-period=60s CMD ["/opt/milena/bin/health"]
# There is no ENTRYPOINT, because Testcontainers and compose files replace the command with a script of their own.
CMD ["/etc/kafka/docker/run"]
