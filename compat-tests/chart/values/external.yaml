brokers: { replicas: 2 }
controllers: { replicas: 1 }
tls: { secret: tls }
scram: { enabled: true, users: [{ name: alice, secret: alice }] }
external:
  enabled: true
  # The Services' own names stand in for those of load balancers.
  host: ottla-external-{id}.external.svc.cluster.local
  annotations: { example.com/name: "kafka-{id}" }
