# The server with the console, the browser client and the demo. See docs/deploy.md.

FROM node:22-trixie-slim AS build
# Debian removes old versions of its packages, so they are not pinned.
# hadolint ignore=DL3008
RUN apt-get update \
    && apt-get install --yes --no-install-recommends ca-certificates python3-venv \
    && rm -rf /var/lib/apt/lists/*
WORKDIR /source
COPY . .
RUN python3 scripts/install.py
# The root file system is read-only later, so the bytecode is compiled now.
RUN python3 -m venv --without-pip /opt/sharelite \
    && .venv/bin/uv pip install --python /opt/sharelite --no-cache --compile-bytecode \
        --require-hashes --constraints scripts/requirements.txt --build-constraints scripts/requirements.txt \
        --requirements pyproject.toml \
    && .venv/bin/uv pip install --python /opt/sharelite --no-cache --compile-bytecode \
        --build-constraints scripts/requirements.txt --no-deps .

FROM debian:trixie-slim
# hadolint ignore=DL3008
RUN apt-get update \
    && apt-get install --yes --no-install-recommends ca-certificates python3 tini \
    && rm -rf /var/lib/apt/lists/* \
    && useradd --uid 10001 --user-group --no-log-init --home-dir /nonexistent --shell /usr/sbin/nologin sharelite \
    && install --directory --owner sharelite --group sharelite /data /config /assets
COPY --from=build /opt/sharelite /opt/sharelite
ENV PATH=/opt/sharelite/bin:$PATH LANG=C.UTF-8
USER 10001:10001
VOLUME ["/data", "/config"]
# Clients; Raft and other traffic between nodes.
EXPOSE 8080 7400 7500
HEALTHCHECK --interval=10s --timeout=5s --start-period=2m \
    CMD ["python", "-c", "import http.client as h; c = h.HTTPConnection('127.0.0.1:8080'); c.request('GET', '/healthz'); exit(c.getresponse().status != 200)"]
ENTRYPOINT ["tini", "--", "sharelite"]
CMD ["serve", "/data", "--host", "0.0.0.0", "--keys", "/config/keys.json"]
