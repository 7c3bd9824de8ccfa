# The settings of both nodes of compose.yaml. All settings: docs/reference/settings.md

# These two go into certificates. For clients on other machines, name a load balancer before you run chancery init.
public_url: https://localhost:8443
public_http_url: http://localhost:8080

features: [acme, signing]

listen:
  https: 0.0.0.0:8443
  http: 0.0.0.0:8080
node_id: env:NODE
# Through a Unix socket. A database on another machine needs sslmode=verify-full.
database: postgres://chancery@/chancery?host=/run/postgresql
ledger:
  secret: credential:database-secret

hsm:
  signer: /run/chancery-hsm/socket
  signer_folder: /var/lib/chancery-signer
  members:
    - name: alpha
      uri: pkcs11:module-path=/usr/lib/softhsm/libsofthsm2.so;token=ca-alpha
      pin: credential:alpha-pin
      so_pin: file:/run/chancery-so-pins/alpha-so-pin
