-- +goose Up
-- The list of SSH certificates. Their revocations are entries of the ledger, and have no rows.
CREATE TABLE ssh_certificate (
  serial      BIGINT NOT NULL PRIMARY KEY,
  type        TEXT   NOT NULL, -- user or host
  principals  TEXT   NOT NULL, -- with commas
  words       TEXT   NOT NULL, -- principals, key ID and requester, in lower case
  fingerprint TEXT   NOT NULL, -- of its key
  ends        BIGINT NOT NULL, -- seconds since 1970
  overdue     BIGINT NOT NULL, -- when health says that it should have been renewed
  ca          TEXT   NOT NULL,
  role        TEXT   NOT NULL,
  issuer      TEXT   NOT NULL, -- the name of the CA's key
  requester   TEXT   NOT NULL,
  evidence    TEXT   NOT NULL,
  entry       BIGINT NOT NULL, -- its intent
  certificate BYTEA  NOT NULL
);
CREATE INDEX ssh_certificate_entry ON ssh_certificate (entry);
CREATE INDEX ssh_certificate_ends ON ssh_certificate (ends);
CREATE INDEX ssh_certificate_host ON ssh_certificate (principals, entry) WHERE type = 'host';

-- +goose Down
DROP TABLE ssh_certificate;
