{{- /* The server's file: `config`, and what follows from other values where `config` does not say it. */ -}}
{{- define "eider.config" -}}
{{- $config := deepCopy .Values.config -}}
{{- if not $config.hosts }}{{ $_ := set $config "hosts" (list (dict "name" .Values.domain)) }}{{ end -}}
{{- if .Values.administrator }}{{ include "eider.addAdministrator" (dict "config" $config "Values" .Values) }}{{ end -}}
{{- if (.Values.admin).enabled -}}
{{- $_ := set $config.listeners "http" (merge ($config.listeners.http | default dict) (dict "address" "*")) -}}
{{- $service := printf "%s-admin" (include "eider.name" .) -}}
{{- $qualified := printf "%s.%s" $service .Release.Namespace -}}
{{- $names := list $service $qualified (print $qualified ".svc") (print $qualified ".svc.cluster.local") -}}
{{- $_ := set $config "admin" ($config.admin | default dict) -}}
{{- include "eider.extend" (dict "table" $config.admin "key" "host_names" "items" $names) -}}
{{- end -}}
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

{{- /* Changes `config` in place. */ -}}
{{- define "eider.addAdministrator" -}}
{{- $host := first .config.hosts -}}
{{- $account := printf "%s@%s" .Values.administrator $host.name -}}
{{- include "eider.extend" (dict "table" $host "key" "admins" "items" (list $account)) -}}
{{- $_ := set $host "console_login" (dig "console_login" true $host) -}}
{{- $alerts := .config.alerts | default dict -}}
{{- $_ := set .config "alerts" (set $alerts "recipients" (dig "recipients" (list $account) $alerts)) -}}
{{- if and (hasKey .Values.secrets "first_account.password") (not (.config.first_account).address) -}}
{{- $_ := set .config "first_account" (dict "address" $account) -}}
{{- if ($host.source).kind -}}
{{- include "eider.extend" (dict "table" $host.source "key" "local_accounts" "items" (list .Values.administrator)) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- /* Adds `items` to the list `key` of `table`. The server also accepts a list as one text with commas. */ -}}
{{- define "eider.extend" -}}
{{- $given := get .table .key | default list -}}
{{- if kindIs "string" $given }}{{ $given = regexFindAll "[^, ]+" $given -1 }}{{ end -}}
{{- $_ := set .table .key (concat $given .items | uniq) -}}
{{- end -}}

{{- /* The server exits at most 10 seconds after its grace time. A value with a unit counts as the option's maximum. */ -}}
{{- define "eider.stopSeconds" -}}
{{- $default := hasKey .Values.secrets "cluster.join_secret" | ternary 60 20 -}}
{{- (.Values.config.shutdown).grace_seconds | default $default | int | default 3600 | add 15 -}}
{{- end -}}

{{- /*
How long a terminating pod serves before it gets SIGTERM. A single server has no successor meanwhile, so a delay would only prolong
its outage. The image has no `sleep`, and Kubernetes has its own from 1.30 on. The delay never takes the time that the drain needs.
*/ -}}
{{- define "eider.stopDelay" -}}
{{- $delay := 0 -}}
{{- if and (gt (int .Values.replicas) 1) (not (.Values.maintenance).enabled) (semverCompare ">=1.30.0-0" .Capabilities.KubeVersion.Version) -}}
{{- $delay = dig "stopDelaySeconds" 120 .Values.AsMap -}}
{{- end -}}
{{- if hasKey .Values.pod.spec "terminationGracePeriodSeconds" -}}
{{- $delay = sub .Values.pod.spec.terminationGracePeriodSeconds (include "eider.stopSeconds" .) | min $delay | max 0 -}}
{{- end -}}
{{- int $delay -}}
{{- end -}}

{{- define "eider.adminPort" -}}
{{- int ((.Values.config.listeners.http).port | default 5280) -}}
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
