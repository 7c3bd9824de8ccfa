package local

import (
	"os"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"chancery/cmd/internal/config"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/refusals"
	"chancery/internal/exit"
	"chancery/test/kit/expect"
)

func TestDoctorTellsAFullDatabaseFromALostOne(t *testing.T) {
	cfg := &config.Config{Database: "postgres:///chancery"}
	cfg.Ledger.Journal = t.TempDir() // it exists, so a CA has run here

	const tooManyConnections = "53300"
	expect.Contains(t, "the advice without a free connection", databaseStep(cfg, &pgconn.PgError{Code: tooManyConnections}).Next,
		"raise max_connections")
	expect.Contains(t, "the advice after another error", databaseStep(cfg, os.ErrDeadlineExceeded).Next, "chancery recover")
}

func TestDoctorReportsAnAlarmUntilItIsAcknowledged(t *testing.T) {
	folder := protocol.SignerFolder(t.TempDir())
	for _, dir := range []string{folder.Journals(), folder.Private()} {
		expect.ErrorIs(t, "making "+dir, os.Mkdir(dir, 0o700), nil)
	}

	var cfg config.Config
	cfg.HSM.Signer = string(folder) + "/socket"
	cfg.HSM.SignerFolder = string(folder)
	cfg.LeaveSignerAlone()

	refusals.Report(folder, "alpha", "no approval")
	step := alarmStep(&cfg)
	expect.Contains(t, "the finding", step.Detail, "unacknowledged alarm")
	expect.Equal(t, "the next command", step.Next, "sudo chancery-hsm status")
	expect.Equal(t, "the exit code", exit.Code(diagnoses{Steps: []protocol.Step{step}}.err()), exit.Unavailable)

	_, err := refusals.Acknowledge(folder)
	expect.ErrorIs(t, "Acknowledge", err, nil)
	expect.Equal(t, "whether the step passes afterwards", alarmStep(&cfg).OK, true)
}
