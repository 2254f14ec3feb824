version: 2
updates:
  - package-ecosystem: npm
    # The root's lockfile also covers test/extras.
    directories: [/, /bench]
    schedule:
      interval: weekly
    groups:
      minor-updates:
        update-types: [minor, patch]
    ignore:
      # These aliases are the oldest versions that we support.
      - dependency-name: "ioredis-*"
      - dependency-name: "mongodb-*"
      - dependency-name: "mysql2-*"
      - dependency-name: "pg-8*"
      - dependency-name: "redis-3"
      - dependency-name: "redis-4"
      - dependency-name: "redis-5"
      # The types must not promise more than the oldest Node that we support.
      - dependency-name: "@types/node"
        update-types: ["version-update:semver-major"]
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
