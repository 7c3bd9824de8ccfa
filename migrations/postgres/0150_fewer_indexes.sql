-- +goose Up
-- Each cost issuance a random page. A serial is found by the primary key, once for each issuer, and a successor by inventory_chain.
DROP INDEX certificate_serial;
DROP INDEX certificate_names;

-- +goose Down
CREATE INDEX certificate_names ON certificate USING hash (names);
CREATE INDEX certificate_serial ON certificate (serial);
