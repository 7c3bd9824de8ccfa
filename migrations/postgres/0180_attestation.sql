-- +goose Up
-- What a device attested in a valid device-attest-01, as JSON; see attest.Result.
ALTER TABLE acme_challenge ADD COLUMN attested TEXT NOT NULL DEFAULT '';

-- +goose Down
ALTER TABLE acme_challenge DROP COLUMN attested;
