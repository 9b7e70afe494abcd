racks: { enabled: true }
tls:
  secret: tls
  subject: 'CN=ottla,OU=R/D 𠮷,O=Müller & Söhne\, Inc.'
scram: { enabled: true, users: [{ name: alice, secret: alice }] }
acls: { enabled: true, superUsers: [alice] }
external: { enabled: true, type: NodePort, host: kafka.invalid }
schemaRegistry: { enabled: true }
serviceAccount: { create: true }
secretEnv: { PARTITIONS: { secret: settings, key: partitions } }
secretFiles: [settings]
config:
  # The hook can read neither of these two.
  num.partitions: ${env:PARTITIONS}
  ottla.mirror.secret: ${dir:/etc/secrets/settings:mirror}
  listener.name.external.ssl.principal.mapping.rules: 'RULE:^CN=(.*),O=Müller.*$/$1$(NODE_ID)/'
