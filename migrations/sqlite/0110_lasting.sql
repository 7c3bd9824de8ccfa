-- +goose Up
-- The entries that every node copies into its decision journal, with the rows that a recovery needs to repeat them.
CREATE TABLE ledger_lasting (
  idx  INTEGER NOT NULL PRIMARY KEY,
  data BLOB NOT NULL
);

-- +goose Down
DROP TABLE ledger_lasting;
