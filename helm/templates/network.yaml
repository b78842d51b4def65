{{- $name := include "eider.name" . -}}
{{- $ports := include "eider.ports" . | fromJson -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels:
    {{- include "eider.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  selector:
    {{- include "eider.selector" . | nindent 4 }}
  ports:
    {{- range $port, $numbers := $ports }}
    - name: {{ $port | quote }}
      {{- toYaml $numbers | nindent 6 }}
    {{- end }}
  {{- $spec := .Values.service.spec }}
  {{- /* The API server refuses a policy for external traffic on a Service that receives none. */}}
  {{- if not (or (has $spec.type (list "LoadBalancer" "NodePort")) $spec.externalIPs) }}
  {{- $spec = omit $spec "externalTrafficPolicy" }}
  {{- end }}
  {{- with $spec }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-members
  labels:
    {{- include "eider.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Members have to find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "eider.selector" . | nindent 4 }}
  ports:
    - {name: members, port: {{ include "eider.membersPort" . }}, targetPort: members}
    - {name: health, port: {{ include "eider.healthPort" . }}, targetPort: health}
{{- if (.Values.admin).enabled }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-admin
  labels:
    {{- include "eider.labels" . | nindent 4 }}
spec:
  selector:
    {{- include "eider.selector" . | nindent 4 }}
  ports:
    - {name: https, port: 5280, targetPort: {{ include "eider.adminPort" . }}}
{{- end }}
{{- if .Values.networkPolicy }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels:
    {{- include "eider.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "eider.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        {{- range $ports }}
        - {port: {{ .targetPort }}}
        {{- end }}
        {{- if include "eider.routed" . }}
        # The server itself refuses addresses outside route.proxyNetworks.
        - {port: {{ include "eider.proxyPort" . }}}
        {{- end }}
    {{- if (.Values.admin).enabled }}
    - ports: [{port: {{ include "eider.adminPort" . }}}]
      from: {{ .Values.admin.from | default (list (dict "podSelector" dict)) | toJson }}
    {{- end }}
    - ports: [{port: members}]
      from:
        - podSelector:
            matchLabels:
              {{- include "eider.selector" . | nindent 14 }}
    # Metrics are for pods of this Kubernetes cluster. Probes come from the node, and are always allowed.
    - ports: [{port: health}]
      from: [{namespaceSelector: {}}]
{{- end }}
