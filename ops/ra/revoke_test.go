package ra_test

import (
	"errors"
	"reflect"
	"slices"
	"testing"
	"time"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/renewal"
	"chancery/ca/revocation"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
	"chancery/ops/ra"
	"chancery/test/kit/expect"
)

var (
	superseded = ra.Revocation{Reason: ca.Superseded}
	wholeKey   = ra.Revocation{Reason: ca.KeyCompromise}
)

func TestUnreadableCertificateSeemsNotToExist(t *testing.T) {
	f := newFixture()
	serial := f.add("other", false).Serial

	_, err := f.Find(t.Context(), limited.Principal, serial)
	wantRefusal(t, err, refusal.NotFound)

	_, err = f.FindToRevoke(t.Context(), reader.Principal, serial)
	wantForbidden(t, err, rbac.RevokeCertificates)
}

func TestRevocationRecordsTheCaller(t *testing.T) {
	f := newFixture()
	cert := f.add("issuing", false)
	must(f.Revoke(t.Context(), officer, cert, superseded))

	want := revocation.Request{Issuer: "issuing", Serial: cert.Serial, Reason: ca.Superseded, Requester: "officer:dan", Client: "192.0.2.7"}
	f.revoked[0].May = nil
	if !reflect.DeepEqual(f.revoked, []revocation.Request{want}) {
		t.Errorf("revoked %+v, want %+v", f.revoked, want)
	}
}

func TestRoleMustCoverTheCertificate(t *testing.T) {
	f := newFixture()
	cert := f.add("other", false)

	_, err := f.Revoke(t.Context(), reader, cert, superseded)
	wantForbidden(t, err, rbac.RevokeCertificates)
	_, err = f.Release(t.Context(), reader, cert, "")
	wantForbidden(t, err, rbac.RevokeCertificates)
	_, err = f.FindByFile(t.Context(), reader.Principal, string(certfile.PEM(cert.DER)))
	wantForbidden(t, err, rbac.RevokeCertificates)

	expect.Equal(t, "changes", len(f.revoked)+len(f.released), 0)
}

func TestOnlyOfficersRevokeACA(t *testing.T) {
	f := newFixture()
	cert := f.add("issuing", true)
	_, err := f.Revoke(t.Context(), caller(admin.ByAdminToken), cert, superseded)
	wantRefusal(t, err, refusal.NeedsApproval)

	cert.Profile = ca.BriefCAProfile
	cert.Requester = "machine:mesh"
	if err := ra.MayRevoke(limited.Principal, cert); err != nil {
		t.Errorf("MayRevoke(short-lived CA) = %v, want nil", err)
	}
}

func TestSerialAloneCannotBeRevoked(t *testing.T) {
	wantRefusal(t, ra.MayRevoke(limited.Principal, &ca.Certificate{Serial: "01", Issuer: "issuing"}), refusal.NotFound)
}

func TestAmbiguousSerialNeedsTheMatchingCertificate(t *testing.T) {
	f := newFixture()
	cert := f.add("issuing", false)
	cert.Namesakes = []string{"other"}
	another := f.add("issuing", false)

	_, err := f.FindToRevoke(t.Context(), limited.Principal, cert.Serial)
	wantRefusal(t, err, refusal.BadSerial)
	_, _, err = f.Identify(t.Context(), limited.Principal, cert.Serial, "")
	wantRefusal(t, err, refusal.BadSerial)
	_, _, err = f.Identify(t.Context(), limited.Principal, cert.Serial, string(certfile.PEM(another.DER)))
	wantRefusal(t, err, refusal.Invalid)

	found, byFile, err := f.Identify(t.Context(), limited.Principal, cert.Serial, string(certfile.PEM(cert.DER)))
	if found != cert || !byFile || err != nil {
		t.Errorf("Identify(with the certificate) = %v, %t, %v; want it found by its file", found, byFile, err)
	}
}

func TestFileOfAnotherCertificateDoesNotRevokeTheSerial(t *testing.T) {
	f := newFixture()
	cert, another := f.add("issuing", false), f.add("issuing", false)

	_, _, err := f.Identify(t.Context(), limited.Principal, cert.Serial, string(certfile.PEM(another.DER)))
	wantRefusal(t, err, refusal.Invalid)
}

func TestRevocationCoversOnlyWhatTheCallerMayRevoke(t *testing.T) {
	f := newFixture()
	cert := f.add("issuing", false)
	own := f.twin(cert, "issuing")
	foreign := f.twin(cert, "other")

	revoked := must(f.Revoke(t.Context(), limited, cert, wholeKey))
	expect.Equal(t, "the check of the caller's own twin", f.revoked[0].May(own), nil)
	wantRefusal(t, f.revoked[0].May(foreign), refusal.NotFound)
	expect.Equal(t, "certificates that are reported as valid", len(revoked.StillValid), 1)
}

func TestCoverageHidesWhatTheCallerMayNotRead(t *testing.T) {
	f := newFixture()
	cert := f.add("issuing", false)
	own := f.twin(cert, "issuing")
	f.twin(cert, "other")

	got := must(f.CoverSerials(t.Context(), limited.Principal, []string{cert.Serial}, wholeKey))
	if !slices.Equal(got.Certificates, []*ca.Certificate{own}) || got.Hidden != 1 {
		t.Errorf("CoverSerials = %+v, want the caller's own twin, and one that is hidden", got)
	}

	foreign := []*ca.Certificate{f.add("other", false)}
	expect.Equal(t, "the coverage of another's certificate", must(f.Cover(t.Context(), reader.Principal, foreign, wholeKey)), ra.Coverage{})

	_, err := f.CoverKey(t.Context(), limited.Principal, someKey, wholeKey)
	wantForbidden(t, err, rbac.RevokeCertificates)
}

func TestReleaseCoversTheHeldChain(t *testing.T) {
	f := newFixture()
	hold := func(c *ca.Certificate) *ca.Certificate {
		c.Revoked = &ca.Revocation{Reason: ca.CertificateHold}
		return c
	}
	cert := hold(f.add("issuing", false))
	renewal := hold(f.add("other", false))
	f.chain = []ca.ChainMember{{Certificate: renewal}, {Certificate: f.add("issuing", false)}}

	_, err := f.Release(t.Context(), limited, cert, "")
	wantForbidden(t, err, rbac.RevokeCertificates)
	expect.Equal(t, "releases by a limited role", len(f.released), 0)

	also := must(f.Release(t.Context(), unlimited, cert, ""))
	expect.Equal(t, "the others", len(also), 1)
	expect.Equal(t, "the releases", []string{f.released[0].Serial, f.released[1].Serial}, []string{renewal.Serial, cert.Serial})
}

func TestRepeatedRevocationSucceeds(t *testing.T) {
	f := newFixture()
	f.revokeErr = refusal.New(refusal.AlreadyRevoked, "serial", "already")
	expect.Equal(t, "Already", must(f.Revoke(t.Context(), limited, f.add("issuing", false), superseded)).Already, true)
}

func TestInterruptedRevocationNamesWhatStaysValid(t *testing.T) {
	f := newFixture()
	cert := f.add("issuing", false)
	f.twin(cert, "issuing")
	f.revokeErr = audit.ErrUnavailable

	revoked, err := f.Revoke(t.Context(), limited, cert, wholeKey)
	if !errors.Is(err, audit.ErrUnavailable) || len(revoked.StillValid) != 1 {
		t.Errorf("Revoke = %+v, %v; want the twin and ErrUnavailable", revoked, err)
	}
}

func TestPreviewNeedsThePermissionsOfTheRevocation(t *testing.T) {
	f := newFixture()
	preview := func(by admin.Caller, c ra.Compromise) error {
		_, err := f.PreviewCompromise(t.Context(), by.Principal, c)
		return err
	}
	var byName ra.Compromise
	byName.KeyName = "release"

	wantForbidden(t, preview(reader, byName), rbac.RevokeCertificates)
	wantForbidden(t, preview(unlimited, byName), rbac.ReadAuditLog)
	wantForbidden(t, preview(reader, ra.Compromise{PublicKeys: []string{someKey}}), rbac.RevokeCertificates)
	wantForbidden(t, preview(reader, ra.Compromise{Serials: []string{f.add("other", false).Serial}}), rbac.RevokeCertificates)
	wantRefusal(t, preview(reader, ra.Compromise{Serials: []string{f.add("issuing", true).Serial}}), refusal.NeedsApproval)
	expect.Equal(t, "previews", len(f.previewed), 0)
}

func TestPreviewHidesWhatTheCallerMayNotRead(t *testing.T) {
	f := newFixture()
	preview := must(f.PreviewCompromise(t.Context(), limited.Principal, ra.Compromise{Serials: []string{f.add("issuing", false).Serial}}))

	expect.Equal(t, "SignaturesHidden", preview.SignaturesHidden, true)
	expect.Equal(t, "signatures are searched", f.previewed[0].Signatures, false)
	expect.Equal(t, "another issuer is shown", f.previewed[0].MaySee(f.add("other", false)), false)
	expect.Equal(t, "versions without the audit log", len(must(f.OtherVersions(t.Context(), limited.Principal, [32]byte{}))), 0)
	expect.Equal(t, "versions with the audit log", len(must(f.OtherVersions(t.Context(), reader.Principal, [32]byte{}))), 1)
}

func TestEarlyRenewalNeedsThePermissionToRevoke(t *testing.T) {
	f := newFixture()
	own := f.add("issuing", false)
	foreign := f.add("other", false)

	_, err := f.RenewableBySerial(t.Context(), reader.Principal, []string{own.Serial, foreign.Serial})
	wantForbidden(t, err, rbac.RevokeCertificates)

	recorded := &issuerCalls{}
	f.Renewals = recorded
	found := must(f.RenewableBySearch(reader.Principal, "example", time.Now()))
	must(found.RenewEarly(t.Context(), renewal.Window{}))
	if !reflect.DeepEqual(recorded.renewed, []string{own.Serial}) {
		t.Errorf("the search yields %v, want only %s", recorded.renewed, own.Serial)
	}
}

func TestPrecheckRefusesOnlyWhatTheCallerMayRead(t *testing.T) {
	f := newFixture()
	own := f.add("issuing", false)
	other := f.add("lab", false)

	wantForbidden(t, f.PrecheckRevocation(t.Context(), reader.Principal, other.Serial), rbac.RevokeCertificates)

	// A refusal of the other certificate would show that it exists.
	for _, cert := range []*ca.Certificate{own, other} {
		if err := f.PrecheckRevocation(t.Context(), limited.Principal, cert.Serial); err != nil {
			t.Errorf("PrecheckRevocation(certificate of %s) = %v, want nil", cert.Issuer, err)
		}
	}
}
