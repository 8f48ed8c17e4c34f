{{- if not (has (int .Values.nodes) (list 1 3 5)) }}
{{- fail (printf "nodes: expected 1, 3 or 5, got %v" .Values.nodes) }}
{{- end }}
{{- $isCluster := gt (int .Values.nodes) 1 }}
{{- $hasShards := gt (int .Values.shards) 1 }}
{{- if or (lt (int .Values.shards) 1) (gt (int .Values.shards) 256) }}
{{- fail (printf "shards: expected a number from 1 to 256, got %v" .Values.shards) }}
{{- end }}
{{- if and $hasShards (not .Values.assets.url) }}
{{- fail "assets.url: all shards need the same bucket, because files stay in it when a workspace moves" }}
{{- end }}
{{- range $shard := until (int .Values.shards) }}
{{- $name := include "sharelite.shardName" (list $ $shard) }}
{{- $labels := include "sharelite.shardLabels" (list $ $shard) }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
spec:
  replicas: {{ $.Values.nodes }}
  serviceName: {{ $name }}-nodes
  # A new cluster starts only when all of its nodes are up.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: {{- $labels | nindent 6 }}
      # Selectors are immutable, so Kubernetes rejects an upgrade that changes the number of nodes.
      sharelite/nodes: {{ quote $.Values.nodes }}
  template:
    metadata:
      labels: {{- $labels | nindent 8 }}
        sharelite/nodes: {{ quote $.Values.nodes }}
    spec:
      serviceAccountName: {{ quote $.Values.serviceAccountName }}
      terminationGracePeriodSeconds: 60
      {{- include "sharelite.pod" $ | nindent 6 }}
      {{- include "sharelite.spread" $labels | nindent 6 }}
      containers:
        - name: sharelite
          {{- include "sharelite.container" $ | nindent 10 }}
          args:
            - serve
            # A folder of its own, because a volume may contain lost+found.
            - /data/sharelite
            - --host=0.0.0.0
            - --keys=/config/keys.json
            {{- if $isCluster }}
            - --cluster=/nodes/$(POD_NAME).toml
            {{- end }}
            {{- if $hasShards }}
            - --shard={{ $shard }}
            - --shard-table=/shards/shards.toml
            {{- end }}
            {{- with $.Values.assets.url }}
            - {{ printf "--assets=%s" . | quote }}
            {{- end }}
            {{- with $.Values.backup.url }}
            - {{ printf "--backup=%s" . | quote }}
            {{- end }}
            {{- range $.Values.origins }}
            - {{ printf "--origin=%s" . | quote }}
            {{- end }}
            {{- range $.Values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
          {{- with $.Values.backup.credentialsSecret }}
          envFrom:
            - secretRef:
                name: {{ quote . }}
          {{- end }}
          ports:
            - { name: http, containerPort: 8080 }
            - { name: raft, containerPort: 7400 }
            - { name: peer, containerPort: 7500 }
          # Up to an hour: a node with an empty volume first copies the projects.
          startupProbe:
            httpGet: { path: /healthz, port: http }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 720
          livenessProbe:
            httpGet: { path: /healthz, port: http }
            timeoutSeconds: 5
            failureThreshold: 6
          # /readyz fails if one project is out of service. A single server must continue to serve the others.
          readinessProbe:
            httpGet: { path: {{ ternary "/readyz" "/healthz" $isCluster }}, port: http }
            periodSeconds: 5
            timeoutSeconds: 5
          resources: {{ toJson $.Values.resources }}
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
            - { name: keys, mountPath: /config, readOnly: true }
            {{- if $isCluster }}
            - { name: nodes, mountPath: /nodes, readOnly: true }
            {{- end }}
            {{- if $hasShards }}
            - { name: shards, mountPath: /shards, readOnly: true }
            {{- end }}
      volumes:
        - name: tmp
          emptyDir: {}
        - name: keys
          secret:
            secretName: {{ quote $.Values.keysSecret }}
        {{- if $isCluster }}
        - name: nodes
          configMap:
            name: {{ $name }}-{{ $.Values.nodes }}-nodes
        {{- end }}
        {{- if $hasShards }}
        - name: shards
          configMap:
            name: {{ $.Release.Name }}-shards
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $.Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ quote $.Values.storage.size }}
{{- end }}
