-- +goose Up
-- The MAC with which archive_key.secret is encrypted; NULL: it is in clear. It is here so that the rows of archive_key keep their size.
ALTER TABLE archive_stretch ADD COLUMN key_tag BLOB;

-- +goose Down
ALTER TABLE archive_stretch DROP COLUMN key_tag;
