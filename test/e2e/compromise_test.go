package e2e

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"chancery/api"
	"chancery/formats/trust"
	"chancery/internal/crlentry"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
	"chancery/test/kit/tier"
)

// opensslTime is how OpenSSL prints a time.
const opensslTime = "Jan _2 15:04:05 2006 GMT"

// A key signs a good release, and then a thief's. The compromise is dated between the two.
func TestCompromise(whole *testing.T) {
	tier.Real(whole)
	whole.Parallel()
	t := story.Of(whole)

	var (
		s                  *site.Site
		good, bad, serial  string
		signer, issuing    string
		afterGood, tooLate time.Time
	)
	dir := whole.TempDir()

	// sign returns a signed file, once a second has begun that is later than its time-stamp.
	sign := func(name string) (path string, after time.Time) {
		path = filepath.Join(dir, name)
		write(t, dir, name, []byte(name))
		s.Command(0, "sign", path, "--key", "release", "--timestamp")

		after = time.Now().UTC().Truncate(time.Second).Add(time.Second)
		await.Until(t, "the next second", func() bool { return time.Now().After(after) })
		return path, after
	}
	revoke := func(since time.Time, more ...string) string {
		return s.Command(0, append([]string{"cert", "revoke", signer, "--cause", "keyCompromise", "--since", since.Format(time.RFC3339)},
			more...)...)
	}
	validAtServer := func(path string) bool {
		var report trust.Report
		out := program.Must(t, nil, "curl", "-sS", "--cacert", filepath.Join(s.Dir, "root.pem"), "-H", "Authorization: Bearer "+s.Token(),
			"-F", "file=@"+path, "-F", "signature=@"+path+".p7s", s.URL("/api/v1/verify"))
		if err := json.Unmarshal([]byte(out), &report); err != nil || len(report.Signatures) != 1 {
			t.Fatalf("POST /api/v1/verify = %s, %v; want a report on one signature", out, err)
		}
		return report.Valid
	}
	awaitDate := func(since time.Time) {
		await.Until(t, "the CRL has the date", func() bool { return compromisedSince(s, serial).Equal(since) })
	}

	t.Step("a key signs two files", func() {
		s = site.New(t)
		s.OwnGenesis = true // verify fetches the CRL that the issuer's certificate names
		s.Start()
		for name, purpose := range map[string]string{"release": "code", "ocsp-issuing": "ocsp"} {
			s.Decided("key", "create", name, "--purpose", purpose, "--algorithm", "P-256")
		}
		s.PutInForce(map[string]string{"issuers/issuing": `{"ocsp": {"enabled": true, "key": "ocsp-issuing"}}`})

		good, afterGood = sign("good.txt")
		bad, tooLate = sign("stolen.txt")
		expect.Contains(t, "verify", s.Command(0, "verify", dir), "2 verified, 0 failed")

		var report trust.Report
		var certificate site.Issued
		if err := json.Unmarshal([]byte(s.Command(0, "verify", good, "--json")), &report); err != nil {
			t.Fatal(err)
		}
		_, err := s.API(s.Client(), s.Token(), "GET", "/api/v1/certificates/0x"+report.Signatures[0].Serial, nil, &certificate)
		if err != nil {
			t.Fatal(err)
		}
		serial = certificate.Serial
		signer, issuing = s.TempFile("signer.pem", certificate.Certificate), s.TempFile("issuing.pem", certificate.Chain)
	})

	t.Step("a dry run lists what was signed since, and for whom", func() {
		var found api.CompromiseImpact
		if err := json.Unmarshal([]byte(revoke(afterGood, "--dry-run", "--json")), &found); err != nil {
			t.Fatal(err)
		}
		if len(found.Certificates) != 1 || found.Signed == nil || found.Signed.Total != 1 {
			t.Fatalf("the preview = %+v, want one certificate and one signature", found)
		}

		one := found.Signed.Newest[0]
		expect.Equal(t, "the requester", one.Requester, "api:admin-token")
		expect.Equal(t, "the digest", one.SHA256, fmt.Sprintf("%x", sha256.Sum256([]byte("stolen.txt"))))

		text := revoke(afterGood, "--dry-run")
		t.Log(text)
		expect.Contains(t, "the listing", text, "for admin token")
		expect.Equal(t, "the thief's file is valid after a dry run", validAtServer(bad), true)
	})

	t.Step("without a date, nothing of the key is valid, and it signs no more", func() {
		s.Command(0, "cert", "revoke", signer, "--cause", "keyCompromise")
		s.AwaitRevoked(serial)
		expect.Contains(t, "verify", s.Command(7, "verify", good), "it is not known since when")
		expect.Equal(t, "the good file is valid at the server", validAtServer(good), false)

		out, code := s.Try("sign", s.TempFile("more.txt", "more"), "--key", "release")
		if code == 0 || !strings.Contains(out, "blocked") {
			t.Errorf("sign with the compromised key: exit code %d: %s", code, out)
		}
	})

	t.Step("a date makes the earlier signatures valid again", func() {
		expect.Contains(t, "cert revoke", revoke(tooLate), "1 certificate revoked")
		awaitDate(tooLate)
		s.Command(0, "verify", good, bad)
	})

	t.Step("an earlier date recalls the thief's file", func() {
		expect.Contains(t, "cert revoke", revoke(afterGood), "1 certificate revoked")
		expect.Contains(t, "cert revoke with the later date", revoke(tooLate), "0 certificates revoked; 1 already")
		expect.Contains(t, "cert show", s.Command(0, "cert", "show", "0x"+serial), afterGood.Format(time.RFC3339)+"\nsubject")
		awaitDate(afterGood)

		out := s.Command(7, "verify", dir)
		t.Log(out)
		expect.Contains(t, "verify", out, "OK: "+good)
		expect.Contains(t, "verify", out, "FAILED: "+bad)
		if !validAtServer(good) || validAtServer(bad) {
			t.Error("the server must accept the good file, and refuse the thief's")
		}
	})

	t.Step("OpenSSL reads the date in the CRL and in OCSP", func() {
		date := afterGood.Format(opensslTime)
		text := program.Must(t, nil, "openssl", "crl", "-inform", "DER", "-noout", "-text", "-in",
			s.TempFile("issuing.crl", string(s.CRL("issuing").Raw)))
		text = strings.Join(strings.Fields(text), " ")
		for _, label := range []string{"Revocation Date: ", "Invalidity Date: "} {
			expect.Contains(t, "openssl crl", text, label+strings.Join(strings.Fields(date), " "))
		}

		answer := program.Must(t, nil, "openssl", "ocsp", "-CAfile", filepath.Join(s.Dir, "root.pem"), "-issuer", issuing,
			"-verify_other", issuing, "-cert", signer, "-resp_text", "-url", "http://"+s.HTTP+"/ocsp")
		for _, want := range []string{"verify OK", "Reason: keyCompromise", "Revocation Time: " + date, "Invalidity Date:"} {
			expect.Contains(t, "openssl ocsp", answer, want)
		}
	})

	t.Step("both verifiers accept the ledger, and the export has the date", func() {
		s.AuditVerify()

		out := filepath.Join(whole.TempDir(), "all")
		s.Command(0, "export", "--all", "--config", s.OverlayFile, "--out", out)
		indexes, _ := filepath.Glob(filepath.Join(out, "*", "issuing", "index.txt"))
		if len(indexes) != 1 {
			t.Fatalf("the export has the indexes %q, want one of issuing", indexes)
		}
		expect.Contains(t, "index.txt", s.ReadFile(indexes[0]), ",keyTime,"+afterGood.Format("20060102150405Z"))
	})
}

// The key is rotated before its signatures are recalled, so the thief's file is by a version that is no longer the current one.
func TestCompromiseAfterRotation(t *testing.T) {
	tier.Real(t)
	t.Parallel()

	s := site.New(t)
	s.OwnGenesis = true // verify fetches the CRL that the issuer's certificate names
	s.Start()
	s.Decided("key", "create", "rec", "--purpose", "code", "--algorithm", "P-256")

	sign := func(name string) (path, printed string) {
		path = s.TempFile(name, name)
		return path, s.Command(0, "sign", path, "--key", "rec", "--timestamp")
	}
	rotate := func() { s.Decided("key", "rotate", "rec", "--now") }
	revoke := func(code int, more ...string) string {
		return s.Command(code, append([]string{"cert", "revoke", "--cause", "keyCompromise"}, more...)...)
	}
	awaitVerdict := func(path string, want int) {
		await.Until(t, fmt.Sprintf("verify of %s exits with %d", path, want), func() bool {
			_, code := s.Try("verify", path)
			return code == want
		})
	}

	// Version 1 signs before the date, version 2 on both sides of it, and version 3 nothing.
	old, _ := sign("old.txt")
	rotate()
	good, _ := sign("good.txt")
	date := time.Now().UTC().Truncate(time.Second).Add(time.Second)
	await.Until(t, "the next second", func() bool { return time.Now().After(date) })
	since := date.Format(time.RFC3339)
	bad, receipt := sign("stolen.txt")
	rotate()

	var found api.CompromiseImpact
	if err := json.Unmarshal([]byte(revoke(0, "--key-name", "rec", "--since", since, "--dry-run", "--json")), &found); err != nil {
		t.Fatal(err)
	}
	if len(found.Versions) != 3 || found.Signed.Total != 1 {
		t.Fatalf("the preview = %+v, want three versions and one signature", found)
	}
	for i, version := range found.Versions {
		expect.Equal(t, "whether the recall covers "+version.Name, version.Covered, i == 1)
	}
	expect.Contains(t, "what sign printed", receipt, fmt.Sprintf("audit log entry %d,", found.Signed.Newest[0].Entry))
	t.Log(revoke(0, "--key-name", "rec", "--since", since, "--dry-run"))

	expect.Contains(t, "the preview of another version", revoke(0, "0x"+found.Versions[0].Serials[0], "--since", since, "--dry-run"),
		"other versions of key rec have signed: rec.v2 (signatures: 1); --key-name rec")

	for reason, args := range map[string][]string{
		"there is no key":         {"--key-name", "issuing"},
		"is a version of key rec": {"--key-name", "rec.v2"},
		"is not a version":        {"--key-name", "rec", "--except", "rec.v9"},
		"no version has":          {"--key-name", "rec", "--since", since, "--except", "rec.v2"},
	} {
		out, code := s.Try(append([]string{"cert", "revoke", "--cause", "keyCompromise"}, args...)...)
		if code == 0 || !strings.Contains(out, reason) {
			t.Errorf("cert revoke %q: exit code %d: %s; want a failure with %q", args, code, out, reason)
		}
	}

	// Without a date, all that the key has signed is refused, and the fresh version goes on.
	expect.Contains(t, "cert revoke without a date", revoke(0, "--key-name", "rec"), "2 certificates revoked")
	awaitVerdict(old, 7)
	awaitVerdict(good, 7)
	fresh, _ := sign("fresh.txt")

	// The date of a later incident must not make valid what the first thief has signed.
	later := time.Now().UTC().Truncate(time.Second).Add(time.Second)
	await.Until(t, "the next second", func() bool { return time.Now().After(later) })
	out, _ := s.Try("cert", "revoke", "--cause", "keyCompromise", "--key-name", "rec", "--since", later.Format(time.RFC3339))
	expect.Contains(t, "cert revoke with a later date", out, "no version has")

	// The date also reaches version 1, which has signed nothing since.
	expect.Contains(t, "cert revoke with the date", revoke(0, "--key-name", "rec", "--since", since, "--except", "rec.v3"),
		"2 certificates revoked")
	awaitVerdict(old, 0)
	awaitVerdict(good, 0)
	s.Command(0, "verify", fresh)
	expect.Contains(t, "verify", s.Command(7, "verify", bad), "is not before that")
}

// compromisedSince returns the invalidity date of a serial on the CRL of the issuing CA, or the zero time.
func compromisedSince(s *site.Site, serial string) time.Time {
	for _, e := range s.CRL("issuing").RevokedCertificateEntries {
		if fmt.Sprintf("%x", e.SerialNumber.Bytes()) == serial {
			return crlentry.InvalidityDate(e.Extensions)
		}
	}
	return time.Time{}
}

// The database has the compromise without its date, and the lost time has dated it twice.
func TestRecoveryKeepsTheDateOfACompromise(t *testing.T) {
	tier.Real(t)
	t.Parallel()

	p := newPast(t, "", 1)
	issue := func(name string) string {
		c, err := p.Issue(p.Client(), p.Token(), name)
		p.Check(err)
		return c.Serial
	}

	kept := issue("kept.example.org")
	p.Command(0, "cert", "revoke", "0x"+kept, "--cause", "keyCompromise")

	var lost string
	p.withinLostTime(func() {
		lost = issue("lost.example.org")
		for _, date := range []string{"2026-03-01", "2026-02-01"} {
			p.Command(0, "cert", "revoke", "0x"+kept, "0x"+lost, "--cause", "keyCompromise", "--since", date)
		}
	})
	p.recover()

	since := time.Date(2026, 2, 1, 0, 0, 0, 0, time.UTC)
	await.Until(t, "the CRL has both dates", func() bool {
		return compromisedSince(p.Site, kept).Equal(since) && compromisedSince(p.Site, lost).Equal(since)
	})
	p.AuditVerify()
}
