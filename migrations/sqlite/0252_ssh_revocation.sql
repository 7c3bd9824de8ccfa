-- +goose Up
-- A protected copy of the entries that revoke something of SSH.
CREATE TABLE ssh_revocation (
  entry BIGINT NOT NULL PRIMARY KEY,
  leaf  BLOB NOT NULL
);

-- A MAC of all other columns, under the database secret.
ALTER TABLE ssh_certificate ADD COLUMN tag BLOB;

-- +goose Down
ALTER TABLE ssh_certificate DROP COLUMN tag;
DROP TABLE ssh_revocation;
