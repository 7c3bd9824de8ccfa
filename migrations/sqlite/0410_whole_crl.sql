-- +goose Up
-- The CRL of shard 0 lists the revocations of all shards.
CREATE INDEX revocation_issuer ON revocation (issuer, leaf);

-- +goose Down
DROP INDEX revocation_issuer;
