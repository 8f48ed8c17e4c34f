# Required: the image with its tag, such as registry.example/sharelite:0.1.0.
image: ""
imagePullSecrets: []

# 1 for a single server, 3 or 5 for a cluster. It cannot be changed after the installation.
nodes: 3

# Each shard has `nodes` nodes and holds some of the workspaces. More than one needs `assets.url`. After you raise the
# number, run `sharelite shards rebalance`; before you lower it, `sharelite shards drain`. See docs/deploy.md.
shards: 1

# With more than one shard, the Service leads to routers. They have no volumes.
routers:
  replicas: 2
  # The addresses or networks of your Ingress controller. Routers take the client's address from them.
  trustedProxies: []
  resources:
    requests:
      cpu: 250m
      memory: 256Mi

# An existing Secret with `keys.json`, for a cluster also `cluster.key`, and for several shards `shards.key`.
keysSecret: sharelite-keys

# Pages of these origins may use the server, such as https://app.example.
origins: []
# More options of `sharelite serve`.
extraArgs: []

assets:
  # The bucket for the files of projects, such as s3://files/sharelite?region=eu-central-1. It uses the credentials
  # of `backup`. If empty, a single server keeps files on its volume, and a cluster accepts none.
  url: ""

backup:
  # Such as s3://backups/sharelite?region=eu-central-1. Empty for no backup.
  url: ""
  # An existing Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. Not needed if the service account has access.
  credentialsSecret: ""
serviceAccountName: default

# One volume for each node. Use block storage: SQLite is not safe on NFS.
storage:
  size: 10Gi
  className: ""

resources:
  requests:
    cpu: 500m
    memory: 1Gi

ingress:
  # Empty for no Ingress. The controller must pass websockets and bodies of 32 MiB.
  host: ""
  className: ""
  tlsSecret: ""
  annotations: {}

nodeSelector: {}
tolerations: []
clusterDomain: cluster.local
