# The tools for packaging/release; release-in-container builds and runs this. The server's own image is in docker/.
FROM docker.io/library/rust:1.100-trixie
RUN case $(dpkg --print-architecture) in \
        amd64) cross="gcc-aarch64-linux-gnu libc6-dev-arm64-cross" ;; \
        *) cross="gcc-x86-64-linux-gnu libc6-dev-amd64-cross" ;; \
    esac && \
    apt-get update && \
    apt-get install --yes --no-install-recommends $cross python3 rpm && \
    rm -rf /var/lib/apt/lists/*
ENV CARGO_HOME=/cache/cargo
WORKDIR /eider
ENTRYPOINT ["packaging/release", "/release"]
