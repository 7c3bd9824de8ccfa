-- +goose Up
-- MACs under the database secret: a tag covers what never changes in a row, and a proof covers its state. See dbstore/acme/tags.go.
ALTER TABLE acme_account ADD COLUMN tag BLOB;
ALTER TABLE acme_account ADD COLUMN proof BLOB;
ALTER TABLE acme_order ADD COLUMN tag BLOB;
ALTER TABLE acme_order ADD COLUMN proof BLOB;
ALTER TABLE acme_authz ADD COLUMN tag BLOB;
ALTER TABLE acme_authz ADD COLUMN proof BLOB;
ALTER TABLE acme_authz ADD COLUMN era TEXT NOT NULL DEFAULT ''; -- names the last recovery before it was created
ALTER TABLE acme_challenge ADD COLUMN tag BLOB;
ALTER TABLE acme_challenge ADD COLUMN proof BLOB;

-- What an old row must not bring back. See dbstore/acme/withdrawals.go.
CREATE TABLE acme_withdrawal (
  subject TEXT   NOT NULL PRIMARY KEY, -- account:ID, key:ID, authz:ACCOUNT/ID, authzs:ACCOUNT, era or untagged
  value   TEXT   NOT NULL,
  expires BIGINT NOT NULL              -- microseconds; 0: never
);
CREATE INDEX acme_withdrawal_expires ON acme_withdrawal (expires);

-- +goose Down
DROP TABLE acme_withdrawal;
ALTER TABLE acme_challenge DROP COLUMN proof;
ALTER TABLE acme_challenge DROP COLUMN tag;
ALTER TABLE acme_authz DROP COLUMN era;
ALTER TABLE acme_authz DROP COLUMN proof;
ALTER TABLE acme_authz DROP COLUMN tag;
ALTER TABLE acme_order DROP COLUMN proof;
ALTER TABLE acme_order DROP COLUMN tag;
ALTER TABLE acme_account DROP COLUMN proof;
ALTER TABLE acme_account DROP COLUMN tag;
