{{- if gt (int .Values.nodes) 1 }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-{{ .Values.nodes }}-nodes
  labels: {{- include "sharelite.labels" . | nindent 4 }}
data:
  {{- range until (int .Values.nodes) }}
  {{ $.Release.Name }}-{{ . }}.toml: |
    cluster = "{{ printf "%s/%s" $.Release.Namespace $.Release.Name | sha256sum | trunc 32 }}"
    node = "node-{{ . }}"
    key_file = "/config/cluster.key"
    {{- range until (int $.Values.nodes) }}
    {{- /* A pod has its full name in /etc/hosts, so it can listen before DNS knows its address. */}}
    {{- $host := printf "%s-%d.%s-nodes.%s.svc.%s" $.Release.Name . $.Release.Name $.Release.Namespace $.Values.clusterDomain }}

    [nodes.node-{{ . }}]
    raft = "{{ $host }}:7400"
    peer = "{{ $host }}:7500"
    url = "http://{{ $host }}:8080"
    {{- end }}
  {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "sharelite.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "sharelite.labels" . | nindent 6 }}
{{- end }}
