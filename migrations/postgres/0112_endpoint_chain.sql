-- +goose Up
-- All certificates that the endpoint sent, DER, one after the other. NULL if they are not known.
ALTER TABLE endpoint ADD COLUMN chain BYTEA;

-- +goose Down
ALTER TABLE endpoint DROP COLUMN chain;
