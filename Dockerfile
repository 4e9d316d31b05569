# syntax=docker/dockerfile:1
# The server and its command line, from the sources here:
#
#   docker build -t dcache:0.10.0 .
#   docker run --rm -p 127.0.0.1:9200:9200 dcache:0.10.0 --http --grpc --serf-addr 0.0.0.0:9000 --standalone --insecure
#
# The data is in memory. To keep it in a volume, add -v NAME:/data before the image, and --in-memory=false after it.
# Bound to an address that others reach, it starts only with TLS, with tokens, or with --insecure: docs/security.md.
ARG NODE_IMAGE=node:24-slim

FROM ${NODE_IMAGE} AS build
WORKDIR /src
COPY package.json package-lock.json tsconfig.base.json ./
COPY packages packages
COPY test/package.json test/
RUN npm ci --ignore-scripts --no-audit --no-fund && npx tsc -b packages/server packages/embedded packages/client \
  && node packages/lua/dist/build/main.js
# The same folder again, with nothing but what runs: with --workspace, npm leaves what is there.
RUN rm -rf node_modules && npm ci --ignore-scripts --omit=dev --no-audit --no-fund --workspace packages/server --workspace packages/client \
  && find packages -name '*.test.*' -delete \
  && rm -rf packages/*/src packages/*/test packages/bcache packages/sim packages/testing

FROM ${NODE_IMAGE}
ENV NODE_ENV=production DCACHE_DATA_DIR=/data
WORKDIR /app
COPY --from=build /src/node_modules node_modules
COPY --from=build /src/packages packages
RUN ln -s /app/packages/server/bin/dcache.js /usr/local/bin/dcache \
  && ln -s /app/packages/client/bin/dcache-client.js /usr/local/bin/dcache-client \
  && install -d -o node -g node /data
USER node
VOLUME /data
# Clients and Raft; gossip.
EXPOSE 9200 9000/tcp 9000/udp
HEALTHCHECK --interval=10s --timeout=3s --start-period=10s CMD ["node", "/app/packages/server/bin/healthcheck.js"]
ENTRYPOINT ["dcache"]
CMD ["--help"]
