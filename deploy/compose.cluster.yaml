# Three nodes at http://127.0.0.1:8081, 8082 and 8083, with their files and a backup in an S3 store. See docs/deploy.md.
name: sharelite-cluster

x-credentials: &credentials
  AWS_ACCESS_KEY_ID: sharelite
  AWS_SECRET_ACCESS_KEY: ${S3_SECRET:?set it to a password of your choice in deploy/.env}

x-sharelite: &sharelite
  build: ..
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-node: &node
  <<: *sharelite
  environment:
    <<: *credentials
    SHARELITE_ASSETS: s3://backups/files?endpoint=http://s3-store:8333&path-style=yes
    SHARELITE_BACKUP: s3://backups/sharelite?endpoint=http://s3-store:8333&path-style=yes
  depends_on:
    setup: { condition: service_completed_successfully }
  restart: unless-stopped
  stop_grace_period: 1m

services:
  s3-store:
    image: chrislusf/seaweedfs:4.18
    command: server -s3 -dir=/data -ip=s3-store -volume.max=0 -master.volumeSizeLimitMB=256
    environment: *credentials
    volumes: ["backup:/data"]
    restart: unless-stopped

  # Creates the bucket, the keys and the configuration of the nodes at the first start.
  setup:
    <<: *sharelite
    environment:
      <<: *credentials
      AWS_ENDPOINT_URL: http://s3-store:8333
      # Wait for the store to start.
      AWS_RETRY_MODE: standard
      AWS_MAX_ATTEMPTS: "20"
    entrypoint: [sh, -ec]
    command:
      - |
        test -e /config/c.toml && exit
        python -c "import boto3; s3 = boto3.client('s3'); s3.list_buckets()['Buckets'] or s3.create_bucket(Bucket='backups')"
        sharelite token --key /config/keys.json --create --user setup >/dev/null
        sharelite cluster init /config --node a=node-a --node b=node-b --node c=node-c
    depends_on: [s3-store]
    volumes: ["config:/config"]

  node-a:
    <<: *node
    command: serve /data --host 0.0.0.0 --keys /config/keys.json --cluster /config/a.toml
    ports: ["127.0.0.1:8081:8080"]
    volumes: ["data-a:/data", "config:/config:ro"]

  node-b:
    <<: *node
    command: serve /data --host 0.0.0.0 --keys /config/keys.json --cluster /config/b.toml
    ports: ["127.0.0.1:8082:8080"]
    volumes: ["data-b:/data", "config:/config:ro"]

  node-c:
    <<: *node
    command: serve /data --host 0.0.0.0 --keys /config/keys.json --cluster /config/c.toml
    ports: ["127.0.0.1:8083:8080"]
    volumes: ["data-c:/data", "config:/config:ro"]

volumes:
  backup:
  config:
  data-a:
  data-b:
  data-c:
