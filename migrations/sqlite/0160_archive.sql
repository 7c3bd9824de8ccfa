-- +goose Up
-- What has gone to the archive; see package archive. Times are seconds since 1970.
CREATE TABLE archive_stretch (
  begins   INTEGER  NOT NULL PRIMARY KEY, -- its first entry
  ends     BIGINT   NOT NULL,             -- the first entry after it
  entry    BIGINT   NOT NULL,             -- that commits to the record
  record   BLOB     NOT NULL,             -- JSON
  cleared  SMALLINT NOT NULL,
  place    SMALLINT NOT NULL,             -- of its openings; see archive.Place
  until    BIGINT   NOT NULL,             -- when the first retention of those in the archive ends
  revision BIGINT   NOT NULL              -- counts their erasures
);
CREATE INDEX archive_stretch_unfinished ON archive_stretch (begins) WHERE cleared = 0 OR place <> 2;

-- The keys of archived openings. Rows have one size and are never deleted, so zeros overwrite the only copy of a key.
CREATE TABLE archive_key (
  begins INTEGER NOT NULL PRIMARY KEY,
  secret BLOB    NOT NULL
);

-- What is left of a certificate that has left: 8 bytes of a hash of its serial, and of its key.
CREATE TABLE archive_trace (
  hash   BIGINT NOT NULL,
  begins BIGINT NOT NULL,                 -- of its stretch; -1 for a key
  PRIMARY KEY (hash, begins)
) WITHOUT ROWID;

-- The node that archives.
CREATE TABLE archive_claim (
  id    INTEGER NOT NULL PRIMARY KEY CHECK (id = 1),
  node  TEXT    NOT NULL,
  until BIGINT  NOT NULL
);
INSERT INTO archive_claim (id, node, until) VALUES (1, '', 0);

DROP TRIGGER IF EXISTS ledger_leaf_keep_d;
DROP TRIGGER IF EXISTS ledger_tile_keep_d;
-- +goose StatementBegin
CREATE TRIGGER ledger_leaf_keep_d BEFORE DELETE ON ledger_leaf
  WHEN OLD.idx >= coalesce((SELECT ends FROM archive_stretch WHERE cleared = 0 ORDER BY begins DESC LIMIT 1), 0)
  BEGIN SELECT RAISE(ABORT, 'the ledger is append-only'); END;
-- +goose StatementEnd
-- +goose StatementBegin
CREATE TRIGGER ledger_tile_keep_d BEFORE DELETE ON ledger_tile
  WHEN OLD.level > 0 OR OLD.n * 256 >= coalesce((SELECT ends FROM archive_stretch WHERE cleared = 0 ORDER BY begins DESC LIMIT 1), 0)
  BEGIN SELECT RAISE(ABORT, 'the ledger is append-only'); END;
-- +goose StatementEnd

-- +goose Down
DROP TRIGGER ledger_leaf_keep_d;
DROP TRIGGER ledger_tile_keep_d;
-- +goose StatementBegin
CREATE TRIGGER ledger_leaf_keep_d BEFORE DELETE ON ledger_leaf BEGIN SELECT RAISE(ABORT, 'the ledger is append-only'); END;
-- +goose StatementEnd
-- +goose StatementBegin
CREATE TRIGGER ledger_tile_keep_d BEFORE DELETE ON ledger_tile BEGIN SELECT RAISE(ABORT, 'the ledger is append-only'); END;
-- +goose StatementEnd
DROP TABLE archive_claim;
DROP TABLE archive_trace;
DROP TABLE archive_key;
DROP TABLE archive_stretch;
