{{- /* Removed in maintenance mode and not suspended: the pods of finished jobs would block the deletion of a member's claim. */ -}}
{{- if and (.Values.backup).schedule (not (.Values.maintenance).enabled) -}}
{{- $name := include "eider.name" . -}}
apiVersion: batch/v1
kind: CronJob
metadata:
  # The name of a CronJob can have 52 characters.
  name: {{ $name | trunc 45 | trimSuffix "-" }}-backup
  labels:
    {{- include "eider.labels" . | nindent 4 }}
spec:
  schedule: {{ .Values.backup.schedule | quote }}
  suspend: {{ eq (int .Values.replicas) 0 }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      # A job that stays pending would otherwise never fail, and would block all later ones.
      activeDeadlineSeconds: 43200
      template:
        metadata:
          # Not the servers' labels, by which the Services and the disruption budget would select this pod.
          labels:
            app.kubernetes.io/name: {{ include "eider.application" . }}-backup
            app.kubernetes.io/instance: {{ .Release.Name | quote }}
        spec:
          restartPolicy: Never
          enableServiceLinks: false
          # The job reaches the first server through the control socket on its volume, so it must run on the same node.
          affinity:
            podAffinity:
              requiredDuringSchedulingIgnoredDuringExecution:
                - topologyKey: kubernetes.io/hostname
                  labelSelector:
                    matchLabels: {statefulset.kubernetes.io/pod-name: {{ $name }}-0}
          {{- with include "eider.serviceAccount" . }}
          serviceAccountName: {{ quote . }}
          {{- end }}
          {{- with pick .Values.pod.spec "automountServiceAccountToken" "imagePullSecrets" "priorityClassName" "securityContext" "tolerations" }}
          {{- toYaml . | nindent 10 }}
          {{- end }}
          containers:
            - {{- omit (include "eider.container" . | fromYaml) "resources" | toYaml | nindent 14 }}
              # Not the server's requests, which may not fit on its node twice. The job only copies the server's backup.
              resources: {requests: {cpu: 100m, memory: 128Mi}, limits: {cpu: 500m, memory: 512Mi}}
              args:
                - backup
                - --keep={{ int (.Values.backup.keep | default 14) }}
                {{- $uploads := .Values.backup.uploads }}
                {{- if kindIs "bool" $uploads | ternary $uploads (include "eider.jobReachesUploads" .) }}
                - --uploads
                {{- end }}
                - /backups
              volumeMounts:
                {{- include "eider.volumeMounts" . | nindent 16 }}
                - {name: backups, mountPath: /backups}
          volumes:
            {{- include "eider.volumes" . | nindent 12 }}
            - name: data
              persistentVolumeClaim: {claimName: data-{{ $name }}-0}
            - name: backups
              {{- toYaml .Values.backup.volume | nindent 14 }}
{{- end }}

{{- /* Not empty if the job shares the upload directory with the first server. A cluster has no default directory. */ -}}
{{- define "eider.jobReachesUploads" -}}
{{- $uploads := .Values.config.uploads | default dict -}}
{{- $default := hasKey .Values.secrets "cluster.join_secret" | ternary "" "/var/lib/eider/uploads" -}}
{{- $directory := $uploads.directory | default $default -}}
{{- $isShared := hasPrefix "/var/lib/eider/" (print $directory "/") -}}
{{- range $path, $volume := .Values.volumes -}}
{{- if hasPrefix (print (clean $path) "/") (print $directory "/") -}}
{{- $isShared = not (or (hasKey $volume "emptyDir") (hasKey $volume "ephemeral")) -}}
{{- end -}}
{{- end -}}
{{- if and $isShared (not ($uploads.bucket).name) }}true{{ end -}}
{{- end -}}
