-- +goose Up
-- Finds the renewals of a certificate by their evidence. dbstore/certificates/chain.go repeats both expressions word for word.
CREATE INDEX serial_renewal ON serial (
  (CASE WHEN instr(evidence, CAST('first-certificate ' AS BLOB)) > 0
    THEN substr(evidence, instr(evidence, CAST('first-certificate ' AS BLOB)) + 18, 32)
    ELSE substr(evidence, instr(evidence, CAST('certificate ' AS BLOB)) + 12, 32) END),
  not_after
) WHERE instr(evidence, CAST('certificate ' AS BLOB)) > 0;

-- +goose Down
DROP INDEX serial_renewal;
