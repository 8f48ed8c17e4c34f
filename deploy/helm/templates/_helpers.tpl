{{- define "sharelite.labels" -}}
app.kubernetes.io/name: sharelite
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}
