{{- /* The parts that the server's pods and the jobs share. */ -}}
{{- define "eider.container" -}}
name: eider
image: {{ .Values.image | quote }}
{{- with .Values.imagePullPolicy }}
imagePullPolicy: {{ . }}
{{- end }}
env:
  - {name: EIDER_CONFIG, value: /etc/eider/eider.toml}
  - {name: CREDENTIALS_DIRECTORY, value: /run/eider/secrets}
  - name: EIDER_CLUSTER__ADDRESS
    valueFrom: {fieldRef: {fieldPath: status.podIP}}
  # Kubernetes tells a pod its zone from 1.35 on; before, this is empty.
  - name: EIDER_CLUSTER__ZONE
    valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
  {{- if (.Values.programs).image }}
  - {name: PATH, value: "/usr/local/bin:/usr/bin:/bin:/programs/bin"}
  {{- end }}
  {{- if and (.Values.backup).schedule (not (get ((.Values.config.alerts).thresholds | default dict) "backup-overdue")) }}
  - {name: EIDER_ALERTS__THRESHOLDS__BACKUP-OVERDUE, value: {{ include "eider.backupOverdue" .Values.backup.schedule | quote }}}
  {{- end }}
  {{- with .Values.pod.container.env }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- with .Values.pod.container.envFrom }}
envFrom:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{ include "eider.containerLimits" . }}
{{- end -}}

{{- /* The threshold of `backup-overdue` for a cron schedule. It errs on the long side, to raise no false alert. */ -}}
{{- define "eider.backupOverdue" -}}
{{- $schedule := regexReplaceAll `\s+` (trim .) " " | replace "?" "*" -}}
{{- $hours := mul 367 24 -}}
{{- if regexMatch `^(@hourly|@daily|@midnight|\S+ \S+ \* \* \*)$` $schedule -}}
{{- $hours = 36 -}}
{{- else if regexMatch `^(@weekly|\S+ \S+ \S+ \* ([^*]|\*/)\S*)$` $schedule -}}
{{- $hours = mul 8 24 -}}
{{- else if regexMatch `^(@monthly|\S+ \S+ (\*|0?[1-9]|1\d|2[0-8])([-,/]\S+)? \* \*)$` $schedule -}}
{{- $hours = mul 32 24 -}}
{{- end -}}
{{- mul $hours 3600 -}}
{{- end -}}

{{- define "eider.containerLimits" -}}
{{- /* The default is not in values.yaml, where Helm would merge it with a user's limits, which may be lower. */ -}}
resources:
  {{- .Values.pod.container.resources | default (dict "requests" (dict "cpu" "100m" "memory" "128Mi")) | toYaml | nindent 2 }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end -}}

{{- define "eider.volumeMounts" -}}
- {name: data, mountPath: /var/lib/eider}
- {name: config, mountPath: /etc/eider}
- {name: secrets, mountPath: /run/eider/secrets}
- {name: tmp, mountPath: /tmp}
{{- range $index, $path := keys .Values.volumes | sortAlpha }}
- {name: further-{{ $index }}, mountPath: {{ quote $path }}}
{{- end }}
{{- end -}}

{{- /* All mounted volumes except `data`. */ -}}
{{- define "eider.volumes" -}}
- name: config
  configMap: {name: {{ include "eider.name" . }}{{ if .Values.files }}, defaultMode: 0555{{ end }}}
- name: secrets
  projected:
    defaultMode: 0440
    sources:
      {{- range $option, $place := .Values.secrets }}
      {{- $parts := splitn "/" 2 $place }}
      - secret:
          name: {{ quote $parts._0 }}
          items: [{key: {{ $parts._1 | default $option | quote }}, path: {{ quote $option }}}]
      {{- else }} []
      {{- end }}
- name: tmp
  emptyDir: {}
{{- range $index, $path := keys .Values.volumes | sortAlpha }}
- name: further-{{ $index }}
  {{- toYaml (get $.Values.volumes $path) | nindent 2 }}
{{- end }}
{{- end -}}
