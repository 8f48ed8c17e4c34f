{{- if not (has (int .Values.nodes) (list 1 3 5)) }}
{{- fail (printf "nodes: expected 1, 3 or 5, got %v" .Values.nodes) }}
{{- end }}
{{- $isCluster := gt (int .Values.nodes) 1 }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "sharelite.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.nodes }}
  serviceName: {{ .Release.Name }}-nodes
  # A new cluster starts only when all of its nodes are up.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: {{- include "sharelite.labels" . | nindent 6 }}
      # Selectors are immutable, so Kubernetes rejects an upgrade that changes the number of nodes.
      sharelite/nodes: {{ quote .Values.nodes }}
  template:
    metadata:
      labels: {{- include "sharelite.labels" . | nindent 8 }}
        sharelite/nodes: {{ quote .Values.nodes }}
    spec:
      serviceAccountName: {{ quote .Values.serviceAccountName }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "sharelite.labels" . | nindent 20 }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: sharelite
          image: {{ required "image: name the image, such as registry.example/sharelite:0.1.0" .Values.image | quote }}
          args:
            - serve
            # A folder of its own, because a volume may contain lost+found.
            - /data/sharelite
            - --host=0.0.0.0
            - --keys=/config/keys.json
            {{- if $isCluster }}
            - --cluster=/nodes/$(POD_NAME).toml
            {{- end }}
            {{- with .Values.assets.url }}
            - {{ printf "--assets=%s" . | quote }}
            {{- end }}
            {{- with .Values.backup.url }}
            - {{ printf "--backup=%s" . | quote }}
            {{- end }}
            {{- range .Values.origins }}
            - {{ printf "--origin=%s" . | quote }}
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
          {{- with .Values.backup.credentialsSecret }}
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
          resources: {{ toJson .Values.resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
            - { name: keys, mountPath: /config, readOnly: true }
            {{- if $isCluster }}
            - { name: nodes, mountPath: /nodes, readOnly: true }
            {{- end }}
      volumes:
        - name: tmp
          emptyDir: {}
        - name: keys
          secret:
            secretName: {{ quote .Values.keysSecret }}
        {{- if $isCluster }}
        - name: nodes
          configMap:
            name: {{ .Release.Name }}-{{ .Values.nodes }}-nodes
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ quote .Values.storage.size }}
