-- +goose Up
-- A node can run beside this release only if it is of 0.5.0, whose newest migration is 300. Earlier nodes stop writing.
UPDATE ledger_head SET needs = 300 WHERE needs < 300;

-- +goose Down
