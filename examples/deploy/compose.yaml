# Three NATS servers and three members on one machine, to try a cluster.
x-nats: &nats
  image: nats:2.15
  command: [--config, /etc/nats/nats.conf]
  restart: always

x-member: &member
  build: .
  environment:
    NATS_URL: nats://nats-1:4222,nats://nats-2:4222,nats://nats-3:4222
    REPLICAS: "3"
    # In the container's own layer, since NATS has all data.
    PERDURE_PATH: /home/node/orders
    PERDURE_CREATE_CLUSTER: ${PERDURE_CREATE_CLUSTER:-false}
    ZONE: this-machine # otherwise each container counts as a host of its own
  depends_on: [nats-1, nats-2, nats-3]
  restart: always
  stop_grace_period: 35s

services:
  nats-1:
    <<: *nats
    environment: { SERVER_NAME: nats-1 }
    volumes: ["./nats.conf:/etc/nats/nats.conf:ro", "nats-1:/data"]
    ports: ["127.0.0.1:4222:4222"]
  nats-2:
    <<: *nats
    environment: { SERVER_NAME: nats-2 }
    volumes: ["./nats.conf:/etc/nats/nats.conf:ro", "nats-2:/data"]
  nats-3:
    <<: *nats
    environment: { SERVER_NAME: nats-3 }
    volumes: ["./nats.conf:/etc/nats/nats.conf:ro", "nats-3:/data"]
  orders-1: *member
  orders-2: *member
  orders-3: *member

volumes: { nats-1: {}, nats-2: {}, nats-3: {} }
