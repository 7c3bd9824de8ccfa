-- +goose Up
-- What the evidence of many certificates has in common; see the package dbstore/internal/evidence.
CREATE TABLE evidence_ending (
  id   BLOB NOT NULL PRIMARY KEY, -- the first half of the SHA-256 of text
  text BLOB NOT NULL
);

-- +goose Down
-- The rows that this changes no longer match their tags.
UPDATE serial SET evidence = CAST(substr(evidence, 1, length(evidence) - 17) || e.text AS BLOB)
  FROM evidence_ending e WHERE e.id = substr(evidence, length(evidence) - 15);
DROP TABLE evidence_ending;
