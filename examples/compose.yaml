services:
  invoices:
    image: registry.example/invoices:1
    command: python3 invoices.py
    depends_on:
      locks: { condition: service_healthy }
    # Lock("invoice:42", address="/run/locks/socket")
    volumes: ["locks:/run/locks"]
  locks:
    build:
      # Put the tarball next to this file first: npm pack /path/to/quorum-lock
      dockerfile_inline: |
        FROM node:24-alpine
        COPY quorum-lock-*.tgz /tmp/
        RUN npm install --global /tmp/quorum-lock-*.tgz ioredis
        ENTRYPOINT ["quorum-lock"]
    # Only containers that mount the volume can reach the socket. Mode 666 lets them connect as any user.
    command: serve --listen /run/locks/socket --socket-mode 666
    healthcheck:
      test: [CMD, test, -S, /run/locks/socket]
      interval: 2s
      start_period: 30s
    environment:
      QUORUM_LOCK_BACKENDS: redis://redis-a,redis://redis-b,redis://redis-c
    restart: always
    stop_grace_period: 1m
    volumes: ["locks:/run/locks"]
volumes:
  locks:
