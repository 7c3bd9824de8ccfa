package signlimit_test

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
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

func TestVersionOfAnEntryIsLimited(t *testing.T) {
	expect.Boundary(t, "the version", 1<<32, 1<<32+1, func(version uint64) error {
		_, err := signlimit.NewSet(signlimit.Entries{"signing k": {Version: version}})
		return err
	})
}

func TestCertificateIsReadUpToEachLimit(t *testing.T) {
	read := func(extensions ...pkix.Extension) error {
		_, err := signlimit.Like(tbs(func(c *x509.Certificate) {
			*c = x509.Certificate{SerialNumber: c.SerialNumber, NotBefore: c.NotBefore, NotAfter: c.NotAfter, ExtraExtensions: extensions}
		}))
		return err
	}

	expect.Boundary(t, "the extensions", 256, 257, func(n int) error {
		var extensions []pkix.Extension
		for i := range n {
			extensions = append(extensions, pkix.Extension{Id: asn1.ObjectIdentifier{1, 2, i}})
		}
		return read(extensions...)
	})

	expect.Boundary(t, "the bits of the key usage", 16, 17, func(n int) error {
		bits := asn1.BitString{Bytes: make([]byte, (n+7)/8), BitLength: n}
		return read(pkix.Extension{Id: asn1.ObjectIdentifier{2, 5, 29, 15}, Value: must(asn1.Marshal(bits))})
	})
}
