-- +goose Up
-- What the certificate of a valid order lacks although its CSR asked for it, as a sentence.
ALTER TABLE acme_order ADD COLUMN warning TEXT NOT NULL DEFAULT '';

-- +goose Down
ALTER TABLE acme_order DROP COLUMN warning;
