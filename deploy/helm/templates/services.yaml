apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "sharelite.labels" . | nindent 4 }}
spec:
  selector: {{- include (gt (int .Values.shards) 1 | ternary "sharelite.routerLabels" "sharelite.labels") . | nindent 4 }}
  ports:
    - { name: http, port: 8080 }
{{- range $shard := until (int .Values.shards) }}
{{- $labels := include "sharelite.shardLabels" (list $ $shard) }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "sharelite.shardName" (list $ $shard) }}-nodes
  labels: {{- $labels | nindent 4 }}
spec:
  clusterIP: None
  # Nodes must find each other to become ready.
  publishNotReadyAddresses: true
  selector: {{- $labels | nindent 4 }}
  ports:
    - { name: raft, port: 7400 }
    - { name: peer, port: 7500 }
{{- end }}
