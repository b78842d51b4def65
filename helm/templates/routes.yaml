{{- if include "eider.routed" . -}}
{{- $name := include "eider.name" . -}}
{{- $hosts := list -}}
{{- range .Values.config.hosts | default (list (dict "name" .Values.domain)) }}{{ $hosts = append $hosts .name }}{{ end -}}
{{- with .Values.config.public_name }}{{ $hosts = list . }}{{ end -}}
{{- $hosts = (.Values.route).hosts | default $hosts -}}
{{- /* Only Eider's own paths, so that a website can use the same host name. */ -}}
{{- $paths := list "/ws" "/bosh" "/chat" "/files" "/invite" "/account" "/http-bind" "/xmpp-websocket" "/.well-known/host-meta" "/.well-known/host-meta.json" -}}
{{- $paths = concat $paths (.Values.route.extraPaths | default list) | uniq -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-web
  labels:
    {{- include "eider.labels" . | nindent 4 }}
spec:
  selector:
    {{- include "eider.selector" . | nindent 4 }}
  ports:
    - {name: http, port: 80, targetPort: {{ include "eider.proxyPort" . }}}
{{- if (.Values.ingress).enabled }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ $name }}
  labels:
    {{- include "eider.labels" . | nindent 4 }}
  {{- /* The paths of invitations, reset links and files are secrets, and ingress-nginx logs paths by default. */}}
  {{- $annotations := merge (dict) .Values.ingress.annotations (dict "nginx.ingress.kubernetes.io/enable-access-log" "false") }}
  annotations:
    {{- toYaml $annotations | nindent 4 }}
spec:
  {{- with .Values.ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- with .Values.ingress.tlsSecret }}
  tls:
    - {secretName: {{ quote . }}, hosts: {{ toJson $hosts }}}
  {{- end }}
  rules:
    {{- range $hosts }}
    - host: {{ quote . }}
      http:
        paths:
          {{- range $paths }}
          - path: {{ . }}
            {{- /* ingress-nginx refuses a dot in a path of another type. */}}
            pathType: {{ contains "." . | ternary "ImplementationSpecific" "Prefix" }}
            backend: {service: {name: {{ $name }}-web, port: {name: http}}}
          {{- end }}
    {{- end }}
{{- end }}
{{- if (.Values.httpRoute).enabled }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: {{ $name }}
  labels:
    {{- include "eider.labels" . | nindent 4 }}
  {{- with .Values.httpRoute.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  parentRefs: {{ toJson .Values.httpRoute.parentRefs }}
  hostnames: {{ toJson $hosts }}
  rules:
    - matches:
        {{- range $paths }}
        - path: {type: PathPrefix, value: {{ . }}}
        {{- end }}
      backendRefs:
        - {name: {{ $name }}-web, port: 80}
{{- end }}
{{- end }}
