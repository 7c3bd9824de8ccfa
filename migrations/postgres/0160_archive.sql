-- +goose Up
-- What has gone to the archive; see package archive. Times are seconds since 1970.
CREATE TABLE archive_stretch (
  begins   BIGINT   NOT NULL PRIMARY KEY, -- its first entry
  ends     BIGINT   NOT NULL,             -- the first entry after it
  entry    BIGINT   NOT NULL,             -- that commits to the record
  record   BYTEA    NOT NULL,             -- JSON
  cleared  SMALLINT NOT NULL,
  place    SMALLINT NOT NULL,             -- of its openings; see archive.Place
  until    BIGINT   NOT NULL,             -- when the first retention of those in the archive ends
  revision BIGINT   NOT NULL              -- counts their erasures
);
CREATE INDEX archive_stretch_unfinished ON archive_stretch (begins) WHERE cleared = 0 OR place <> 2;

-- The keys of archived openings; zeros: none.
CREATE TABLE archive_key (
  begins BIGINT  NOT NULL PRIMARY KEY,
  secret BYTEA   NOT NULL
);

-- What is left of a certificate that has left: 8 bytes of a hash of its serial, and of its key.
CREATE TABLE archive_trace (
  hash   BIGINT NOT NULL,
  begins BIGINT NOT NULL,                 -- of its stretch; -1 for a key
  PRIMARY KEY (hash, begins)
);

-- The node that archives.
CREATE TABLE archive_claim (
  id    INTEGER NOT NULL PRIMARY KEY CHECK (id = 1),
  node  TEXT    NOT NULL,
  until BIGINT  NOT NULL
);
INSERT INTO archive_claim (id, node, until) VALUES (1, '', 0);

-- The role still has no right to delete from the ledger. This function takes it for as long as it runs, and deletes nothing but
-- entries and tiles of level 0 that are in the archive.
-- +goose StatementBegin
CREATE FUNCTION ledger_drop_archived(entries BIGINT[], tiles BIGINT[]) RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path FROM CURRENT AS $$
DECLARE
  archived BIGINT := coalesce((SELECT ends FROM archive_stretch WHERE cleared = 0 ORDER BY begins DESC LIMIT 1), 0);
BEGIN
  PERFORM set_config('chancery.archiving', 'on', true);
  GRANT DELETE ON ledger_leaf, ledger_tile TO CURRENT_USER;
  DELETE FROM ledger_leaf WHERE idx = ANY (entries) AND idx < archived;
  DELETE FROM ledger_tile WHERE level = 0 AND n = ANY (tiles) AND n * 256 < archived;
  REVOKE DELETE ON ledger_leaf, ledger_tile FROM CURRENT_USER;
  PERFORM set_config('chancery.archiving', 'off', true);
END $$;
-- +goose StatementEnd
-- +goose StatementBegin
CREATE OR REPLACE FUNCTION ledger_keep() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  IF TG_OP = 'DELETE' AND current_setting('chancery.archiving', true) = 'on' THEN
    RETURN NULL;
  END IF;
  RAISE EXCEPTION 'the ledger is append-only';
END $$;
-- +goose StatementEnd
REVOKE ALL ON FUNCTION ledger_drop_archived FROM PUBLIC;

-- +goose Down
-- +goose StatementBegin
CREATE OR REPLACE FUNCTION ledger_keep() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  RAISE EXCEPTION 'the ledger is append-only';
END $$;
-- +goose StatementEnd
DROP FUNCTION ledger_drop_archived;
DROP TABLE archive_claim;
DROP TABLE archive_trace;
DROP TABLE archive_key;
DROP TABLE archive_stretch;
