-- +goose Up
-- The inventory follows all revocations of a statement at once. Row by row, each wrote its certificate's row twice, and left two more
-- versions of one row of expiry for the next to pass over.
--
-- A node that is running locks the two tables in either order. Its writers wait at the head. Its readers do not, so one table is given
-- back if the other is not free. After a second of that, DROP TRIGGER waits for them, which also ends an autovacuum.
SELECT id FROM ledger_head FOR UPDATE;
-- +goose StatementBegin
DO $$
BEGIN
  FOR attempt IN 1..20 LOOP
    BEGIN
      LOCK TABLE inventory;
      LOCK TABLE revocation NOWAIT;
      RETURN;
    EXCEPTION WHEN lock_not_available THEN
      PERFORM pg_sleep(0.05);
    END;
  END LOOP;
END $$;
-- +goose StatementEnd
DROP TRIGGER revocation_inventory ON revocation;
DROP TRIGGER inventory_relink ON inventory;
DROP TRIGGER inventory_changed ON inventory;

-- +goose StatementBegin
CREATE FUNCTION inventory_follow(places BIGINT[]) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  UPDATE inventory i SET revoked = (SELECT r.reason FROM revocation r WHERE r.issuer = i.issuer AND r.serial = i.serial)
    WHERE i.done = ANY (places);

  places := ARRAY(SELECT p FROM unnest(places) p WHERE p > 0);
  places := places || ARRAY(SELECT l.previous FROM inventory_link l WHERE l.done = ANY (places));
  UPDATE inventory i SET successor = (SELECT l.successor FROM inventory_link l WHERE l.done = i.done)
    WHERE i.done = ANY (places) AND i.successor IS DISTINCT FROM (SELECT l.successor FROM inventory_link l WHERE l.done = i.done);
END $$;
-- +goose StatementEnd

-- +goose StatementBegin
CREATE FUNCTION revocations_changed() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  IF EXISTS (SELECT FROM changed) THEN
    PERFORM inventory_follow(ARRAY(SELECT COALESCE(
      (SELECT done FROM certificate WHERE issuer = r.issuer AND serial = r.serial),
      (SELECT done FROM inventory WHERE done < 0 AND serial = r.serial AND issuer = r.issuer)) FROM changed r));
  END IF;
  RETURN NULL;
END $$;
-- +goose StatementEnd
CREATE TRIGGER revocations_new AFTER INSERT ON revocation REFERENCING NEW TABLE AS changed
  FOR EACH STATEMENT EXECUTE FUNCTION revocations_changed();
CREATE TRIGGER revocations_gone AFTER DELETE ON revocation REFERENCING OLD TABLE AS changed
  FOR EACH STATEMENT EXECUTE FUNCTION revocations_changed();

-- A trigger for a whole statement cannot be limited to a column, and a reason rarely changes.
CREATE TRIGGER revocation_inventory AFTER UPDATE OF reason ON revocation FOR EACH ROW EXECUTE FUNCTION inventory_revoke();
-- +goose StatementBegin
CREATE OR REPLACE FUNCTION inventory_revoke() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  PERFORM inventory_follow(ARRAY[COALESCE(
    (SELECT done FROM certificate WHERE issuer = NEW.issuer AND serial = NEW.serial),
    (SELECT done FROM inventory WHERE done < 0 AND serial = NEW.serial AND issuer = NEW.issuer))]);
  RETURN NULL;
END $$;
-- +goose StatementEnd

-- +goose StatementBegin
CREATE FUNCTION inventory_recount() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
  change RECORD;
BEGIN
  FOR change IN
    SELECT not_after / 86400 AS day, issuer, profile, sum(sign) AS number, sum(sign * (successor IS NOT NULL)::int) AS renewed
    FROM (SELECT 1 AS sign, not_after, issuer, profile, successor FROM later WHERE revoked IS NULL
      UNION ALL SELECT -1, not_after, issuer, profile, successor FROM earlier WHERE revoked IS NULL) counted
    GROUP BY 1, 2, 3
  LOOP
    CONTINUE WHEN change.number = 0 AND change.renewed = 0;
    UPDATE expiry e SET number = e.number + change.number, renewed = e.renewed + change.renewed
      WHERE e.day = change.day AND e.issuer = change.issuer AND e.profile = change.profile;
  END LOOP;
  RETURN NULL;
END $$;
-- +goose StatementEnd
CREATE TRIGGER inventory_changed AFTER UPDATE ON inventory REFERENCING OLD TABLE AS earlier NEW TABLE AS later
  FOR EACH STATEMENT EXECUTE FUNCTION inventory_recount();

-- +goose Down
DROP TRIGGER inventory_changed ON inventory;
DROP TRIGGER revocation_inventory ON revocation;
DROP TRIGGER revocations_gone ON revocation;
DROP TRIGGER revocations_new ON revocation;
DROP FUNCTION inventory_recount, revocations_changed, inventory_follow;

-- +goose StatementBegin
CREATE OR REPLACE FUNCTION inventory_revoke() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  IF TG_OP = 'DELETE' THEN
    UPDATE inventory SET revoked = NULL WHERE done = COALESCE((SELECT done FROM certificate WHERE issuer = OLD.issuer AND serial = OLD.serial),
      (SELECT done FROM inventory WHERE done < 0 AND serial = OLD.serial AND issuer = OLD.issuer));
  ELSE
    UPDATE inventory SET revoked = NEW.reason WHERE done = COALESCE((SELECT done FROM certificate WHERE issuer = NEW.issuer AND serial = NEW.serial),
      (SELECT done FROM inventory WHERE done < 0 AND serial = NEW.serial AND issuer = NEW.issuer));
  END IF;
  RETURN NULL;
END $$;
-- +goose StatementEnd
CREATE TRIGGER revocation_inventory AFTER INSERT OR UPDATE OF reason OR DELETE ON revocation FOR EACH ROW EXECUTE FUNCTION inventory_revoke();
CREATE TRIGGER inventory_relink AFTER UPDATE OF revoked ON inventory FOR EACH ROW WHEN (NEW.done > 0) EXECUTE FUNCTION inventory_relink();
CREATE TRIGGER inventory_changed AFTER UPDATE OF successor, revoked ON inventory FOR EACH ROW EXECUTE FUNCTION inventory_count();
