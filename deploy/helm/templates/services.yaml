apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "sharelite.labels" . | nindent 4 }}
spec:
  selector: {{- include "sharelite.labels" . | nindent 4 }}
  ports:
    - { name: http, port: 8080 }
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-nodes
  labels: {{- include "sharelite.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Nodes must find each other to become ready.
  publishNotReadyAddresses: true
  selector: {{- include "sharelite.labels" . | nindent 4 }}
  ports:
    - { name: raft, port: 7400 }
    - { name: peer, port: 7500 }
