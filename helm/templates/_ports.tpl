{{- /* The listeners in `config` that other machines can reach, as JSON: their ports, by kind and TLS mode. */ -}}
{{- define "eider.listeners" -}}
{{- $listeners := .Values.config.listeners -}}
{{- $plain := $listeners.plain | default dict -}}
{{- $kinds := dict "c2s" (dict "port" 5222 "tls" "starttls" "all" $listeners.c2s) -}}
{{- $_ := set $kinds "s2s" (dict "port" 5269 "tls" "starttls" "all" $listeners.s2s) -}}
{{- $_ := set $kinds "web" (dict "port" 5443 "tls" "direct" "all" $listeners.web) -}}
{{- $_ := set $kinds "plain" (dict "port" 80 "tls" "none" "all" (eq (toString $plain.enabled) "false" | ternary list (list $plain))) -}}
{{- $found := dict -}}
{{- range $kind, $defaults := $kinds -}}
{{- range $defaults.all -}}
{{- if not (regexMatch `^(127\.|localhost$|\[?::1\]?$)` (.address | default "*")) -}}
{{- $key := printf "%s/%s" $kind (.tls | default $defaults.tls) -}}
{{- $_ := set $found $key (append (get $found $key | default list) (.port | default $defaults.port | int | toString)) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toJson $found -}}
{{- end -}}

{{- /* `ports` as JSON. If a `targetPort` is a listener's default port and nothing listens there, it follows that listener. */ -}}
{{- define "eider.ports" -}}
{{- $listeners := include "eider.listeners" . | fromJson -}}
{{- $open := list -}}
{{- range $listeners }}{{ $open = concat $open . }}{{ end -}}
{{- range .Values.pod.sidecars }}{{ range .ports }}{{ $open = append $open (.containerPort | int | toString) }}{{ end }}{{ end -}}
{{- $defaults := dict "5222" "c2s/starttls" "5223" "c2s/direct" "5443" "web/direct" -}}
{{- $defaults = merge $defaults (dict "5269" "s2s/starttls" "5270" "s2s/direct" "8080" "plain/none") -}}
{{- $ports := deepCopy (.Values.ports | default dict) -}}
{{- range $numbers := $ports -}}
{{- $target := $numbers.targetPort | int | toString -}}
{{- $moved := get $listeners (get $defaults $target) -}}
{{- if and $moved (not (has $target $open)) }}{{ $_ := set $numbers "targetPort" (int (first $moved)) }}{{ end -}}
{{- end -}}
{{- /* Clients are told the proxy's own port, so the Service uses the same number. A Service cannot lead to one member. */ -}}
{{- if and (include "eider.fileProxy" .) (le (int .Values.replicas) 1) -}}
{{- $port := .Values.config.file_proxy.port | default 7777 | int -}}
{{- $_ := set $ports "file-proxy" (get $ports "file-proxy" | default (dict "port" $port "targetPort" $port)) -}}
{{- end -}}
{{- toJson $ports -}}
{{- end -}}

{{- /* Not empty if the SOCKS5 proxy for file transfers is enabled. */ -}}
{{- define "eider.fileProxy" -}}
{{- if eq (toString (.Values.config.file_proxy).enabled) "true" }}true{{ end -}}
{{- end -}}

{{- /* Warnings and not errors, because a sidecar or a Service of the user's own may forward to such a listener. */ -}}
{{- define "eider.portWarnings" -}}
{{- $targets := list -}}
{{- range include "eider.ports" . | fromJson }}{{ $targets = append $targets (.targetPort | int | toString) }}{{ end -}}
{{- range $key, $ports := include "eider.listeners" . | fromJson -}}
{{- range $ports -}}
{{- /* Removing port 80 from `ports` leaves the default plain listener running, which needs no warning. */ -}}
{{- if not (or (has . $targets) (and (eq $key "plain/none") (eq . "8080"))) -}}
WARNING: The Service does not forward to port {{ . }} of config.listeners.{{ dir $key }}. To expose it, set it as a targetPort in `ports`.

{{ end -}}
{{- end -}}
{{- end -}}
{{- end -}}
