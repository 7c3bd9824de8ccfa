-- +goose Up
-- What has happened to short tokens since their login, which itself writes nothing. Times are seconds since 1970.
CREATE TABLE token_state (
  id      TEXT   NOT NULL PRIMARY KEY, -- of one token, or a scope of many
  mark    TEXT   NOT NULL,             -- of a token: 'revoked' or empty; of a scope: random, and new at each revocation
  expires BIGINT NOT NULL,             -- of a token that was renewed
  keep    BIGINT NOT NULL              -- until when the row matters; 0: always
);
CREATE INDEX token_state_keep ON token_state (keep);

-- The newest refusals of logins and of requests to PKI mounts.
CREATE TABLE program_refusal (
  id        TEXT   NOT NULL PRIMARY KEY, -- of the request, as in the log
  seq       BIGINT NOT NULL,
  at        BIGINT NOT NULL,
  path      TEXT   NOT NULL,
  requester TEXT   NOT NULL,
  address   TEXT   NOT NULL,
  told      TEXT   NOT NULL,
  cause     TEXT   NOT NULL
);
CREATE INDEX program_refusal_seq ON program_refusal (seq);

-- +goose Down
DROP TABLE program_refusal;
DROP TABLE token_state;
