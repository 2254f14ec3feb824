# The servers for docs/start.md. They have no passwords, so their ports are only published on 127.0.0.1.
#
#   docker compose -f compose-servers.yaml up -d --wait
#   docker compose -f compose-servers.yaml stop redis      # locking continues without it
#   docker compose -f compose-servers.yaml down --volumes  # deletes all data
name: quorum-lock

services:
  # The protected data.
  postgres:
    image: postgres:15
    environment: { POSTGRES_HOST_AUTH_METHOD: trust }
    healthcheck: { test: [CMD, pg_isready, --host=127.0.0.1, --username=postgres], interval: 1s, retries: 60 }
    ports: ["127.0.0.1:5432:5432"]

  # The quorum.
  redis:
    image: redis:7
    command: [redis-server, --save, "", --protected-mode, "no", --maxmemory, 512mb]
    ports: ["127.0.0.1:6379:6379"]
  etcd:
    image: quay.io/coreos/etcd:v3.5.16
    command:
      - etcd
      - --data-dir=/etcd-data
      - --listen-client-urls=http://0.0.0.0:2379
      - --advertise-client-urls=http://127.0.0.1:2379
      - --auto-compaction-retention=1h
    # Clients take etcd for durable, so its data must outlive its container.
    volumes: ["etcd-data:/etcd-data"]
    ports: ["127.0.0.1:2379:2379"]
  memcached:
    image: memcached:1.6.38
    user: nobody
    # Without these flags, an eviction or a flush_all could delete a lock.
    command: [memcached, --disable-evictions, --disable-flush-all, --memory-limit=512]
    ports: ["127.0.0.1:11211:11211"]

volumes:
  etcd-data:
