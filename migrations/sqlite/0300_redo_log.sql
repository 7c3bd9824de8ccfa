-- +goose Up
-- The newest transactions, until every backup has them (dbstore/redo.go).
CREATE TABLE redo_log (
  seq  INTEGER PRIMARY KEY,
  data BLOB NOT NULL -- encrypted if the database is protected; empty: the transaction was not recorded
);

-- What each node's backups still need.
CREATE TABLE redo_reader (
  node  TEXT   PRIMARY KEY,
  seq   BIGINT NOT NULL, -- the last record that they have
  until BIGINT NOT NULL  -- Unix seconds; the row counts until then
);

-- +goose Down
DROP TABLE redo_reader;
DROP TABLE redo_log;
