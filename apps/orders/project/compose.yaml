# The service as a cluster: three NATS servers, two members and a proxy. Its secrets and settings come from .env.
# If you have orders already, move them first: see node_modules/perdure/docs/orders/cluster.md.
x-nats: &nats
  image: nats:2.15-alpine
  command: [nats-server, --config, /nats.conf]
  configs: [nats.conf]
  healthcheck:
    test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:8222/healthz"]
    interval: 2s
    start_period: 60s
  restart: unless-stopped

x-member: &member
  build: .
  env_file: .env
  environment:
    SHOP_TOKEN: ${SHOP_TOKEN:?set it in .env}
    STAFF_TOKEN: ${STAFF_TOKEN:?set it in .env}
    NATS_URL: nats://${NATS_TOKEN:?set it in .env}@nats-1:4222,nats://nats-2:4222,nats://nats-3:4222
    PERDURE_CLUSTER_NAME: ${PERDURE_CLUSTER_NAME:-perdure}
    # A cluster that is restored under another name needs empty directories.
    PERDURE_PATH: /data/${PERDURE_CLUSTER_NAME:-perdure}
    REPLICAS: "3"
    # One member owns the shard, and the other is its standby. More shards take a restore.
    SHARDS: ${SHARDS:-1}
    # Otherwise each container counts as a machine of its own.
    ZONE: this-machine
    # The wait for a silent owner. With less, an owner is replaced while it only changes its NATS server.
    MEMBER_AWAY_SECONDS: ${MEMBER_AWAY_SECONDS:-4}
    # Each member returns with its volume, so the other waits for it instead of making new copies of its shards.
    RESTART_WAIT_SECONDS: ${RESTART_WAIT_SECONDS:-120}
    # The continuous backup is only for a single process.
    REPLICA_URL: ""
    HOST: 0.0.0.0
    PORT: "3000"
    PROBE_PORT: "9464"
    DRAIN_SECONDS: "5"
  # With an empty disk, a member first loads all orders. It counts as healthy as soon as the image's check passes.
  healthcheck: { start_period: 1h }
  depends_on:
    nats-1: { condition: service_healthy }
    nats-2: { condition: service_healthy }
    nats-3: { condition: service_healthy }
  restart: unless-stopped
  stop_grace_period: 40s

services:
  nats-1:
    <<: *nats
    environment: { SERVER_NAME: nats-1 }
    volumes: ["nats-1:/data"]
    # For the command line.
    ports: ["127.0.0.1:4222:4222"]
  nats-2: { <<: *nats, environment: { SERVER_NAME: nats-2 }, volumes: ["nats-2:/data"] }
  nats-3: { <<: *nats, environment: { SERVER_NAME: nats-3 }, volumes: ["nats-3:/data"] }
  orders-1: { <<: *member, volumes: ["orders-1:/data"] }
  orders-2: { <<: *member, volumes: ["orders-2:/data"] }
  proxy:
    image: caddy:2
    command: [caddy, run, --config, /Caddyfile]
    configs: [Caddyfile]
    # Plain HTTP, for your own proxy with TLS.
    ports: ["127.0.0.1:3000:3000"]
    restart: unless-stopped

volumes: { nats-1: {}, nats-2: {}, nats-3: {}, orders-1: {}, orders-2: {} }

configs:
  nats.conf:
    content: |
      server_name: $$SERVER_NAME
      listen: 0.0.0.0:4222
      http: 0.0.0.0:8222
      authorization { token: "${NATS_TOKEN}" }
      jetstream { store_dir: "/data", sync_interval: always }
      cluster {
        name: main
        # Half of MEMBER_AWAY_SECONDS. With the default, servers keep dead connections long after a partition.
        ping_interval: 2s
        listen: 0.0.0.0:6222
        authorization { user: route, password: "${NATS_TOKEN}" }
        routes: [
          "nats://route:${NATS_TOKEN}@nats-1:6222"
          "nats://route:${NATS_TOKEN}@nats-2:6222"
          "nats://route:${NATS_TOKEN}@nats-3:6222"
        ]
      }
  Caddyfile:
    content: |
      {
        admin off
        servers {
          trusted_proxies static private_ranges
        }
      }
      (members) {
        to orders-1:3000 orders-2:3000
        health_uri /readyz
        health_port 9464
        health_interval 1s
        lb_try_duration 10s
      }
      :3000 {
        # A dead member never answers. A live one may queue a purchase for 10 s, and wait 10 s for its verdict.
        reverse_proxy /orders* {
          import members
          transport http {
            dial_timeout 2s
            response_header_timeout 25s
          }
        }
        # Erasures and imports may take longer.
        reverse_proxy {
          import members
        }
      }
