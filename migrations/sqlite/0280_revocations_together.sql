-- +goose Up
-- The view and IN each need a temporary table, which costs more than the rest of a revocation. So the view is asked only where the
-- chain has another certificate on that side.
DROP TRIGGER inventory_relink;
-- +goose StatementBegin
CREATE TRIGGER inventory_relink AFTER UPDATE OF revoked ON inventory WHEN NEW.done > 0 BEGIN
  UPDATE inventory SET successor = (SELECT l.successor FROM inventory_link l WHERE l.done = inventory.done)
    WHERE done = NEW.done
    AND (successor IS NOT NULL OR EXISTS (SELECT 1 FROM inventory n WHERE n.chain = NEW.chain AND n.done > NEW.done));
  UPDATE inventory SET successor = (SELECT l.successor FROM inventory_link l WHERE l.done = inventory.done)
    WHERE done = CASE WHEN EXISTS (SELECT 1 FROM inventory p WHERE p.chain = NEW.chain AND p.done < NEW.done)
      THEN (SELECT l.previous FROM inventory_link l WHERE l.done = NEW.done) END;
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
