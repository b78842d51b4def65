# Compiles Eider and builds its image. Run it from the top of the repository:
#
#   docker build --file docker/Dockerfile --tag eider:0.7.0 .

FROM docker.io/library/rust:1.100-trixie AS build
# The cargo profile. `dist` adds link-time optimisation, and needs more memory to compile; see docs/develop/building.md.
ARG EIDER_PROFILE=release
# The commit that `eider --version` shows.
ARG EIDER_COMMIT=
WORKDIR /eider
COPY . .
# Cargo compares only times. Without `touch`, it would reuse the cached crates of another checkout that was built more recently.
RUN --mount=type=cache,target=/usr/local/cargo/registry --mount=type=cache,target=/eider/target,sharing=locked \
    find raft-store server web -type f -exec touch {} + && \
    binary=$(packaging/build-binary) && \
    docker/image-files "$(uname -m)" "$binary" /image && \
    chown 65532:65532 /image/eider-data

# These settings repeat nix/image.json, which a Dockerfile cannot read. tests/image checks that they are the same.
FROM scratch
COPY --from=build /image /
LABEL org.opencontainers.image.licenses=Apache-2.0 org.opencontainers.image.title=Eider
ENV PATH=/usr/bin:/bin SSL_CERT_FILE=/etc/ssl/certs/ca-bundle.crt
USER 65532:65532
WORKDIR /
VOLUME /eider-data
EXPOSE 80 3478 3478/udp 5222 5223 5269 5270 5349 5443
HEALTHCHECK --start-period=7m CMD ["eider", "status"]
STOPSIGNAL SIGTERM
ENTRYPOINT ["eider"]
