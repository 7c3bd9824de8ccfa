-- +goose Up
-- A revocation seldom changes a successor, and writing the same one again costs three indexes and a row of expiry.
DROP TRIGGER inventory_relink;
-- +goose StatementBegin
CREATE TRIGGER inventory_relink AFTER UPDATE OF revoked ON inventory WHEN NEW.done > 0 BEGIN
  UPDATE inventory SET successor = (SELECT l.successor FROM inventory_link l WHERE l.done = inventory.done)
    WHERE done IN (NEW.done, (SELECT l.previous FROM inventory_link l WHERE l.done = NEW.done))
    AND successor IS NOT (SELECT l.successor FROM inventory_link l WHERE l.done = inventory.done);
END;
-- +goose StatementEnd

-- +goose Down
DROP TRIGGER inventory_relink;
-- +goose StatementBegin
CREATE TRIGGER inventory_relink AFTER UPDATE OF revoked ON inventory WHEN NEW.done > 0 BEGIN
  UPDATE inventory SET successor = (SELECT l.successor FROM inventory_link l WHERE l.done = inventory.done)
    WHERE done IN (NEW.done, (SELECT l.previous FROM inventory_link l WHERE l.done = NEW.done));
END;
-- +goose StatementEnd
