-- +goose Up
-- Certificates of CAs whose keys are elsewhere.
CREATE TABLE subordinate (
  leaf    BIGINT NOT NULL PRIMARY KEY,
  issuer  BLOB   NOT NULL,               -- SHA-256 of the SPKI of the issuer that signed it
  name    TEXT   NOT NULL,
  der     BLOB   NOT NULL
);

-- +goose Down
DROP TABLE subordinate;
