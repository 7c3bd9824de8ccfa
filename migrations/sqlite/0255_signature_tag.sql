-- +goose Up
-- A MAC of the row; NULL while the database is not protected.
ALTER TABLE document_signature ADD COLUMN tag BLOB;

-- +goose Down
ALTER TABLE document_signature DROP COLUMN tag;
