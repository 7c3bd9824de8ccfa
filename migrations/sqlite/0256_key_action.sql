-- +goose Up
-- What each key has ever been used for. Unlike key_use_hour, it is small enough to be protected.
CREATE TABLE key_action (
  key_spki BLOB NOT NULL,
  action   TEXT NOT NULL,
  PRIMARY KEY (key_spki, action)
);

-- +goose Down
DROP TABLE key_action;
