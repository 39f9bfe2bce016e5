# A whole cell in containers on a network of its own: etcd, three metadata servers,
# eight chunk servers. `make up` builds the images, starts it and waits; `make down`
# takes it away, its data with it. Works with docker-compose 1.27 and later, and with
# the plugin of version 2.
#
# All metadata servers are started alike: they find each other in etcd, and the first
# three that are listed there form the cell. The service ca creates a CA and one
# certificate for each role, and exits. Nothing is published to the host; run commands in
# a metadata server's container, which has an administrator's credentials:
#
#   docker exec strake-meta-1 /strake status
#   docker exec strake-meta-1 /strake volume create demo --size 1GiB

x-server: &server
  image: "${STRAKE_IMAGE:-strake:latest}"
  restart: unless-stopped
  stop_grace_period: 30s
  networks: [cell]
  read_only: true
  cap_drop: [ALL]
  depends_on: [ca, etcd] # they are started first, not waited for: a name that is not there yet may take seconds to be refused
  security_opt: ["no-new-privileges:true"]

x-environment: &environment
  STRAKE_CELL: etcd://etcd:2379/demo

x-meta: &meta
  <<: *server
  command: [meta, serve, --dir, /var/lib/strake, --listen, "0.0.0.0:7400", --bootstrap, "3"]

x-chunkd: &chunkd
  <<: *server
  command: [chunkd, serve, --device, /var/lib/strake, --listen, "0.0.0.0:7410"]

networks:
  cell:
    internal: true

services:
  # A server that starts before this has finished exits, and is restarted.
  ca:
    image: "${STRAKE_IMAGE:-strake:latest}"
    container_name: "${STRAKE_PROJECT:-strake}-ca"
    network_mode: none
    read_only: true
    cap_drop: [ALL]
    command: [ca, init, --name, compose, --credentials, /etc/strake/credentials]
    volumes:
      - &meta-credentials "meta-credentials:/etc/strake/credentials/meta"
      - &chunk-credentials "chunk-credentials:/etc/strake/credentials/chunk"
      - &admin-credentials "admin-credentials:/etc/strake/credentials/admin"

  etcd:
    image: "${STRAKE_ETCD_IMAGE:-strake-etcd:latest}"
    container_name: "${STRAKE_PROJECT:-strake}-etcd"
    hostname: etcd
    restart: unless-stopped
    networks: [cell]
    command: [--name, etcd, --data-dir, /var/lib/etcd, --listen-client-urls, "http://0.0.0.0:2379",
      --advertise-client-urls, "http://etcd:2379", --log-level, warn]
    volumes: ["etcd:/var/lib/etcd"]

  meta-1:
    <<: *meta
    container_name: "${STRAKE_PROJECT:-strake}-meta-1"
    hostname: meta-1
    environment: {<<: *environment, STRAKE_META_ADVERTISE: "meta-1:7400"}
    volumes: ["meta-1:/var/lib/strake", *meta-credentials, *admin-credentials]

  meta-2:
    <<: *meta
    container_name: "${STRAKE_PROJECT:-strake}-meta-2"
    hostname: meta-2
    environment: {<<: *environment, STRAKE_META_ADVERTISE: "meta-2:7400"}
    volumes: ["meta-2:/var/lib/strake", *meta-credentials, *admin-credentials]

  meta-3:
    <<: *meta
    container_name: "${STRAKE_PROJECT:-strake}-meta-3"
    hostname: meta-3
    environment: {<<: *environment, STRAKE_META_ADVERTISE: "meta-3:7400"}
    volumes: ["meta-3:/var/lib/strake", *meta-credentials, *admin-credentials]

  chunkd-1:
    <<: *chunkd
    container_name: "${STRAKE_PROJECT:-strake}-chunkd-1"
    hostname: chunkd-1
    environment: {<<: *environment, STRAKE_CHUNKD_ADVERTISE: "chunkd-1:7410", STRAKE_CHUNKD_ADVERTISE_CONTROL: "chunkd-1:8410"}
    volumes: ["chunkd-1:/var/lib/strake", *chunk-credentials]

  chunkd-2:
    <<: *chunkd
    container_name: "${STRAKE_PROJECT:-strake}-chunkd-2"
    hostname: chunkd-2
    environment: {<<: *environment, STRAKE_CHUNKD_ADVERTISE: "chunkd-2:7410", STRAKE_CHUNKD_ADVERTISE_CONTROL: "chunkd-2:8410"}
    volumes: ["chunkd-2:/var/lib/strake", *chunk-credentials]

  chunkd-3:
    <<: *chunkd
    container_name: "${STRAKE_PROJECT:-strake}-chunkd-3"
    hostname: chunkd-3
    environment: {<<: *environment, STRAKE_CHUNKD_ADVERTISE: "chunkd-3:7410", STRAKE_CHUNKD_ADVERTISE_CONTROL: "chunkd-3:8410"}
    volumes: ["chunkd-3:/var/lib/strake", *chunk-credentials]

  chunkd-4:
    <<: *chunkd
    container_name: "${STRAKE_PROJECT:-strake}-chunkd-4"
    hostname: chunkd-4
    environment: {<<: *environment, STRAKE_CHUNKD_ADVERTISE: "chunkd-4:7410", STRAKE_CHUNKD_ADVERTISE_CONTROL: "chunkd-4:8410"}
    volumes: ["chunkd-4:/var/lib/strake", *chunk-credentials]

  chunkd-5:
    <<: *chunkd
    container_name: "${STRAKE_PROJECT:-strake}-chunkd-5"
    hostname: chunkd-5
    environment: {<<: *environment, STRAKE_CHUNKD_ADVERTISE: "chunkd-5:7410", STRAKE_CHUNKD_ADVERTISE_CONTROL: "chunkd-5:8410"}
    volumes: ["chunkd-5:/var/lib/strake", *chunk-credentials]

  chunkd-6:
    <<: *chunkd
    container_name: "${STRAKE_PROJECT:-strake}-chunkd-6"
    hostname: chunkd-6
    environment: {<<: *environment, STRAKE_CHUNKD_ADVERTISE: "chunkd-6:7410", STRAKE_CHUNKD_ADVERTISE_CONTROL: "chunkd-6:8410"}
    volumes: ["chunkd-6:/var/lib/strake", *chunk-credentials]

  chunkd-7:
    <<: *chunkd
    container_name: "${STRAKE_PROJECT:-strake}-chunkd-7"
    hostname: chunkd-7
    environment: {<<: *environment, STRAKE_CHUNKD_ADVERTISE: "chunkd-7:7410", STRAKE_CHUNKD_ADVERTISE_CONTROL: "chunkd-7:8410"}
    volumes: ["chunkd-7:/var/lib/strake", *chunk-credentials]

  chunkd-8:
    <<: *chunkd
    container_name: "${STRAKE_PROJECT:-strake}-chunkd-8"
    hostname: chunkd-8
    environment: {<<: *environment, STRAKE_CHUNKD_ADVERTISE: "chunkd-8:7410", STRAKE_CHUNKD_ADVERTISE_CONTROL: "chunkd-8:8410"}
    volumes: ["chunkd-8:/var/lib/strake", *chunk-credentials]

volumes:
  meta-credentials:
  chunk-credentials:
  admin-credentials:
  etcd:
  meta-1:
  meta-2:
  meta-3:
  chunkd-1:
  chunkd-2:
  chunkd-3:
  chunkd-4:
  chunkd-5:
  chunkd-6:
  chunkd-7:
  chunkd-8:
