-- +goose Up
-- A row is one credential. A service account has its current one and at most one that was replaced.
ALTER TABLE machine ADD COLUMN account TEXT NOT NULL DEFAULT '';        -- the ID of its first credential; '' in that one
ALTER TABLE machine ADD COLUMN account_ends BIGINT NOT NULL DEFAULT 0;  -- counts if it is later than expires
ALTER TABLE machine ADD COLUMN token_life BIGINT NOT NULL DEFAULT 0;    -- seconds, if the account renews its own token
ALTER TABLE machine ADD COLUMN renewed_itself BIGINT NOT NULL DEFAULT 0;  -- 1 or 0
ALTER TABLE machine ADD COLUMN replaced BIGINT NOT NULL DEFAULT 0;
ALTER TABLE machine ADD COLUMN adopted BIGINT NOT NULL DEFAULT 0;       -- since when it belongs to the organisation

-- +goose Down
ALTER TABLE machine DROP COLUMN adopted;
ALTER TABLE machine DROP COLUMN replaced;
ALTER TABLE machine DROP COLUMN renewed_itself;
ALTER TABLE machine DROP COLUMN token_life;
ALTER TABLE machine DROP COLUMN account_ends;
ALTER TABLE machine DROP COLUMN account;
