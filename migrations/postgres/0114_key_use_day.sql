-- +goose Up
-- Who used a key, for what and how often. Derived from the ledger; see package activity.
CREATE TABLE key_use_day (
  key_spki  BYTEA NOT NULL,            -- SHA-256 of the key's SPKI
  day       BIGINT NOT NULL,          -- since 1970, UTC
  requester TEXT NOT NULL,
  action    TEXT NOT NULL,
  n         BIGINT NOT NULL,
  first_at  BIGINT NOT NULL,          -- seconds since 1970
  last_at   BIGINT NOT NULL,
  PRIMARY KEY (key_spki, day, requester, action)
);

CREATE TABLE key_use_mark (
  id      INTEGER PRIMARY KEY CHECK (id = 1),
  counted BIGINT NOT NULL             -- how many entries key_use_day covers
);
INSERT INTO key_use_mark (id, counted) VALUES (1, 0);

-- +goose Down
DROP TABLE key_use_mark;
DROP TABLE key_use_day;
