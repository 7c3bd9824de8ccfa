-- +goose Up
-- The last checkpoint that each witness has cosigned, as a signed note with the cosignatures of all witnesses.
CREATE TABLE witness_note (
  witness TEXT NOT NULL PRIMARY KEY, -- NAME+ID of its key
  note    TEXT NOT NULL
);

-- +goose Down
DROP TABLE witness_note;
