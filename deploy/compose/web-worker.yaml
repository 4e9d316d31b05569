# An application as web and worker, without a Redis server: docs/embedded.md#dcache-run.
# examples/production/Dockerfile builds its image.
#
#   export SECRET="$(openssl rand -hex 24)"
#   docker compose -f deploy/compose/web-worker.yaml up
services:
  web:
    image: shop:1.0.0
    command:
      - node_modules/.bin/dcache
      - run
      - --data-dir=/data
      - --eviction=none
      - --host=0.0.0.0
      - --port=6379
      - --tls-names=web
      - --tls-only
      - --
      - node
      - server.js
    environment:
      # The image expects a backup, and this instance has a volume instead.
      DCACHE_DISCOVERY: ''
      # OTHER_SECRET is also accepted, during a rotation.
      DCACHE_SECRET: ${SECRET:?set it to 16 or more letters and digits} ${OTHER_SECRET:-}
    # Not 6379: only the worker needs Redis.
    ports: ['3000:3000']
    volumes: ['data:/data']
    healthcheck:
      # The application starts when Redis is ready, and is stopped if Redis fails.
      test: [CMD, node, -e, "net.connect(3000, 'localhost', process.exit)"]
      interval: 10s
      start_period: 60s
    init: true
    restart: unless-stopped
    stop_grace_period: 30s
  # An ordinary Redis client. It gets neither the data directory nor a backup.
  worker:
    image: shop:1.0.0
    command:
      - sh
      - -c
      - node_modules/.bin/dcache certificate --tls-names=web > /tmp/ca.pem && NODE_EXTRA_CA_CERTS=/tmp/ca.pem exec node worker.js
    environment:
      DCACHE_SECRET: ${SECRET} ${OTHER_SECRET:-}
      REDIS_URL: rediss://:${SECRET}@web:6379
    # The health check of the image is for the web server.
    healthcheck: { disable: true }
    # Compose starts it when Redis is ready, and stops it first, so that it can finish its jobs.
    depends_on: { web: { condition: service_healthy } }
    init: true
    restart: unless-stopped
    stop_grace_period: 30s

volumes: { data: {} }
