package console_test

import (
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	. "chancery/test/kit/consoletest"
)

func TestSigningSaysWhoApproves(t *testing.T) {
	f := Filled(t)
	v := f.SignedIn(t)
	Lacks(t, Has(t, v.Get("/console/signing"), 200, "Officers, per file or release"), "pe, jar")

	for need, want := range map[int]string{1: "Any one of ada, bob, per release", 2: "2 of ada, bob, per release"} {
		f.Signer.Approvers = &quorum.Panel{People: []string{"ada", "bob"}, Need: need}
		Has(t, v.Get("/console/signing"), 200, want)
	}
}

func TestSigningNamesTheFilesOfAnApprovedRelease(t *testing.T) {
	f := Filled(t)
	v := f.SignedIn(t)
	a := f.Approvals.Put("machine:ci", admin.SignRelease, `{"key":"release-signing"}`, "sign-release x")
	Lacks(t, Has(t, v.Get("/console/signing"), 200), ">setup.exe<")

	a.State = admin.Done
	Has(t, v.Get("/console/signing"), 200, ">setup.exe<")
}

func TestAFinishedRequestDoesNotExpire(t *testing.T) {
	f := Filled(t)
	v := f.SignedIn(t)
	f.Approvals.Proposals = nil
	a := f.AskToSign("officer:ada")
	expiry := `datetime="` + a.Asked.Expires.UTC().Format("2006-01-02T15:04")

	for _, path := range []string{"/console/signing", "/console/approvals?tab=mine"} {
		a.State = admin.Pending
		Has(t, v.Get(path), 200, expiry)

		a.State = admin.Done
		Lacks(t, Has(t, v.Get(path), 200, a.ID), expiry)
	}
}
