# An image with only the command. See docs/platforms.md.
FROM rust:1.95-alpine AS build
RUN apk add --no-cache bash ca-certificates musl-dev
WORKDIR /src
COPY . .
RUN target=$(rustc --print host-tuple) \
    && SOURCE_DATE_EPOCH=0 release/run "$target" build \
    && install -D "target/$target/dist/milena" /image/usr/bin/milena \
    && install -D -m 644 /etc/ssl/certs/ca-certificates.crt /image/etc/ssl/certs/ca-certificates.crt \
    && install -d -m 1777 /image/tmp \
    && mkdir /data

FROM scratch
COPY --from=build /image /
COPY --from=build --chown=65532:65532 /data /data
USER 65532:65532
ENV PATH=/usr/bin MILENA_DATA=/data
EXPOSE 9092
ENTRYPOINT ["milena"]
CMD ["broker", "--from-env", "--host", "0.0.0.0"]
