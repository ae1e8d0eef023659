# Builds the same image as `cargo xtask image`, with Docker: docker build --tag quorate .
FROM rust:1.95-bookworm AS build
# Node runs wasm-opt, which shrinks the web UI.
COPY --from=node:20-bookworm-slim /usr/local/bin /usr/local/bin
COPY --from=node:20-bookworm-slim /usr/local/lib/node_modules /usr/local/lib/node_modules
WORKDIR /source
COPY . .
# --build-arg FLAGS=--trial builds in minutes, but the server is unoptimised and has no web UI.
ARG FLAGS=
# The build context has no .git: --build-arg QUORATE_COMMIT=$(git rev-parse --short HEAD) names the commit in `--version`.
ARG QUORATE_COMMIT=
RUN cargo xtask image --root /image $FLAGS && mv /image/data /data

FROM scratch
LABEL org.opencontainers.image.title="quorate" \
      org.opencontainers.image.description="A replicated key-value store that stays available while nodes fail" \
      org.opencontainers.image.licenses="MIT OR Apache-2.0"
COPY --from=build /image /
# /data must not exist before this step, because an existing directory keeps its owner.
COPY --from=build --chown=65532:65532 /data /data
ENV PATH=/usr/bin QUORATE_LISTEN=0.0.0.0 QUORATE_DATA_DIR=/data
USER 65532:65532
WORKDIR /data
VOLUME /data
# The Redis ports are closed unless QUORATE_REDIS_PORT=6379 and QUORATE_REDIS_EVENTUAL_PORT=6380 are set.
EXPOSE 8080/tcp 6379/tcp 6380/tcp
HEALTHCHECK CMD ["/usr/bin/quorate", "health"]
ENTRYPOINT ["/usr/bin/quorate"]
CMD ["serve"]
