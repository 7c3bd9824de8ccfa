package issue_test

import (
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"encoding/json/v2"
	"encoding/pem"
	"errors"
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/csr"
	"chancery/internal/dn"
)

var (
	requestDER = must(csr.Sample(must(csr.Template("a@corp.example", nil))))
	requestPEM = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: requestDER}))
)

const (
	newPath        = "certificates/new"
	renewPath      = "certificates/" + earlierSerial + "/renew"
	reissuePath    = "certificates/" + earlierSerial + "/reissue"
	downloadPath   = "certificates/" + newSerial + "/download"
	afterIssuePath = downloadPath + "?left-out=email" // the fixture's certificate lacks the name of the request
)

func TestFormOffersOnlyWhatTheUserMayIssue(t *testing.T) {
	newFixture(t).get(newPath).has(200, "Web servers and other TLS services", "requires approval").lacks(`value="root"`)
}

func TestFormOffersRootsThatWereTakenOver(t *testing.T) {
	f := newFixture(t)
	f.userList.Officers[0].Roles = []rbac.Assignment{{Role: rbac.RegistrationOfficer}}
	for _, path := range []string{newPath, renewPath} {
		f.get(path).has(200, `value="old"`, `data-issuers="issuing old"`, `id="issue"`).lacks(`value="root"`)
	}
}

func TestRefusedFormComesBackFilledIn(t *testing.T) {
	f := newFixture(t)
	f.post(newPath, "profile", "mtls", "names", "good.example a..b").has(422, "is not a valid name", ">good.example a..b</textarea>")
	f.post(newPath, "profile", "mtls", "names", "good.example").has(422, "could not generate a key")
	f.post(newPath, "profile", "mtls", "lifetime", "a week", "csr", requestPEM).has(422, "is not a duration", `value="a week"`)
}

func TestPastedPrivateKeyIsNotSentBack(t *testing.T) {
	newFixture(t).post(newPath, "csr", "-----BEGIN PRIVATE KEY-----\nc2VjcmV0\n-----END PRIVATE KEY-----").has(422).lacks("c2VjcmV0")
}

func TestIssuerOutsideTheRoleIsForbidden(t *testing.T) {
	newFixture(t).post(newPath, "profile", "mtls", "issuer", "root", "csr", requestPEM).has(403)
}

func TestProfileThatIsNotOfferedIsRefused(t *testing.T) {
	newFixture(t).post(newPath, "profile", "unknown", "csr", requestPEM).has(422, "Select a profile from the list")
}

func TestPastedRequestIsNotAKeyOfTheBrowser(t *testing.T) {
	f := newFixture(t)
	f.post(newPath, "profile", "mtls", "csr", requestPEM).leadsTo(afterIssuePath)
	if len(f.keys) != 0 {
		t.Errorf("noted the keys %v, want none", f.keys)
	}
}

func TestGeneratedKeyIsNotedUntilItIsSaved(t *testing.T) {
	f := newFixture(t)
	f.post(newPath, "profile", "mtls", "generated", requestPEM).leadsTo(afterIssuePath)
	if len(f.keys) != 1 || f.keys[0].Settled {
		t.Fatalf("noted %v, want one unsaved key", f.keys)
	}
	f.post(newPath+"/saved", "key", "abcd").has(400)
	f.post(newPath+"/saved", "key", hex.EncodeToString(f.keys[0].SPKI[:])).has(204)
	if len(f.keys) != 2 || !f.keys[1].Settled || f.keys[1].SPKI != f.keys[0].SPKI {
		t.Errorf("noted %v, want the same key as saved", f.keys)
	}
}

func TestFormSentTwiceIsOneRequest(t *testing.T) {
	f := newFixture(t)
	for _, once := range []string{"a", "a", "b"} {
		f.post(newPath, "profile", "mtls", "csr", requestPEM, "once", once).has(303)
	}
	if f.issued[0].Key != f.issued[1].Key || f.issued[1].Key == f.issued[2].Key {
		t.Errorf("the forms a, a and b became %v", f.issued)
	}
}

func TestRenewalBeginsWithTheEarlierNames(t *testing.T) {
	newFixture(t).get(renewPath).has(200, ">old.example</textarea>")
}

func TestOnlyAReissueRevokes(t *testing.T) {
	f := newFixture(t)
	f.post(newPath, "profile", "mtls", "csr", requestPEM, "revoke", "yes").has(400)
	f.post(renewPath, "profile", "mtls", "csr", requestPEM, "revoke", "yes").has(400)
	f.post(reissuePath, "profile", "mtls", "csr", requestPEM, "revoke", "yes").leadsTo(afterIssuePath)
	if len(f.revoked) != 1 || f.revoked[0].Serial != earlierSerial || f.revoked[0].Reason != ca.Superseded {
		t.Errorf("revoked %+v, want %s as superseded", f.revoked, earlierSerial)
	}
}

func TestFailedRevocationStillLeadsToTheDownload(t *testing.T) {
	f := newFixture(t)
	f.revokeErr = errors.New("the database is unavailable")
	f.post(reissuePath, "profile", "mtls", "csr", requestPEM, "revoke", "yes").leadsTo(afterIssuePath + "&unrevoked=" + earlierSerial)
	f.get(downloadPath+"?unrevoked="+earlierSerial).has(200, "/certificates/"+earlierSerial+"/revoke")
}

func TestParametersFromTheBrowserAreCheckedAgain(t *testing.T) {
	f := newFixture(t)
	for status, p := range map[int]admin.IssueParameters{
		400: {Profile: "smime", Issuer: "issuing", CSR: requestDER, Requester: "officer:ada"},
		403: {Profile: "smime", Issuer: "root", CSR: requestDER, Requester: "officer:dan"},
	} {
		f.post(newPath+"/ask", "action", admin.IssueCertificate, "parameters", hex.EncodeToString(must(json.Marshal(p)))).has(status)
	}
}

func TestOnlyItsRequesterFollowsARequest(t *testing.T) {
	f := newFixture(t)
	f.request = &admin.Approval{
		State: admin.Done, Parameters: []byte(`{}`), Result: []byte(`{"serial": "` + newSerial + `"}`),
		Asked: quorum.Proposal{Action: admin.IssueCertificate, Requester: "officer:dan"},
	}
	f.get("certificate-requests/" + requestID).leadsTo(downloadPath)
	f.request.Asked.Requester = "officer:ada"
	f.get("certificate-requests/" + requestID).has(404)
}

func TestDownloadNamesWhatWasLeftOut(t *testing.T) {
	f := newFixture(t)
	f.get(downloadPath+"?left-out=O,extKeyUsage").has(200, "Omitted by the profile: O, extKeyUsage")
}

func TestWholeNameAndFieldsMakeOneSubject(t *testing.T) {
	f := newFixture(t)
	spki := must(x509.ParseCertificateRequest(requestDER)).RawSubjectPublicKeyInfo
	want := must(csr.Info(must(csr.Template("", must(dn.Parse("/DC=test/DC=corp/OU=Staff/CN=Jane")))), spki))
	f.post(newPath+"/info", "spki", base64.StdEncoding.EncodeToString(spki), "subject", "OU=Staff,DC=corp,DC=test", "subject.CN", "Jane").
		has(200, base64.StdEncoding.EncodeToString(want))
	f.post(newPath, "profile", "person", "subject", "CM=Jane").has(422, "is not a supported subject attribute", `value="CM=Jane"`)
}
