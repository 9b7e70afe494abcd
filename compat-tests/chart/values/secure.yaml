racks: { enabled: true }
tls: { secret: ottla-tls }
scram:
  enabled: true
  users:
    - { name: alice, secret: alice }
    - { name: bob, secret: bob, key: other }
acls: { enabled: true, superUsers: [alice] }
serviceMonitor: { enabled: true, cluster: orders, labels: { release: prometheus } }
