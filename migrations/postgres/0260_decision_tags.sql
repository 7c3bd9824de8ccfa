-- +goose Up
-- The index of the record before, the hash of the entry, and a MAC of the row. They count only while the database is protected.
ALTER TABLE ledger_lasting ADD COLUMN previous BIGINT NOT NULL DEFAULT 0;
ALTER TABLE ledger_lasting ADD COLUMN leaf_hash BYTEA;
ALTER TABLE ledger_lasting ADD COLUMN tag BYTEA;

-- +goose Down
ALTER TABLE ledger_lasting DROP COLUMN tag;
ALTER TABLE ledger_lasting DROP COLUMN leaf_hash;
ALTER TABLE ledger_lasting DROP COLUMN previous;
