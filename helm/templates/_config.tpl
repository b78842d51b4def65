{{- /* The server's file: `config`, and what follows from other values where `config` does not say it. */ -}}
{{- define "eider.config" -}}
{{- $config := deepCopy .Values.config -}}
{{- if not $config.hosts }}{{ $_ := set $config "hosts" (list (dict "name" .Values.domain)) }}{{ end -}}
{{- $storage := $config.storage | default dict -}}
{{- if and (hasKey .Values.secrets "storage.dsn") (not $storage.engine) -}}
{{- $_ := set $config "storage" (set $storage "engine" "postgres") -}}
{{- end -}}
{{- $cluster := $config.cluster | default dict -}}
{{- if and (hasKey .Values.secrets "cluster.join_secret") (not $cluster.dns) -}}
{{- $dns := printf "%s-members.%s.svc.cluster.local" (include "eider.name" .) .Release.Namespace -}}
{{- $_ := set $config "cluster" (set $cluster "dns" $dns) -}}
{{- end -}}
{{- if .Values.serviceMonitor }}{{ $_ := set $config.listeners.health "metrics" true }}{{ end -}}
{{- if include "eider.routed" . -}}
{{- $listener := dict "port" (int (include "eider.proxyPort" .)) "tls" "none" "http_proxy_header" "X-Forwarded-For" -}}
{{- $_ := set $listener "http_proxy_networks" .Values.route.proxyNetworks -}}
{{- /* Configuring a web listener switches off the default one, so it is repeated. */ -}}
{{- $web := dig "web" (list (dict "port" 5443)) $config.listeners -}}
{{- $_ := set $config.listeners "web" (append $web $listener) -}}
{{- end -}}
{{- include "eider.toml" $config -}}
{{- end -}}

{{- define "eider.healthPort" -}}
{{- int (.Values.config.listeners.health.port | default 5281) -}}
{{- end -}}

{{- define "eider.membersPort" -}}
{{- int ((.Values.config.cluster).port | default 5285) -}}
{{- end -}}

{{- /* The port of the web listener without TLS, to which an Ingress or an HTTPRoute forwards. */ -}}
{{- define "eider.proxyPort" -}}
{{- int ((.Values.route).port | default 5480) -}}
{{- end -}}

{{- /* Not empty if there is an Ingress or an HTTPRoute. */ -}}
{{- define "eider.routed" -}}
{{- if or (.Values.ingress).enabled (.Values.httpRoute).enabled }}true{{ end -}}
{{- end -}}

{{- /* A table as TOML. Helm's own `toToml` makes 5222.0 of 5222. */ -}}
{{- define "eider.toml" -}}
{{- range $key, $value := . }}
{{- if not (or (kindIs "map" $value) (kindIs "invalid" $value)) }}
{{ include "eider.key" $key }} = {{ include "eider.value" $value }}
{{- end }}
{{- end }}
{{- range $key, $value := . }}
{{- if kindIs "map" $value }}

[{{ include "eider.key" $key }}]
{{- range $key, $value := $value }}
{{- if not (kindIs "invalid" $value) }}
{{ include "eider.key" $key }} = {{ include "eider.value" $value }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end -}}

{{- /* A value as TOML writes it in one line. */ -}}
{{- define "eider.value" -}}
{{- $parts := list -}}
{{- if kindIs "map" . -}}
{{- range $key, $value := . -}}
{{- if not (kindIs "invalid" $value) -}}
{{- $parts = append $parts (printf "%s = %s" (include "eider.key" $key) (include "eider.value" $value)) -}}
{{- end -}}
{{- end -}}
{ {{- join ", " $parts -}} }
{{- else if kindIs "slice" . -}}
{{- range . }}{{ $parts = append $parts (include "eider.value" .) }}{{ end -}}
[ {{- join ", " $parts -}} ]
{{- else -}}
{{- toRawJson . -}}
{{- end -}}
{{- end -}}

{{- define "eider.key" -}}
{{- regexMatch "^[A-Za-z0-9_-]+$" . | ternary . (toRawJson .) -}}
{{- end -}}
