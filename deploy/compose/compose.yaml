# Two nodes of one CA, with PostgreSQL and a SoftHSM token that they share. The steps are in docs/operating/containers.md.
# Each node has a server and a signer. Only the signer gets the PIN and the token, and the server cannot change the signer's journals.
name: chancery

x-container: &container
  image: localhost/chancery
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-server: &server
  <<: *container
  command: [serve]
  restart: unless-stopped
  stop_grace_period: 15s
  tmpfs: [/tmp]
  secrets: [database-secret]

x-signer: &signer
  <<: *container
  entrypoint: [chancery-hsm]
  command: [serve]
  restart: unless-stopped
  network_mode: none # remove this for an HSM on the network
  environment: {CREDENTIALS_DIRECTORY: /run/secrets}
  tmpfs: [/tmp, /run/chancery-so-pins]
  secrets: [alpha-pin]
  healthcheck:
    test: [CMD, test, -S, /run/chancery-hsm/socket]
    interval: 2s

# For commands that need the files of both, such as init, doctor and recover. "docker compose up" does not start these.
x-operator: &operator
  <<: *container
  profiles: [operator]
  working_dir: /tmp
  tmpfs: [/tmp, /run/chancery-so-pins]
  secrets: [alpha-pin, database-secret]
  depends_on:
    db: {condition: service_healthy}

x-config: &config ./chancery.yaml:/etc/chancery/chancery.yaml:ro

x-environment: &environment
  CREDENTIALS_DIRECTORY: /run/secrets
  PGPASSWORD: ${DB_PASSWORD:?write it to .env}

services:
  ca-1:
    <<: *server
    environment: {<<: *environment, NODE: ca-1}
    ports: ["127.0.0.1:8443:8443", "127.0.0.1:8080:8080"]
    depends_on:
      db: {condition: service_healthy}
      signer-1: {condition: service_healthy}
    volumes:
      - *config
      - database-socket:/run/postgresql:ro
      - journal-1:/var/lib/chancery-journal
      - signer-journals-1:/var/lib/chancery-signer/journals:ro
      - signer-socket-1:/run/chancery-hsm:ro

  signer-1:
    <<: *signer
    volumes:
      - *config
      - tokens:/var/lib/softhsm/tokens
      - signer-1:/var/lib/chancery-signer
      - signer-journals-1:/var/lib/chancery-signer/journals
      - signer-socket-1:/run/chancery-hsm

  operator-1:
    <<: *operator
    environment: {<<: *environment, NODE: ca-1}
    volumes:
      - *config
      - database-socket:/run/postgresql:ro
      - journal-1:/var/lib/chancery-journal
      - tokens:/var/lib/softhsm/tokens
      - signer-1:/var/lib/chancery-signer
      - signer-journals-1:/var/lib/chancery-signer/journals

  ca-2:
    <<: *server
    environment: {<<: *environment, NODE: ca-2}
    ports: ["127.0.0.1:8444:8443", "127.0.0.1:8081:8080"]
    depends_on:
      db: {condition: service_healthy}
      signer-2: {condition: service_healthy}
    volumes:
      - *config
      - database-socket:/run/postgresql:ro
      - journal-2:/var/lib/chancery-journal
      - signer-journals-2:/var/lib/chancery-signer/journals:ro
      - signer-socket-2:/run/chancery-hsm:ro

  signer-2:
    <<: *signer
    volumes:
      - *config
      - tokens:/var/lib/softhsm/tokens
      - signer-2:/var/lib/chancery-signer
      - signer-journals-2:/var/lib/chancery-signer/journals
      - signer-socket-2:/run/chancery-hsm

  operator-2:
    <<: *operator
    environment: {<<: *environment, NODE: ca-2}
    volumes:
      - *config
      - database-socket:/run/postgresql:ro
      - journal-2:/var/lib/chancery-journal
      - tokens:/var/lib/softhsm/tokens
      - signer-2:/var/lib/chancery-signer
      - signer-journals-2:/var/lib/chancery-signer/journals

  db:
    image: postgres:17
    restart: unless-stopped
    environment:
      # Otherwise the socket would let the servers in as the superuser, without a password.
      POSTGRES_INITDB_ARGS: --auth-local=scram-sha-256
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:?write it to .env}
      DB_PASSWORD: ${DB_PASSWORD:?write it to .env}
    volumes:
      - ./database.sql:/docker-entrypoint-initdb.d/database.sql:ro
      - database:/var/lib/postgresql/data
      - database-socket:/run/postgresql
    healthcheck:
      # Over TCP, because the server that runs database.sql listens on its socket only.
      test: [CMD, pg_isready, --host, 127.0.0.1]
      interval: 2s
      retries: 30

secrets:
  alpha-pin: {file: ./secrets/alpha-pin}
  database-secret: {file: ./secrets/database-secret}

volumes:
  database:
  database-socket:
  journal-1:
  journal-2:
  signer-1:
  signer-2:
  signer-journals-1:
  signer-journals-2:
  signer-socket-1:
  signer-socket-2:
  tokens:
