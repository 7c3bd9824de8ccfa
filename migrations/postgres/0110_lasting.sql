-- +goose Up
-- The entries that every node copies into its decision journal, with the rows that a recovery needs to repeat them.
CREATE TABLE ledger_lasting (
  idx  BIGINT  NOT NULL PRIMARY KEY,
  data BYTEA NOT NULL
);

-- +goose Down
DROP TABLE ledger_lasting;
