{{- /* What cannot work is refused before anything is changed, with what to type instead. */ -}}
{{- define "eider.checks" -}}
{{- $name := include "eider.name" . -}}
{{- $replicas := int .Values.replicas -}}
{{- if not .Values.image }}{{ fail "name the image of the server: --set image=registry.example.org/eider:VERSION" }}{{ end -}}
{{- if not (or .Values.domain .Values.config.hosts) }}{{ fail "name the domain to serve: --set domain=example.org" }}{{ end -}}
{{- if eq $replicas 2 }}{{ fail "two servers are no safer than one: take 1 or 3 replicas" }}{{ end -}}
{{- if and (gt $replicas 1) (not (and (hasKey .Values.secrets "storage.dsn") (hasKey .Values.secrets "cluster.join_secret"))) -}}
{{- fail (printf (include "eider.needsSecrets" .) $replicas) -}}
{{- end -}}
{{- /* Whoever renders without a cluster finds none here, and gets the same objects. */ -}}
{{- $before := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- if $before -}}
{{- $volume := (first $before.spec.volumeClaimTemplates).spec -}}
{{- if ne ($volume.storageClassName | default "") (.Values.volume.class | default "") -}}
{{- fail (printf "volumes keep the class that they were made with: leave volume.class %s" ($volume.storageClassName | default "out")) -}}
{{- end -}}
{{- if ne $volume.resources.requests.storage .Values.volume.size }}{{ fail (include "eider.growVolumes" .) }}{{ end -}}
{{- $now := int $before.spec.replicas -}}
{{- if and (ge $now 3) (eq $replicas 1) -}}
{{- fail "a cluster has three members at least: one that is left alone has no majority and serves nobody" -}}
{{- else if and $replicas (gt (sub $now $replicas) 1) -}}
{{- fail (printf "%d servers would end at once, and with them perhaps the majority: take %d replicas first, and go on when `eider cluster status` shows that it tolerates 1 failure" (sub $now $replicas) (sub $now 1)) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- define "eider.needsSecrets" -}}
%d servers share a PostgreSQL and know each other by a secret. Make a Secret of each, once for all:

  kubectl --namespace {{ .Release.Namespace }} create secret generic {{ include "eider.name" . }}-database --from-literal=storage.dsn='postgres://USER:PASSWORD@ADDRESS/DATABASE'
  kubectl --namespace {{ .Release.Namespace }} create secret generic {{ include "eider.name" . }}-join --from-literal=cluster.join_secret="$(openssl rand -hex 32)"

and name them in the values:

  secrets:
    storage.dsn: {{ include "eider.name" . }}-database
    cluster.join_secret: {{ include "eider.name" . }}-join
{{- end -}}

{{- define "eider.growVolumes" -}}
Kubernetes lets volumes grow, but not the size that a StatefulSet names. Type these, which stop no server, and upgrade once more:

  kubectl --namespace {{ .Release.Namespace }} get persistentvolumeclaims --selector=app.kubernetes.io/instance={{ .Release.Name }} --output=name | xargs -I{} kubectl --namespace {{ .Release.Namespace }} patch {} --patch='{"spec":{"resources":{"requests":{"storage":"{{ .Values.volume.size }}"}}}}'
  kubectl --namespace {{ .Release.Namespace }} delete statefulset {{ include "eider.name" . }} --cascade=orphan
{{- end -}}
