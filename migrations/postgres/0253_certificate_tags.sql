-- +goose Up
-- MACs under the database secret; NULL while the database is not protected.
ALTER TABLE certificate ADD COLUMN tag BYTEA;
ALTER TABLE serial ADD COLUMN tag BYTEA;
ALTER TABLE foreign_certificate ADD COLUMN tag BYTEA;
ALTER TABLE api_request ADD COLUMN tag BYTEA;
ALTER TABLE jobs ADD COLUMN tag BYTEA;

-- What a revocation means for the certificate's key must not depend on the certificate's row, which can be deleted.
ALTER TABLE revocation ADD COLUMN key_id BYTEA;    -- the first half of the SHA-256 of the SPKI; NULL if it is not known
ALTER TABLE revocation ADD COLUMN client SMALLINT; -- 1: a certificate for TLS clients
CREATE INDEX revocation_key ON revocation (key_id);

-- The table crl, with a digest in the place of the DER, so that it is small enough to be protected.
CREATE TABLE crl_state (
  issuer      BYTEA NOT NULL,
  shard       BIGINT NOT NULL,
  delta       SMALLINT NOT NULL,
  begun       BIGINT NOT NULL,
  number      BIGINT NOT NULL,
  this_update BIGINT NOT NULL,
  next_update BIGINT NOT NULL,
  cover       BIGINT NOT NULL,
  renew       BIGINT NOT NULL,
  until       BIGINT NOT NULL,
  base_number BIGINT NOT NULL,
  base_cover  BIGINT NOT NULL,
  digest      BYTEA, -- SHA-256; NULL while there is no CRL
  PRIMARY KEY (issuer, shard, delta)
);

-- +goose Down
DROP TABLE crl_state;
DROP INDEX revocation_key;
ALTER TABLE revocation DROP COLUMN client;
ALTER TABLE revocation DROP COLUMN key_id;
ALTER TABLE jobs DROP COLUMN tag;
ALTER TABLE api_request DROP COLUMN tag;
ALTER TABLE foreign_certificate DROP COLUMN tag;
ALTER TABLE serial DROP COLUMN tag;
ALTER TABLE certificate DROP COLUMN tag;
