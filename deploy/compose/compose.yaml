# Two nodes of one CA, with PostgreSQL and a SoftHSM token that they share. The steps are in docs/operating/containers.md.
name: chancery

x-node: &node
  image: localhost/chancery
  pull_policy: never
  command: [serve]
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  stop_grace_period: 15s
  tmpfs: [/tmp, /run/chancery-so-pins]
  secrets: [alpha-pin, database-secret]
  depends_on:
    db: {condition: service_healthy}

x-environment: &environment
  CREDENTIALS_DIRECTORY: /run/secrets
  PGPASSWORD: ${DB_PASSWORD:?write it to .env}

services:
  ca-1:
    <<: *node
    environment: {<<: *environment, NODE: ca-1}
    ports: ["127.0.0.1:8443:8443", "127.0.0.1:8080:8080"]
    volumes:
      - ./chancery.yaml:/etc/chancery/chancery.yaml:ro
      - journal-1:/var/lib/chancery-journal
      - tokens:/var/lib/softhsm/tokens

  ca-2:
    <<: *node
    environment: {<<: *environment, NODE: ca-2}
    ports: ["127.0.0.1:8444:8443", "127.0.0.1:8081:8080"]
    volumes:
      - ./chancery.yaml:/etc/chancery/chancery.yaml:ro
      - journal-2:/var/lib/chancery-journal
      - tokens:/var/lib/softhsm/tokens

  db:
    image: postgres:17
    restart: unless-stopped
    environment:
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:?write it to .env}
      DB_PASSWORD: ${DB_PASSWORD:?write it to .env}
    volumes:
      - ./database.sql:/docker-entrypoint-initdb.d/database.sql:ro
      - database:/var/lib/postgresql/data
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
  journal-1:
  journal-2:
  tokens:
