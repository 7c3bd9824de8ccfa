-- +goose Up
-- Keys that programs created in a family; see package tenant. No row is ever deleted. Times are seconds since 1970.
CREATE TABLE tenant_key (
  id       TEXT   NOT NULL PRIMARY KEY, -- a UUID
  family   TEXT   NOT NULL,             -- the name of an encryption key
  revision BIGINT NOT NULL,
  ends     BIGINT NOT NULL,             -- from then on it is destroyed; the largest number: never
  record   TEXT   NOT NULL              -- JSON
);
CREATE INDEX tenant_key_family ON tenant_key (family, ends);

CREATE TABLE tenant_name (
  name   TEXT NOT NULL PRIMARY KEY,
  tenant TEXT NOT NULL REFERENCES tenant_key (id)
) WITHOUT ROWID;
CREATE INDEX tenant_name_tenant ON tenant_name (tenant);

-- Who asked to use a tenant key, and how often. Written with the intents.
CREATE TABLE tenant_use_day (
  tenant    TEXT   NOT NULL,
  day       BIGINT NOT NULL,            -- since 1970, UTC
  action    TEXT   NOT NULL,
  requester TEXT   NOT NULL,
  n         BIGINT NOT NULL,
  first_at  BIGINT NOT NULL,
  last_at   BIGINT NOT NULL,
  PRIMARY KEY (tenant, day, action, requester)
) WITHOUT ROWID;

-- +goose Down
DROP TABLE tenant_use_day;
DROP TABLE tenant_name;
DROP TABLE tenant_key;
