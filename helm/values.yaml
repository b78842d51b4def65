# What `helm install --values` and `--set` may change. docs/kubernetes.md has examples.

# The image of the server, as registry.example.org/eider:0.1.0. Always needed.
image: ""

# The domain that is served: what stands behind the @ of its accounts. More than one: `config.hosts`.
domain: ""

# How many servers: 1 has SQLite on its own volume; 3 and more share a PostgreSQL, see `secrets`. 0 stops all.
replicas: 1

# Secret options of the server, each with the Secret of this namespace that holds it. Its key is called as the option is,
# unless another is named behind a slash: `storage.dsn: database/uri`.
secrets: {}

# Every other option of the server, as `eider config example` prints them.
config:
  # A folder of the volume, for the volume itself belongs to root.
  data_directory: /var/lib/eider/data
  listeners:
    health:
      enabled: true
    plain:
      enabled: true
      port: 8080
  web:
    public_port: 443

# The volume of each server.
volume:
  size: 10Gi
  class: null

# Further volumes, by the folder where they are mounted: `/certificates/example.org: {secret: {secretName: example-org}}`.
volumes: {}

# Ports of clients and other servers: outside, and of the server's listener behind it.
ports:
  xmpp: {port: 5222, targetPort: 5222}
  xmpps: {port: 5223, targetPort: 5223}
  https: {port: 443, targetPort: 5443}
  xmpp-server: {port: 5269, targetPort: 5269}
  xmpps-server: {port: 5270, targetPort: 5270}
  http: {port: 80, targetPort: 8080}

# The way in for them. Only by `Local` do servers see the clients' own addresses, on which limits depend.
service:
  annotations: {}
  spec:
    type: LoadBalancer
    externalTrafficPolicy: Local

# Whether members, figures and probes are closed to all who do not need them.
networkPolicy: true

# Whether the Prometheus operator reads the figures of each server.
serviceMonitor: false

# Anything else of a pod, as `nodeSelector`, and of its container.
pod:
  annotations: {}
  spec:
    automountServiceAccountToken: false
    terminationGracePeriodSeconds: 60
    securityContext:
      runAsNonRoot: true
      runAsUser: 65532
      runAsGroup: 65532
      fsGroup: 65532
      fsGroupChangePolicy: OnRootMismatch
      seccompProfile:
        type: RuntimeDefault
  container:
    resources: {}
    env: []
