{{- if gt (int .Values.shards) 1 }}
{{- $labels := include "sharelite.routerLabels" . }}
# Its name never changes, so running shards and routers notice a new table without a restart.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-shards
  labels: {{- $labels | nindent 4 }}
data:
  shards.toml: |
    key_file = "/config/shards.key"

    [shards]
    {{- range until (int .Values.shards) }}
    {{ . }} = [
      {{- range include "sharelite.shardHosts" (list $ .) | splitList " " }}
      "http://{{ . }}:8080",
      {{- end }}
    ]
    {{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}-router
  labels: {{- $labels | nindent 4 }}
spec:
  replicas: {{ .Values.routers.replicas }}
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    metadata:
      labels: {{- $labels | nindent 8 }}
    spec:
      {{- include "sharelite.pod" . | nindent 6 }}
      {{- include "sharelite.spread" $labels | nindent 6 }}
      containers:
        - name: router
          {{- include "sharelite.container" . | nindent 10 }}
          args: [route, /shards/shards.toml, --host=0.0.0.0]
          {{- with .Values.routers.trustedProxies }}
          env:
            - { name: FORWARDED_ALLOW_IPS, value: {{ join "," . | quote }} }
          {{- end }}
          ports:
            - { name: http, containerPort: 8080 }
          livenessProbe:
            httpGet: { path: /healthz, port: http }
            timeoutSeconds: 5
            failureThreshold: 6
          # A router is ready if it reaches any shard.
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 5
            timeoutSeconds: 5
          resources: {{ toJson .Values.routers.resources }}
          volumeMounts:
            - { name: keys, mountPath: /config, readOnly: true }
            - { name: shards, mountPath: /shards, readOnly: true }
      volumes:
        - name: keys
          secret:
            secretName: {{ quote .Values.keysSecret }}
            # A router verifies no tokens, so it does not get their keys.
            items: [{ key: shards.key, path: shards.key }]
        - name: shards
          configMap:
            name: {{ .Release.Name }}-shards
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}-router
  labels: {{- $labels | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- $labels | nindent 6 }}
{{- end }}
