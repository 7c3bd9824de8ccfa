-- +goose Up
-- One-time passwords of devices. Times are seconds since 1970.
CREATE TABLE invitation (
  id          TEXT   NOT NULL PRIMARY KEY,
  password    BYTEA  NOT NULL UNIQUE, -- its digest
  provisioner TEXT   NOT NULL,
  names       TEXT   NOT NULL,        -- one a line
  inviter     TEXT   NOT NULL,
  created     BIGINT NOT NULL,
  expires     BIGINT NOT NULL,
  entry       BIGINT NOT NULL,        -- of the ledger, which commits to all of the above
  ended       BIGINT NOT NULL,        -- when it was used or revoked; 0: it is open
  serial      TEXT   NOT NULL         -- of the certificate that it gave, in hex
);
CREATE INDEX invitation_expires ON invitation (expires);
CREATE INDEX invitation_entry ON invitation (entry);

-- +goose Down
DROP TABLE invitation;
