# The settings of both nodes of compose.yaml. All settings: docs/reference/settings.md

# These two go into certificates. For clients on other machines, name a load balancer before you run chancery init.
public_url: https://localhost:8443
public_http_url: http://localhost:8080

listen:
  https: 0.0.0.0:8443
  http: 0.0.0.0:8080
node_id: env:NODE
# Clear text, on the project's own network. A database on another machine needs sslmode=verify-full.
database: postgres://chancery@db/chancery?sslmode=disable
ledger:
  secret: credential:database-secret

hsm:
  members:
    - name: alpha
      uri: pkcs11:module-path=/usr/lib/softhsm/libsofthsm2.so;token=ca-alpha
      pin: credential:alpha-pin
      so_pin: file:/run/chancery-so-pins/alpha-so-pin
