-- +goose Up
-- Health counts the devices whose last certificate has expired. Only the newest certificate of each device is in this index.
CREATE INDEX inventory_device ON inventory (requester, not_after)
  WHERE successor IS NULL AND revoked IS NULL AND dismissed_at IS NULL AND substr(requester, 1, 4) IN ('est:', 'scep');

-- +goose Down
DROP INDEX inventory_device;
