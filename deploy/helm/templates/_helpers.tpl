{{- define "sharelite.labels" -}}
app.kubernetes.io/name: sharelite
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- /*
The next three take `(list $ number)`. Shard 0 has the names and labels of an installation without shards, so adding
shards keeps its volumes. Its selectors are immutable and must not match the other pods, which therefore have other names.
*/}}
{{- define "sharelite.shardName" -}}
{{- (first .).Release.Name }}{{ with last . }}-shard-{{ . }}{{ end }}
{{- end }}

{{- define "sharelite.shardLabels" -}}
{{- if last . -}}
app.kubernetes.io/name: sharelite-shard
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
sharelite/shard: {{ last . | quote }}
{{- else }}
{{- include "sharelite.labels" (first .) }}
{{- end }}
{{- end }}

{{- /* The host names of the shard's nodes, separated by spaces. */}}
{{- define "sharelite.shardHosts" -}}
{{- $root := first . }}
{{- $name := include "sharelite.shardName" . }}
{{- range until (int $root.Values.nodes) }}
{{- if . }} {{ end }}
{{- printf "%s-%d.%s-nodes.%s.svc.%s" $name . $name $root.Release.Namespace $root.Values.clusterDomain }}
{{- end }}
{{- end }}

{{- define "sharelite.routerLabels" -}}
app.kubernetes.io/name: sharelite-router
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- /* What the specifications of all pods have in common. */}}
{{- define "sharelite.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
securityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
{{- end }}

{{- define "sharelite.container" -}}
image: {{ required "image: name the image, such as registry.example/sharelite:0.1.0" .Values.image | quote }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}

{{- /* Prefers different machines for the pods with the given labels. */}}
{{- define "sharelite.spread" -}}
affinity:
  podAntiAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm:
          topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels: {{- . | nindent 14 }}
{{- end }}
