{{- include "eider.checks" . -}}
{{- $name := include "eider.name" . -}}
{{- $config := include "eider.config" . | trim -}}
{{- /* `helm upgrade --reuse-values` does not add new defaults, so every template must allow newer values to be missing. */ -}}
{{- $maintenance := (.Values.maintenance).enabled -}}
{{- $programs := (.Values.programs).image -}}
{{- $backups := and $maintenance (.Values.backup).volume -}}
{{- $stopDelay := include "eider.stopDelay" . | int -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels:
    {{- include "eider.labels" . | nindent 4 }}
data:
  eider.toml: |
    {{- $config | nindent 4 }}
  {{- range $file, $text := .Values.files }}
  {{ quote $file }}: {{ toJson $text }}
  {{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels:
    {{- include "eider.labels" . | nindent 4 }}
spec:
  {{- if $maintenance }}
  # One pod only: a rolling update would leave the other servers running, and only one node can mount the backup volume.
  replicas: 1
  ordinals: {start: {{ int .Values.maintenance.pod }}}
  {{- else if and (.Values.autoscaling).maxReplicas (int .Values.replicas) }}
  # Without this field, Kubernetes would scale to one pod, which has no majority.
  replicas: {{ lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "replicas" 0 | max .Values.replicas }}
  {{- else }}
  replicas: {{ .Values.replicas }}
  {{- end }}
  serviceName: {{ $name }}-members
  # Members wait for one another: none may have to be ready before the next is started.
  podManagementPolicy: Parallel
  # So long a majority takes to be steady again.
  minReadySeconds: 15
  selector:
    matchLabels:
      {{- include "eider.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "eider.selector" . | nindent 8 }}
        {{- with .Values.pod.labels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        # Another configuration makes new pods.
        eider/configuration: {{ sha256sum $config }}
        {{- with .Values.files }}
        eider/files: {{ toJson . | sha256sum }}
        {{- end }}
        {{- with .Values.pod.annotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      # The variables of a Service called eider would be taken for options of the server.
      enableServiceLinks: false
      {{- if not .Values.pod.spec.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
        - maxSkew: 1
          topologyKey: {{ . }}
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "eider.selector" $ | nindent 14 }}
        {{- end }}
      {{- end }}
      {{- $spec := .Values.pod.spec }}
      {{- if not (or .Values.pod.sidecars $spec.initContainers $spec.hostPID (hasKey $spec "shareProcessNamespace")) }}
      # The pause container then reaps the orphans of hook programs. Not with sidecars, which could read the server's secrets.
      shareProcessNamespace: true
      {{- end }}
      {{- if not (hasKey $spec "terminationGracePeriodSeconds") }}
      terminationGracePeriodSeconds: {{ include "eider.stopSeconds" . | add $stopDelay }}
      {{- end }}
      {{- with include "eider.serviceAccount" . }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      {{- toYaml (omit $spec "initContainers" "serviceAccountName") | nindent 6 }}
      {{- if or $programs $spec.initContainers }}
      initContainers:
        {{- if $programs }}
        - name: programs
          image: {{ quote $programs }}
          # -d keeps hard links, of which BusyBox has hundreds.
          command: [cp, -dfR, {{ print (.Values.programs.directory | default "/bin") "/." | quote }}, /programs/bin]
          {{- include "eider.containerLimits" . | nindent 10 }}
          volumeMounts: [{name: programs, mountPath: /programs}]
        {{- end }}
        {{- with $spec.initContainers }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- end }}
      containers:
        - {{- include "eider.container" . | nindent 10 }}
          {{- if $maintenance }}
          args: [idle]
          {{- else }}
          args: [serve]
          ports:
            - {name: members, containerPort: {{ include "eider.membersPort" . }}}
            - {name: health, containerPort: {{ include "eider.healthPort" . }}}
          readinessProbe:
            httpGet: {path: /readyz, port: health}
            periodSeconds: 5
            timeoutSeconds: 3
          # It answers from the first moment on, also while the server waits for its database or catches up.
          livenessProbe:
            httpGet: {path: /healthz, port: health}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          {{- if $stopDelay }}
          # The pod stays ready meanwhile, because kube-proxy forwards to a terminating pod only while its probe succeeds.
          lifecycle:
            preStop: {sleep: {seconds: {{ $stopDelay }}}}
          {{- end }}
          {{- end }}
          volumeMounts:
            {{- include "eider.volumeMounts" . | nindent 12 }}
            {{- if $programs }}
            - {name: programs, mountPath: /programs, readOnly: true}
            {{- end }}
            {{- if $backups }}
            - {name: backups, mountPath: /backups}
            {{- end }}
        {{- if and .Values.pod.sidecars (not $maintenance) }}
        {{- toYaml .Values.pod.sidecars | nindent 8 }}
        {{- end }}
      volumes:
        {{- include "eider.volumes" . | nindent 8 }}
        {{- if $programs }}
        - {name: programs, emptyDir: {}}
        {{- end }}
        {{- with .Values.pod.volumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- if $backups }}
        - name: backups
          {{- toYaml .Values.backup.volume | nindent 10 }}
        {{- end }}
  # None of this can be changed later: no label here may have a version, and _checks.tpl sees to the rest.
  volumeClaimTemplates:
    # The API server adds apiVersion and kind. Without them here, Argo CD reports a difference.
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.volume.class }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources: {requests: {storage: {{ quote .Values.volume.size }}}}
