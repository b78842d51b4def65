{{- /* The new image validates the new configuration before an upgrade changes anything. Stopping the servers needs no check. */ -}}
{{- $mode := .Values.configCheck | default "options" -}}
{{- if and (ne $mode "none") (int .Values.replicas) (not (.Values.maintenance).enabled) -}}
{{- $readsSecrets := eq $mode "secrets" -}}
{{- $container := include "eider.container" . | fromYaml -}}
{{- $volumes := dict -}}
{{- if $readsSecrets -}}
{{- /* Only volumes that can hold secrets: a claim may be attached to the server's node. */ -}}
{{- range include "eider.volumes" . | fromYamlArray -}}
{{- if or .secret .projected .csi }}{{ $_ := set $volumes .name . }}{{ end -}}
{{- end -}}
{{- else -}}
{{- /* The same upgrade, or the first sync of Argo CD, may create these Secrets and ConfigMaps after the job. */ -}}
{{- range concat $container.env ($container.envFrom | default list) -}}
{{- with or .secretRef .configMapRef (.valueFrom).secretKeyRef (.valueFrom).configMapKeyRef -}}
{{- $_ := set . "optional" true -}}
{{- end -}}
{{- end -}}
{{- end -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "eider.name" . }}-config-check
  labels:
    {{- include "eider.labels" . | nindent 4 }}
  annotations:
    # Not pre-rollback: if that hook fails, Helm leaves the release pending, and refuses all upgrades.
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  # Fails a job whose image or Secret is missing, within Helm's default timeout.
  activeDeadlineSeconds: 280
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels:
        app.kubernetes.io/name: {{ include "eider.application" . }}-config-check
        app.kubernetes.io/instance: {{ .Release.Name | quote }}
        # The proxy of a service mesh would keep the job from completing.
        sidecar.istio.io/inject: "false"
      annotations:
        linkerd.io/inject: disabled
        # The ConfigMap still has the old file.
        eider/file: {{ include "eider.config" . | toJson }}
    spec:
      restartPolicy: Never
      enableServiceLinks: false
      {{- with include "eider.serviceAccount" . }}
      {{- /* The upgrade that creates the ServiceAccount does so only after this job. */}}
      {{- if or (not ($.Values.serviceAccount).create) (lookup "v1" "ServiceAccount" $.Release.Namespace .) }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      {{- end }}
      {{- with pick .Values.pod.spec "automountServiceAccountToken" "imagePullSecrets" "nodeSelector" "priorityClassName" "securityContext" "tolerations" }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- with (.Values.pod.spec.affinity).nodeAffinity }}
      affinity: {nodeAffinity: {{ toJson . }}}
      {{- end }}
      containers:
        - {{- omit $container "resources" | toYaml | nindent 10 }}
          args: [config, check{{ if not $readsSecrets }}, --no-files{{ end }}]
          # Not the server's requests, which may not fit on a node twice.
          resources: {requests: {cpu: 100m, memory: 128Mi}, limits: {cpu: 500m, memory: 128Mi}}
          volumeMounts:
            {{- range include "eider.volumeMounts" . | fromYamlArray }}
            {{- if or (eq .name "config" "secrets") (hasKey $volumes .name) }}
            - {{ toJson . }}
            {{- end }}
            {{- end }}
      volumes:
        - name: config
          downwardAPI:
            items: [{path: eider.toml, fieldRef: {fieldPath: "metadata.annotations['eider/file']"}}]
        {{- range $volumes }}
        - {{ toJson . }}
        {{- else }}
        # With --no-files, a secret's file must exist, but is not read.
        - name: secrets
          downwardAPI:
            items:
              {{- range $option, $_ := .Values.secrets }}
              - {path: {{ quote $option }}, fieldRef: {fieldPath: metadata.name}}
              {{- else }} []
              {{- end }}
        {{- end }}
{{- end }}
