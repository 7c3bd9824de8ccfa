-- +goose Up
-- People's logins at the command line, for all nodes. Times are seconds since 1970.
CREATE TABLE cli_login (
  id      TEXT   NOT NULL PRIMARY KEY,
  op      BYTEA  NOT NULL,        -- of its entries in the ledger
  token   BYTEA  NOT NULL UNIQUE, -- SHA-256 of what the terminal has
  code    TEXT   UNIQUE,          -- NULL once it is confirmed
  device  TEXT   NOT NULL,
  address TEXT   NOT NULL,
  created BIGINT NOT NULL,
  expires BIGINT NOT NULL,
  kind    TEXT   NOT NULL,        -- this and the rest as in console_session; empty until it is confirmed
  subject TEXT   NOT NULL,
  entry   BYTEA  NOT NULL,
  roles   TEXT   NOT NULL
);
CREATE INDEX cli_login_expires ON cli_login (expires);

-- +goose Down
DROP TABLE cli_login;
