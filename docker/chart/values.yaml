# docs/kubernetes.md explains these values. Those marked "Fixed" cannot change after the installation.

# Required: the image built from docker/Dockerfile, with its tag or digest, such as registry.example.com/ottla:0.7.0.
image: ""
imagePullPolicy: IfNotPresent
# Names of Secrets.
imagePullSecrets: []

# Fixed. The prefix of all names. Default: the release's name.
fullnameOverride: ""
# Fixed. Default: derived from the namespace and the prefix of the names, and so the same in every Kubernetes cluster.
# Generate one for each new cluster in production.
clusterId: ""
# Fixed.
clusterDomain: cluster.local
# Set this if the pods have IPv6 addresses: probes and metrics then listen on IPv6 too.
ipv6: false

# Their node ids start at 0.
brokers:
  replicas: 3
  # The node ids of brokers that hold no replicas. An upgrade removes no other brokers.
  drained: []
  # A broker is not ready before this time, so that clients learn its new address before the next broker stops. It must
  # exceed the time for which a client and its name server together cache an address. 0 turns the delay off.
  readinessDelaySeconds: 35
  # Fixed. A null className selects the default StorageClass.
  storage: { size: 20Gi, className: null }
  resources:
    requests: { cpu: 250m, memory: 1Gi }
    limits: { memory: 2Gi }
  nodeSelector: {}
  tolerations: []

# The voters of the metadata quorum.
controllers:
  # Fixed. 1, 3, 5 or 7.
  replicas: 3
  # Fixed. If false, the first brokers are the controllers. If true, controllers have pods of their own, with node ids
  # from 1000. The values below apply only to those pods.
  dedicated: false
  # Fixed.
  storage: { size: 5Gi, className: null }
  resources:
    requests: { cpu: 100m, memory: 512Mi }
    limits: { memory: 1Gi }
  nodeSelector: {}
  tolerations: []

# More settings for every node's server.properties, such as `log.retention.hours: 72`.
config: {}
# A Job checks `config` before an installation or an upgrade, and stops it if a node would not start.
checkConfig: true
# Variables from Secrets, each as `NAME: { secret: SECRET, key: KEY }`. In `config`: ${env:NAME}.
secretEnv: {}
# Names of Secrets, each mounted at /etc/secrets/NAME. In `config`: ${dir:/etc/secrets/NAME:KEY}.
secretFiles: []

# The identity of the nodes, to which a cloud binds a role.
serviceAccount:
  create: false
  # Default: the prefix of the names if it is created, or else the namespace's default account.
  name: ""
  annotations: {}

racks:
  # Sets broker.rack to the pod's label topology.kubernetes.io/zone, and spreads the pods evenly over the zones.
  enabled: false

tls:
  # Fixed: whether it is set. The name of a Secret with tls.crt, tls.key (PKCS #8) and ca.crt.
  secret: ""
  # The certificate's subject, in RFC 2253 form, such as 'CN=ottla,O=Acme\, Inc.'. Nodes admit no other subject as a
  # node. Default: CN=<prefix of names>.
  subject: ""
  # The Secret's key that holds both the private key and the chain, such as tls-combined.pem. If set, it replaces
  # tls.crt and tls.key, and nodes load a renewed certificate without a restart.
  combinedPem: ""

scram:
  # Clients must log in with SCRAM-SHA-512. Needs tls.secret.
  enabled: false
  # Users that a Job creates or updates at each upgrade, such as { name: alice, secret: alice, key: password }.
  users: []

acls:
  # Clients may do only what ACLs allow. Needs scram.enabled.
  enabled: false
  # Names of SCRAM users that may do everything.
  superUsers: []

# A listener for clients outside Kubernetes, with a Service for each broker. It has the security of the inner one.
external:
  enabled: false
  # LoadBalancer or NodePort.
  type: LoadBalancer
  # The name under which clients reach a broker, such as kafka-{id}.example.com. {id} stands for the node id.
  host: ""
  # The port of each load balancer.
  port: 9095
  # With NodePort: the port of broker 0. The others follow.
  firstNodePort: 30090
  # For the Services. {id} works here too.
  annotations: {}
  # The networks that the load balancers admit, such as 192.0.2.0/24.
  sourceRanges: []
  # Without scram.enabled, whoever reaches this listener may do everything. Set this to accept that.
  allowAnonymous: false

schemaRegistry:
  # Brokers serve a schema registry on port 8081 of the clients' Service, with the clients' TLS, logins and ACLs.
  enabled: false

serviceMonitor:
  # Needs the Prometheus Operator.
  enabled: false
  interval: 30s
  # The label `cluster` of all series, by which the alerts tell the clusters of one namespace apart. Empty sets none.
  cluster: ""
  labels: {}

# If true, the pods run no node, so that you can rebuild the metadata on their volumes. It can change only while the
# StatefulSets are deleted.
maintenance: false
# If true, two pods of one StatefulSet never share a Kubernetes node. If false, the scheduler only avoids it.
# Brokers that share a machine can lose acknowledged records when it loses power, unless `config` has
# `log.flush.interval.messages: 1`.
requireSeparateHosts: false
# A controlled shutdown takes up to 60 seconds. The node then flushes its logs.
terminationGracePeriodSeconds: 120
priorityClassName: ""
podAnnotations: {}
podLabels: {}
# Any non-root ids work. Set them to null where the platform assigns them.
podSecurityContext: { runAsUser: 10001, runAsGroup: 10001, fsGroup: 10001 }
# text or json.
logFormat: text
