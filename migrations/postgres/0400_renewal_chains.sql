-- +goose Up
-- Finds the renewals of a certificate by their evidence. dbstore/certificates/chain.go repeats both expressions word for word.
CREATE INDEX serial_renewal ON serial (
  (CASE WHEN position('first-certificate '::bytea IN evidence) > 0
    THEN substr(evidence, position('first-certificate '::bytea IN evidence) + 18, 32)
    ELSE substr(evidence, position('certificate '::bytea IN evidence) + 12, 32) END),
  not_after
) WHERE position('certificate '::bytea IN evidence) > 0;

-- +goose Down
DROP INDEX serial_renewal;
