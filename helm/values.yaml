# The values of the chart. docs/deploy/kubernetes.md in Eider's repository has examples.

# Required: the server's image, for example registry.example.org/eider:0.7.0.
image: ""
# Always, IfNotPresent or Never. If empty, Kubernetes chooses by the image's tag.
imagePullPolicy: ""

# The domain to serve: the part after the @ in addresses. For several domains, use `config.hosts`.
domain: ""

# The user name of an account that administers the first host, can log in to the console and receives alerts. If `secrets` has
# `first_account.password`, the server creates the account.
administrator: ""

# 1 runs a single server, by default with SQLite. 3 or more form a cluster on PostgreSQL (see `secrets`). 0 stops all servers.
# With `config.cluster.auto_recover: true`, a cluster comes back by itself after its volumes are lost.
replicas: 1

autoscaling:
  # Above 0, a HorizontalPodAutoscaler runs between `replicas` (at least 3) and this many members. It needs a metrics server.
  maxReplicas: 0
  # The average CPU use per pod that it aims for, in cores.
  cpu: "1"
  # The average memory use per server that it aims for, for example 1100Mi. If empty, it follows only the CPU.
  memory: ""

# Maps secret options to Secrets in this namespace. The key in the Secret is the option's name, unless another follows a slash:
# `storage.dsn: database/uri`. A gateway's secret is named after its domain: `components.irc.example.org.secret`.
# So is that of a host's account source: `hosts.example.org.source.ldap.bind_password`.
# A webhook's secret is named after the hook: `hooks.crm.secret`. So is that of a declared token, account or room:
# `tokens.ci.secret`, `accounts.bot@example.org.password: bot/password`.
secrets: {}

# All other options of the server; `eider config example` lists them.
config:
  # A subdirectory, because the root of the volume belongs to root.
  data_directory: /var/lib/eider/data
  listeners:
    health:
      enabled: true
    plain:
      enabled: true
      port: 8080
  web:
    public_port: 443

# How a job validates the configuration before an upgrade. `options` reads no Secret. `secrets` also validates the Secrets, which
# must then exist before the upgrade. `none` runs no job.
configCheck: options

# Additional files in /etc/eider, by name, for example the scripts of hooks. They are executable, and not secret.
files: {}

# Adds statically linked programs to the server's PATH, for hooks and extauth: `directory` is copied from `image`, which needs `cp`.
programs:
  image: ""
  directory: /bin

# The persistent volume of each server.
volume:
  size: 10Gi
  class: null

# Additional volumes, by their mount path: `/certificates/example.org: {secret: {secretName: example-org}}`.
volumes: {}

# The ports of the Service, each with an optional `nodePort`. A default `targetPort` follows its listener if `config` moves it.
# `config.file_proxy.enabled` adds the port `file-proxy`.
# Calls have none, because Services have no port ranges. Use `config.calls.external_server`; see docs/deploy/kubernetes-features.md.
ports:
  xmpp: {port: 5222, targetPort: 5222}
  xmpps: {port: 5223, targetPort: 5223}
  https: {port: 443, targetPort: 5443}
  xmpp-server: {port: 5269, targetPort: 5269}
  xmpps-server: {port: 5270, targetPort: 5270}
  http: {port: 80, targetPort: 8080}

# The Service for clients and remote servers. `Local` preserves client addresses, which the per-address limits depend on.
service:
  annotations: {}
  spec:
    type: LoadBalancer
    externalTrafficPolicy: Local

# With several replicas, a terminating pod serves this much longer, because a load balancer is slow to stop sending it clients.
stopDelaySeconds: 120

# A ClusterIP Service, NAME-admin, for the console and the API. It serves HTTPS on port 5280.
admin:
  enabled: false
  # The peers that the NetworkPolicy admits. If empty, all pods of this namespace.
  from: []

# An Ingress for the web client, WebSocket, BOSH and uploads. It needs `route.proxyNetworks`.
ingress:
  enabled: false
  className: ""
  # These override the chart's own, which turns off the access log of ingress-nginx because some paths are secrets.
  annotations: {}
  # The Secret with the certificate for the route's hosts.
  tlsSecret: ""

# The same as an HTTPRoute of the Gateway API.
httpRoute:
  enabled: false
  annotations: {}
  parentRefs: []

# Settings for both `ingress` and `httpRoute`.
route:
  # The networks from which the proxy connects. Eider serves only these, and trusts their X-Forwarded-For header.
  proxyNetworks: []
  # If empty, `config.public_name` or the served domains.
  hosts: []
  # Additional path prefixes, for example /upload for the old URLs of imported files.
  extraPaths: []
  # The port of the web listener without TLS that the chart adds for the proxy.
  port: 5480

# A CronJob for backups. The server's own daily ones, `config.backup`, need none.
backup:
  # In cron format, for example "0 3 * * *". If empty, there is no CronJob.
  schedule: ""
  # Any volume source, for example `persistentVolumeClaim: {claimName: eider-backups}`. It is mounted at /backups in the job, and
  # in maintenance mode.
  volume: {}
  # The number of backups to keep.
  keep: 14
  # Whether backups include uploaded files. If null, they do unless the files are in a bucket, or the job cannot mount them.
  uploads: null

# Stops all servers, and keeps one idle pod for commands such as `eider restore` and `eider cluster recover`.
maintenance:
  enabled: false
  # The pod, and so the volume, to work on: 0 is eider-0.
  pod: 0

# Whether a NetworkPolicy limits the cluster port to members, and the health port to pods of this Kubernetes cluster.
networkPolicy: true

# Whether to create a ServiceMonitor for the Prometheus operator, and the labels by which Prometheus selects it.
serviceMonitor: false
serviceMonitorLabels: {}

# A ServiceAccount for the pods, for example for an IAM role. It is named like the StatefulSet, or `pod.spec.serviceAccountName`.
serviceAccount:
  create: false
  annotations: {}

pod:
  labels: {}
  annotations: {}
  # Any other field of the pod's spec, for example `nodeSelector` or `imagePullSecrets`. Unless it is set here,
  # `terminationGracePeriodSeconds` is 15 more than the stop delay and `config.shutdown.grace_seconds`. A lower value shortens the
  # stop delay first.
  spec:
    automountServiceAccountToken: false
    securityContext:
      runAsNonRoot: true
      runAsUser: 65532
      runAsGroup: 65532
      fsGroup: 65532
      fsGroupChangePolicy: OnRootMismatch
      seccompProfile:
        type: RuntimeDefault
  container:
    # If empty, the container requests 100m of CPU and 128Mi of memory, and has no limits.
    resources: {}
    env: []
    envFrom: []
  # Additional containers, for example gateways, and the volumes that only they mount.
  sidecars: []
  volumes: []

# Replace "eider" in names and labels, or the whole name. Set them before installing: other names mean new, empty volumes.
nameOverride: ""
fullnameOverride: ""
