-- +goose Up
-- What may be used once and has been, in groups. See dbstore/once.go.
CREATE TABLE receipts (
  until BIGINT NOT NULL, -- seconds
  last  BYTEA  NOT NULL, -- of the list
  list  BYTEA  NOT NULL,
  PRIMARY KEY (until, last)
);

-- +goose Down
DROP TABLE receipts;
