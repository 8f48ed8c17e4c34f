# Scrapes the shards for grafana-dashboard.json, which needs the label `shard`. See docs/shards.md, Monitoring.
scrape_configs:
  - job_name: sharelite
    scrape_interval: 15s
    # An operator's token: sharelite token --key keys.json --user prometheus --admin --expires 90d > sharelite.token
    # Remove these two lines if the servers have no --keys.
    authorization:
      credentials_file: sharelite.token
    static_configs:
      # `sharelite serve data --shards 2`: the one address, once for each shard.
      - { targets: ["127.0.0.1:8080"], labels: { shard: "0" } }
      - { targets: ["127.0.0.1:8080"], labels: { shard: "1" } }
      # On several machines, list every node instead, because each one counts only its own work:
      # - { targets: ["10.0.1.1:8080", "10.0.1.2:8080", "10.0.1.3:8080"], labels: { shard: "1" } }
    relabel_configs:
      # A router sends /metrics?shard=N to that shard.
      - { source_labels: [shard], target_label: __param_shard }
