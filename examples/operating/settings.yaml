ttl: 30s
backends:
  - redis://a.internal
  - url: rediss://locks@b.internal:6380
    password: ${REDIS_PASSWORD}
    tls: { ca: certs/ca.pem }
  - url: postgres://locks@db.internal/locks
    passwordFile: /run/secrets/postgres
