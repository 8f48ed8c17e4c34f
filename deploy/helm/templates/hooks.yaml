{{- define "sharelite.hook" }}
{{- $root := .root }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $root.Release.Name }}-{{ .name }}
  annotations:
    helm.sh/hook: {{ .hook }}
    # A Job that has failed stays, because its log has the reason.
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      {{- include "sharelite.pod" $root | nindent 6 }}
      containers:
        - name: sharelite
          {{- include "sharelite.container" $root | nindent 10 }}
          command: [sh, -ec]
          args:
            - |
              SHARELITE_TOKEN=$(sharelite token --key /config/keys.json --user helm --admin)
              export SHARELITE_TOKEN
              sharelite shards --url=http://{{ $root.Release.Name }}:8080 {{ .command }}
          resources: {{ toJson $root.Values.routers.resources }}
          volumeMounts:
            - { name: keys, mountPath: /config, readOnly: true }
      volumes:
        - name: keys
          secret:
            secretName: {{ quote $root.Values.keysSecret }}
{{- end }}

{{- /* New shards own no slots. Not after upgrades: that would fill a shard that is being drained. */}}
{{- if gt (int .Values.shards) 1 }}
{{- include "sharelite.hook" (dict "root" . "name" "rebalance" "hook" "post-install" "command" "rebalance --wait=1h") }}
{{- end }}

{{- /* An upgrade that removes shards stops unless they are empty. */}}
{{- $removed := list }}
{{- range until 256 }}
{{- if eq . (add (int $.Values.shards) (len $removed) | int) }}
{{- if lookup "v1" "Service" $.Release.Namespace (printf "%s-nodes" (include "sharelite.shardName" (list $ .))) }}
{{- $removed = append $removed . }}
{{- end }}
{{- end }}
{{- end }}
{{- with $removed }}
{{- $command := printf "drain --check %s" (join " " .) }}
{{- include "sharelite.hook" (dict "root" $ "name" "drain-first" "hook" "pre-upgrade" "command" $command) }}
{{- end }}
