# One server at http://127.0.0.1:8080. See docs/deploy.md.
name: sharelite

x-sharelite: &sharelite
  build: ..
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

services:
  # Creates the key for access tokens at the first start.
  setup:
    <<: *sharelite
    entrypoint: [sh, -ec]
    command:
      - test -e /config/keys.json || sharelite token --key /config/keys.json --create --user setup >/dev/null
    volumes: ["config:/config"]

  server:
    <<: *sharelite
    command: serve /data --host 0.0.0.0 --keys /config/keys.json
    depends_on:
      setup: { condition: service_completed_successfully }
    ports: ["127.0.0.1:8080:8080"]
    volumes: ["data:/data", "config:/config:ro"]
    restart: unless-stopped
    stop_grace_period: 1m

volumes:
  config:
  data:
