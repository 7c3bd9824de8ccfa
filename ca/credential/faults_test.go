package credential_test

import (
	"crypto/x509"
	"errors"
	"testing"

	"chancery/ca/credential"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
)

func TestFailedReadIsReportedAndIsNoDenial(t *testing.T) {
	const client = x509.ExtKeyUsageClientAuth
	ctx := t.Context()
	checker, r := newChecker(t)
	first := r.issue(client, "machine:desk", "request", byAPI, "requester-access", `{"kind": "machine"}`)
	renewal := r.renew(checker, first)
	traced := r.issue(client, "renewal:01", "first-requester", "machine:desk")
	issuer := r.issue(x509.ExtKeyUsageAny, "officers")
	proof, err := checker.Check(ctx, credential.RenewByAPI, renewal.DER)
	want(t, err, "")

	for name, operation := range map[string]func() error{
		"Check":            func() error { return errorOf(checker.Check(ctx, credential.RenewByAPI, renewal.DER, issuer.DER)) },
		"Check by tracing": func() error { return errorOf(checker.Check(ctx, credential.RenewByAPI, traced.DER)) },
		"OriginOf":         func() error { return errorOf(checker.OriginOf(ctx, traced)) },
		"Survey":           func() error { return errorOf(checker.Survey(ctx, r)) },
		"Confirm":          func() error { return checker.Confirm(ctx, proof) },
		"CheckAccountKey":  func() error { return checker.CheckAccountKey(ctx, keyOf(t, first), now) },
	} {
		err := inject.EachFault(t, name, func() error {
			err := operation()
			if denial, denied := errors.AsType[*credential.Denial](err); denied {
				t.Errorf("%s = %v, want no denial", name, denial)
			}
			return err
		})
		want(t, err, "")
	}
}

func errorOf[T any](_ T, err error) error { return err }

func TestUnreadableRecordsAreReported(t *testing.T) {
	checker, r := newChecker(t)
	c := r.issue(x509.ExtKeyUsageClientAuth, "machine:desk", "request", byAPI, "requester-access", "{")
	expect.Error(t, "a malformed access", errorOf(checker.Check(t.Context(), credential.RenewByAPI, c.DER)), "EOF")

	c.DER = []byte("x")
	expect.Error(t, "a malformed certificate", errorOf(checker.Check(t.Context(), credential.LogIn, c.DER)), "reading certificate 01")
}
