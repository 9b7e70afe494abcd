controllers: { dedicated: true, storage: { className: fast } }
requireSeparateHosts: true
podSecurityContext: { runAsUser: 54321, runAsGroup: 54321, fsGroup: 54321 }
imagePullSecrets: [registry]
logFormat: json
ipv6: true
