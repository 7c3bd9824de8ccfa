-- +goose Up
-- Of a token that a restore brought back without its secret: the digest that recognizes it. NULL or zeros for all others.
ALTER TABLE machine ADD COLUMN verifier BLOB;

-- +goose Down
ALTER TABLE machine DROP COLUMN verifier;
