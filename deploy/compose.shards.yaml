# Two shards behind a router at http://127.0.0.1:8080. See docs/deploy.md.
name: sharelite-shards

x-sharelite: &sharelite
  build: ..
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-server: &server
  <<: *sharelite
  environment:
    SHARELITE_ASSETS: /assets
    SHARELITE_SHARD_TABLE: /config/shards.toml
  depends_on:
    setup: { condition: service_completed_successfully }
  restart: unless-stopped
  stop_grace_period: 1m

services:
  # Creates the keys at the first start, and adds new shards to the table.
  setup:
    <<: *sharelite
    entrypoint: [sh, -ec]
    command:
      - |
        test -e /config/keys.json || sharelite token --key /config/keys.json --create --user setup >/dev/null
        sharelite shards init /config/shards.toml --shard 0=http://shard-0:8080 --shard 1=http://shard-1:8080
    volumes: ["config:/config"]

  shard-0:
    <<: *server
    command: serve /data --host 0.0.0.0 --keys /config/keys.json --shard 0
    volumes: ["data-0:/data", "assets:/assets", "config:/config:ro"]

  shard-1:
    <<: *server
    command: serve /data --host 0.0.0.0 --keys /config/keys.json --shard 1
    volumes: ["data-1:/data", "assets:/assets", "config:/config:ro"]

  router:
    <<: *server
    command: route /config/shards.toml --host 0.0.0.0
    ports: ["127.0.0.1:8080:8080"]
    volumes: ["config:/config:ro"]

  # Gives each shard in the table the same number of slots.
  rebalance:
    <<: *sharelite
    entrypoint: [sh, -ec]
    command:
      - |
        token=$$(sharelite token --key /config/keys.json --user setup --admin)
        SHARELITE_TOKEN=$$token sharelite shards --url http://router:8080 rebalance
    depends_on: [router]
    volumes: ["config:/config:ro"]

volumes:
  assets:
  config:
  data-0:
  data-1:
