# An image that can stand in for the Kafka images of Apache, Confluent and Bitnami. See
# docs/image.md.
#
#   docker build -t milena .
#
# This file also has to work with Docker's classic builder and with Podman, so it does without cache
# mounts, `COPY --chmod` and the other additions of BuildKit.

# Both images must have the same release of Debian, because the command links its C library. Their
# registry is named because Podman has no default one.
ARG BASE=docker.io/library/debian:bookworm-slim

FROM docker.io/library/rust:1.95.0-slim-bookworm AS build
WORKDIR /src

# With this variable, rustup ignores rust-toolchain.toml, for which it would download rustfmt and
# Clippy. The version in that file must still be the one of the image.
ENV RUSTUP_TOOLCHAIN=$RUST_VERSION
COPY rust-toolchain.toml ./
RUN grep --quiet --line-regexp --fixed-strings "channel = \"$RUST_VERSION\"" rust-toolchain.toml \
    || { echo "Dockerfile: Rust $RUST_VERSION differs from rust-toolchain.toml" >&2; exit 1; }

# Cargo needs every member of the workspace, even though the command uses only `crates`.
COPY Cargo.toml Cargo.lock ./
COPY crates crates
COPY examples examples
COPY interop interop
COPY xtask xtask
# The intermediate files are removed, because each build would leave them in the engine's cache.
RUN cargo build --locked --release -p milena-cli --features dist \
    && install -D target/release/milena /out/milena \
    && rm -rf target

COPY LICENSE-APACHE ./
COPY release/licenses release/licenses
COPY release/third-party-licenses release/
RUN release/third-party-licenses "$(rustc --print host-tuple)" >/out/LICENSE-THIRD-PARTY

# A release replaces this stage with a folder that has these two files, and then nothing is
# compiled: `docker build --build-context command=FOLDER .`
FROM scratch AS command
COPY --from=build /out/milena /out/LICENSE-THIRD-PARTY /

FROM $BASE

RUN apt-get update \
    && apt-get install --yes --no-install-recommends ca-certificates netcat-openbsd \
    && rm -rf /var/lib/apt/lists/* \
    && useradd --uid 1000 --user-group --home-dir /var/lib/milena appuser

COPY release/image /opt/milena
COPY LICENSE-APACHE LICENSE-MIT /usr/share/doc/milena/
COPY --from=command /LICENSE-THIRD-PARTY /usr/share/doc/milena/
# COPY keeps the permissions of the clone. After `umask 077`, only root could read these files.
RUN chmod -R u=rwX,go=rX /opt/milena /usr/share/doc/milena && /opt/milena/install
# The command comes last, because it changes most often.
COPY --from=command /milena /usr/bin/milena

USER 1000:1000
# Fails the build if a finished command is not executable, or is for another CPU or C library.
RUN milena --version

WORKDIR /var/lib/milena
# A link to the directory in which the broker keeps its records, so that `milena` in the container
# finds the broker without -b.
ENV MILENA_DATA=/var/lib/milena/data
VOLUME /var/lib/kafka/data
# There is no EXPOSE, because on Podman, Testcontainers for Node would wait until that port is
# published, although it uses another one.

# A compose file with a check of its own inherits the start period. During that period, Docker 25
# and later check only every 5 s, but older engines would reject the option that changes this.
HEALTHCHECK --interval=2s --timeout=5s --start-period=60s CMD ["/opt/milena/bin/health"]
# There is no ENTRYPOINT, because Testcontainers and compose files replace the command with a script
# of their own.
CMD ["/etc/kafka/docker/run"]
