-- +goose Up
-- The credential with which an invitation or an external account key was created, as JSON; see admin.Origin. '': only its name is known.
ALTER TABLE invitation ADD COLUMN origin TEXT NOT NULL DEFAULT '';
ALTER TABLE acme_binding ADD COLUMN origin TEXT NOT NULL DEFAULT '';

-- +goose Down
ALTER TABLE acme_binding DROP COLUMN origin;
ALTER TABLE invitation DROP COLUMN origin;
