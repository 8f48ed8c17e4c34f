{{- if gt (int .Values.nodes) 1 }}
{{- range $shard := until (int .Values.shards) }}
{{- $name := include "sharelite.shardName" (list $ $shard) }}
{{- $labels := include "sharelite.shardLabels" (list $ $shard) }}
{{- $hosts := include "sharelite.shardHosts" (list $ $shard) | splitList " " }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-{{ $.Values.nodes }}-nodes
  labels: {{- $labels | nindent 4 }}
data:
  {{- range until (len $hosts) }}
  {{ $name }}-{{ . }}.toml: |
    cluster = "{{ printf "%s/%s" $.Release.Namespace $name | sha256sum | trunc 32 }}"
    node = "node-{{ . }}"
    key_file = "/config/cluster.key"
    {{- /* A pod has its full name in /etc/hosts, so it can listen before DNS knows its address. */}}
    {{- range $node, $host := $hosts }}

    [nodes.node-{{ $node }}]
    raft = "{{ $host }}:7400"
    peer = "{{ $host }}:7500"
    url = "http://{{ $host }}:8080"
    {{- end }}
  {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- $labels | nindent 6 }}
{{- end }}
{{- end }}
