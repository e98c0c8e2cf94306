# An image with the command `mneme`, for kubernetes.yaml: docker build -f docs/ci/Dockerfile -t REGISTRY/mneme .
FROM debian:bookworm AS build
COPY . /source
RUN apt-get update && apt-get install -y git && git config --global --add safe.directory '*'
RUN rm -rf /source/build && /source/script/build release

FROM debian:bookworm-slim
RUN apt-get update \
    && apt-get install -y --no-install-recommends libboost-context1.74.0 libfmt9 libssl3 libtomlplusplus3 libseccomp2 liburing2 \
    && rm -rf /var/lib/apt/lists/*
COPY --from=build /source/build/release/mneme /usr/local/bin/
