-- +goose Up
-- The state of the log below, with a MAC over it and the head. NULL: the database is not protected.
ALTER TABLE ledger_head ADD COLUMN protection BYTEA;

-- The changes of the protected tables, encrypted. Nodes load these tables from here.
CREATE TABLE protected_change (
  seq  BIGINT NOT NULL PRIMARY KEY,
  data BYTEA NOT NULL
);

-- Test writes, which would otherwise fill that log through the table setting.
CREATE TABLE write_probe (
  node TEXT NOT NULL PRIMARY KEY,
  page BYTEA NOT NULL
);

ALTER TABLE archive_stretch ADD COLUMN tag BYTEA;

-- +goose Down
ALTER TABLE archive_stretch DROP COLUMN tag;
DROP TABLE write_probe;
DROP TABLE protected_change;
ALTER TABLE ledger_head DROP COLUMN protection;
