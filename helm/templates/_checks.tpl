{{- /* Refuses values that cannot work before anything is changed, and says how to fix them. */ -}}
{{- define "eider.checks" -}}
{{- $name := include "eider.name" . -}}
{{- $replicas := int .Values.replicas -}}
{{- if not .Values.image }}{{ fail "the server's image is required: --set image=registry.example.org/eider:VERSION" }}{{ end -}}
{{- if not (or .Values.domain .Values.config.hosts) }}{{ fail "the domain to serve is required: --set domain=example.org" }}{{ end -}}
{{- if eq $replicas 2 }}{{ fail "two replicas tolerate no failure: set replicas to 1, or to 3 or more" }}{{ end -}}
{{- $most := int (.Values.autoscaling).maxReplicas -}}
{{- if and $most (or (eq $replicas 1) (lt $most $replicas)) -}}
{{- fail "with autoscaling, replicas is the minimum: set it to at least 3, and at most autoscaling.maxReplicas" -}}
{{- end -}}
{{- if and (gt $replicas 1) (not (and (hasKey .Values.secrets "storage.dsn") (hasKey .Values.secrets "cluster.join_secret"))) -}}
{{- fail (printf (include "eider.needsSecrets" .) $replicas) -}}
{{- end -}}
{{- if not ((.Values.config.listeners).health).enabled -}}
{{- fail "the pods' probes need the health listener: leave config.listeners.health.enabled true" -}}
{{- end -}}
{{- if and (include "eider.fileProxy" .) (gt $replicas 1) (not (.Values.pod.spec).hostNetwork) -}}
{{- fail "both parties of a file transfer must reach the same member, which a Service cannot ensure: set pod.spec.hostNetwork to true, or remove config.file_proxy" -}}
{{- end -}}
{{- range $section, $key := dict "components" "secret" "hooks" "secret" "tokens" "secret" "accounts" "password" "rooms" "password" -}}
{{- $options := list -}}
{{- range get $.Values.config $section | default list -}}
{{- $option := printf "%s.%s.%s" $section .name $key -}}
{{- $entry := printf "the %s %s" (trimSuffix "s" $section) .name -}}
{{- $cure := printf "add `%s: NAME_OF_A_SECRET%s` to secrets" $option (contains "@" $option | ternary "/KEY" "") -}}
{{- $file := get . (print $key "_file") -}}
{{- if and (or (has $section (list "components" "tokens")) .url) (not (or $file (hasKey $.Values.secrets $option))) -}}
{{- fail (printf "%s has no secret: %s" $entry $cure) -}}
{{- end -}}
{{- $isInFiles := and $file (hasKey ($.Values.files | default dict) (clean $file | trimPrefix "/etc/eider/")) -}}
{{- if or (and $isInFiles (has $section (list "accounts" "rooms" "tokens"))) (keys (.settings | default dict) | join " " | contains "roomsecret") -}}
{{- fail (printf "the %s of %s would be stored in a ConfigMap: %s instead" $key $entry $cure) -}}
{{- end -}}
{{- if and (contains "@" $option) (hasKey $.Values.secrets $option) (not (contains "/" (get $.Values.secrets $option))) -}}
{{- fail (printf "the key in a Secret cannot contain an @: %s" $cure) -}}
{{- end -}}
{{- $options = append $options $option -}}
{{- end -}}
{{- range $option, $_ := $.Values.secrets -}}
{{- if and (hasPrefix (print $section ".") $option) (not (has $option $options)) -}}
{{- fail (printf "secrets has %s, but config.%s has no entry with that name" $option $section) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- if and (.Values.admin).enabled (eq (toString (.Values.config.listeners.http).enabled) "false") -}}
{{- fail "admin.enabled needs the listener of the console and the API: leave config.listeners.http.enabled true" -}}
{{- end -}}
{{- if and (include "eider.routed" .) (not (.Values.route).proxyNetworks) -}}
{{- fail "Eider serves plain HTTP only to proxies that it trusts: set route.proxyNetworks to the network of your Ingress controller or Gateway, for example [10.244.0.0/16]" -}}
{{- end -}}
{{- if and (.Values.httpRoute).enabled (not (.Values.httpRoute).parentRefs) -}}
{{- fail "an HTTPRoute needs a Gateway: set httpRoute.parentRefs, for example [{name: public}]" -}}
{{- end -}}
{{- if and (.Values.backup).schedule (not (.Values.backup).volume) -}}
{{- fail "scheduled backups need a volume: set backup.volume, for example {persistentVolumeClaim: {claimName: eider-backups}}" -}}
{{- end -}}
{{- if and (.Values.backup).schedule (include "eider.backupDestination" .) -}}
{{- fail "config.backup has the server schedule its own backups: remove backup.schedule, which would write them a second time" -}}
{{- end -}}
{{- if and (.Values.backup).schedule (.Values.backup).uploads ((.Values.config.uploads).bucket).name -}}
{{- fail "backups cannot include uploads that are stored in a bucket: set backup.uploads to false, or replace backup.schedule by config.backup.bucket" -}}
{{- end -}}
{{- if and (.Values.maintenance).enabled (ge (int .Values.maintenance.pod) (max $replicas 1)) -}}
{{- fail (printf "maintenance.pod is the number at the end of a pod's name, and must be less than %d" (max $replicas 1)) -}}
{{- end -}}
{{- range $label, $_ := include "eider.selector" . | fromYaml -}}
{{- if hasKey ($.Values.pod.labels | default dict) $label -}}
{{- fail (printf "pod.labels cannot change %s, because the chart finds its pods by that label" $label) -}}
{{- end -}}
{{- end -}}
{{- /* Without a cluster, as in `helm template`, the lookup finds nothing and these checks are skipped. */ -}}
{{- $before := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- if $before -}}
{{- $volume := (first $before.spec.volumeClaimTemplates).spec -}}
{{- if ne ($volume.storageClassName | default "") (.Values.volume.class | default "") -}}
{{- fail (printf "existing volumes keep the class that they were created with: set volume.class to %s" ($volume.storageClassName | default "null")) -}}
{{- end -}}
{{- $size := include "eider.bytes" $volume.resources.requests.storage | int64 -}}
{{- $wanted := include "eider.bytes" .Values.volume.size | int64 -}}
{{- if lt $wanted $size -}}
{{- fail (printf "volumes cannot shrink: set volume.size to %s or more" $volume.resources.requests.storage) -}}
{{- else if gt $wanted $size -}}
{{- fail (include "eider.growVolumes" .) -}}
{{- end -}}
{{- $now := int $before.spec.replicas -}}
{{- if and (ge $now 3) (eq $replicas 1) -}}
{{- fail "a cluster needs at least 3 replicas, because a single remaining member has no majority and cannot serve clients" -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- /* Not empty if the server has a directory or a bucket for its own backups. */ -}}
{{- define "eider.backupDestination" -}}
{{- $backup := .Values.config.backup | default dict -}}
{{- if and (ne (toString $backup.enabled) "false") (or $backup.directory ($backup.bucket).name) }}true{{ end -}}
{{- end -}}

{{- /* A Kubernetes quantity in bytes. The API server rewrites quantities, for example 1.5Gi as 1536Mi. */ -}}
{{- define "eider.bytes" -}}
{{- $units := dict "" 1 "m" 0.001 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 -}}
{{- $units = merge $units (dict "Ki" 0x400 "Mi" 0x100000 "Gi" 0x40000000 "Ti" 0x10000000000 "Pi" 0x4000000000000) -}}
{{- $unit := regexFind "[A-Za-z]*$" . -}}
{{- mulf (trimSuffix $unit .) (get $units $unit) | ceil | int64 -}}
{{- end -}}

{{- define "eider.needsSecrets" -}}
A cluster of %d members needs a PostgreSQL database and a join secret. Create a Secret for each:

  kubectl --namespace {{ .Release.Namespace }} create secret generic {{ include "eider.name" . }}-database --from-literal=storage.dsn='postgres://USER@ADDRESS/DATABASE' --from-literal=storage.password='PASSWORD'
  kubectl --namespace {{ .Release.Namespace }} create secret generic {{ include "eider.name" . }}-join --from-literal=cluster.join_secret="$(openssl rand -hex 32)"

Then add them to the values:

  secrets:
    storage.dsn: {{ include "eider.name" . }}-database
    storage.password: {{ include "eider.name" . }}-database
    cluster.join_secret: {{ include "eider.name" . }}-join
{{- end -}}

{{- define "eider.growVolumes" -}}
Kubernetes can expand volumes, but cannot change their size in a StatefulSet. Run these commands, which stop no server, and upgrade again:

  kubectl --namespace {{ .Release.Namespace }} get persistentvolumeclaims --selector=app.kubernetes.io/name={{ include "eider.application" . }},app.kubernetes.io/instance={{ .Release.Name }} --output=name | xargs -I{} kubectl --namespace {{ .Release.Namespace }} patch {} --patch='{"spec":{"resources":{"requests":{"storage":"{{ .Values.volume.size }}"}}}}'
  kubectl --namespace {{ .Release.Namespace }} delete statefulset {{ include "eider.name" . }} --cascade=orphan
{{- end -}}
