-- +goose Up
-- An import could add bare serials to an issuer that was created here, although no certificate has them. Those that are revoked came
-- from a CRL of that issuer, and stay. The triggers of the inventory stop counting a row when it is marked as revoked.
CREATE TABLE planted AS SELECT f.issuer, f.serial FROM foreign_certificate f JOIN issuer i ON i.spki_hash = f.issuer
  WHERE f.der IS NULL AND NOT EXISTS (SELECT 1 FROM issuer_adopted a WHERE a.spki_hash = f.issuer)
  AND NOT EXISTS (SELECT 1 FROM revocation r WHERE r.issuer = f.issuer AND r.serial = f.serial);

UPDATE inventory SET revoked = 0 WHERE done < 0 AND revoked IS NULL AND (issuer, serial) IN (SELECT issuer, serial FROM planted);
DELETE FROM inventory WHERE done < 0 AND (issuer, serial) IN (SELECT issuer, serial FROM planted);
DELETE FROM foreign_certificate WHERE (issuer, serial) IN (SELECT issuer, serial FROM planted);
DROP TABLE planted;

-- +goose Down
SELECT 1;
