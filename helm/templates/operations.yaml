{{- $name := include "eider.name" . -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels:
    {{- include "eider.labels" . | nindent 4 }}
spec:
  # Not `minAvailable`: with one server no node could ever be drained.
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "eider.selector" . | nindent 6 }}
{{- if .Values.serviceMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels:
    {{- merge (dict) (.Values.serviceMonitorLabels | default dict) (include "eider.labels" . | fromYaml) | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "eider.selector" . | nindent 6 }}
  endpoints:
    - port: health
{{- end }}
