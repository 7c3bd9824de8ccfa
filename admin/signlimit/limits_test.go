package signlimit_test

import (
	"crypto/x509"
	"fmt"
	"testing"
	"time"

	"chancery/admin/signlimit"
	"chancery/test/kit/expect"
)

func TestSigningLimitIsValidUpToEachLimit(t *testing.T) {
	check := func(perHour uint64) error {
		a := signlimit.Allowance{Keys: []string{"k"}, Use: signlimit.Signatures, PerHour: perHour}
		_, err := signlimit.NewSet(signlimit.Entries{"signing k": entry(a)})
		return err
	}
	expect.Boundary(t, "the lowest rate", signlimit.LeastRate, signlimit.LeastRate-1, check)
	expect.Boundary(t, "the highest rate", signlimit.MostRate, signlimit.MostRate+1, check)
}

func TestSigningLimitWithMalformedRulesIsRefused(t *testing.T) {
	for name, change := range map[string]func(*signlimit.Certificates){
		"extension": func(c *signlimit.Certificates) { c.Extensions = []string{"malformed"} },
		"subject":   func(c *signlimit.Certificates) { c.Subject.Permit = []string{"malformed"} },
	} {
		_, err := signlimit.NewSet(signlimit.Entries{"profile p": entry(profile(time.Hour, "1.2.3", change))})
		expect.Error(t, name, err, "malformed")
	}
}

func TestOnlyAHigherVersionReplacesAnEntry(t *testing.T) {
	inForce := signlimit.Entries{"signing k": {Version: 2}}
	for version, want := range map[uint64]int{1: 0, 2: 0, 3: 1} {
		next := inForce.With(signlimit.Entries{"signing k": {Version: version, Allowances: []signlimit.Allowance{{}}}})
		expect.Equal(t, fmt.Sprint("the allowances after version ", version), len(next["signing k"].Allowances), want)
	}
}

func TestMalformedCertificateIsNeitherApprovedNorDescribed(t *testing.T) {
	truncated := labCA(func(*x509.Certificate) {})[:100]

	_, err := signlimit.Like(truncated)
	expect.Error(t, "Like", err, "is malformed")
	err = must(signlimit.NewSet(lab())).CheckApproved(approvedLabCA(), "root", truncated, time.Time{}, signlimit.Clock{}, noOwnKeys)
	expect.Error(t, "CheckApproved", err, "is malformed")
	expect.Error(t, "CheckForOwnKey", signlimit.CheckForOwnKey(truncated, noOwnKeys), "is malformed")

	names, _ := signlimit.Describe(truncated)
	expect.Equal(t, "the names", names, nil)
}
