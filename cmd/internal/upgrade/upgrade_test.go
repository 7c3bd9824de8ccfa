package upgrade

import (
	"fmt"
	"strings"
	"testing"

	"chancery/audit"
	"chancery/cmd/internal/config"
	"chancery/signing"
	"chancery/test/kit/expect"
)

// stepsOf returns the steps from a migration on, for an installation that change describes.
func stepsOf(migration int, change func(*check)) Plan {
	c := &check{cfg: &config.Config{Database: "sqlite:chancery.db"}}
	c.Migration = migration
	change(c)
	return c.plan()
}

func TestOnlyLaterReleasesHaveSteps(t *testing.T) {
	withSOPIN := func(c *check) { c.cfg.HSM.Members = []config.HSMConfig{{Name: "alpha", SOPIN: "credential:so"}} }

	oldest := stepsOf(47, withSOPIN)
	expect.Equal(t, "the release of migration 47", oldest.From, "0.1.0")
	expect.Contains(t, "its required steps", strings.Join(oldest.Required, "\n"), "Move the SO PIN of alpha")
	expect.Contains(t, "the steps of later releases", strings.Join(oldest.After, "\n"), "Separate the signer")

	expect.Equal(t, "the release of schema 281", stepsOf(281, withSOPIN).From, "0.4.0")
	expect.Equal(t, "the steps that 0.4.0 requires", len(stepsOf(281, withSOPIN).Required), 0)
	expect.Equal(t, "the plan for a newer database", stepsOf(301, withSOPIN), Plan{})
}

func TestStepsDependOnWhatTheCAUses(t *testing.T) {
	for step, use := range map[string]func(*check){
		"build machines":        func(c *check) { c.Purposes = map[audit.Purpose]bool{audit.PurposeCode: true} },
		"its own signing limit": func(c *check) { c.Policies = map[string]bool{"server/names": true} },
		"release (2, expiring":  func(c *check) { c.unstamped = []signing.Unstamped{{Key: "release", Signatures: 2}} },
		"cert renew":            func(c *check) { c.Renewals = 1 },
		"Stop all nodes":        func(c *check) { c.cfg.Database = "postgres://db" },
		"do not renew":          func(c *check) { c.ACMEAccounts = true },
	} {
		plan := stepsOf(281, use)
		steps := append(plan.Before, plan.After...)
		without := stepsOf(281, func(*check) {})
		expect.Equal(t, "whether every CA has the step "+step, strings.Contains(fmt.Sprint(without), step), false)
		expect.Contains(t, "the steps", strings.Join(steps, "\n"), step)
	}
}
