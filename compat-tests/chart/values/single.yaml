brokers: { replicas: 1 }
controllers: { replicas: 1 }
tls: { secret: tls, subject: CN=kafka.example.com, combinedPem: tls-combined.pem }
