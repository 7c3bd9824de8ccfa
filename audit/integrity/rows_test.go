package integrity

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"math/big"
	"testing"
	"time"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/test/kit/expect"
)

var testIssuer = sha256.Sum256(testSPKI)

// issue writes the entries and rows of a self-signed certificate.
func (l *testLog) issue(name string, serial byte, isCA bool, more tags) archive.Certificate {
	template := &x509.Certificate{SerialNumber: big.NewInt(int64(serial)), NotAfter: nextYear, IsCA: isCA, BasicConstraintsValid: true}
	der := must(x509.CreateCertificate(rand.Reader, template, template, testKey.Public(), testKey))
	tbs := must(x509.ParseCertificate(der)).RawTBSCertificate

	c := archive.Certificate{Issuer: testIssuer, Serial: fmt.Sprintf("%02x", serial), DER: der}
	c.Intent = l.intent(name, audit.OpCertificate, more.with(tags{
		audit.TagIssuer: testIssuer, audit.TagSerial: []byte{serial}, audit.TagTBSHash: sha256.Sum256(tbs),
	}))
	c.Done = l.done(name+" done", audit.OpCertificate, c.Intent, tags{audit.TagArtefact: sha256.Sum256(der)})

	l.certificates = append(l.certificates, archivedArtefact(c))
	l.serials = append(l.serials, SerialRow{Issuer: testIssuer, Serial: []byte{serial}, Intent: c.Intent})
	return c
}

func issuedCertificate(l *testLog) {
	l.begin("sign-root root", fmt.Sprintf("renew-issuer root %x %x", testIssuer, otherHash))
	root := l.issue("root", 1, true, tags{audit.TagGrant: l.genesisGrant})
	l.issuers = []IssuerRow{{Name: "root", SPKI: testIssuer, DER: root.DER}}

	evidence := []byte("evidence")
	l.issue("leaf", 2, false, tags{audit.TagEvidence: audit.EvidenceDigest(evidence), audit.TagAsked: l.commit(audit.TagAsked, "names")})
	l.serials[1].Evidence = evidence
}

func TestUnrecordedCertificatesAreReported(t *testing.T) {
	const other = "the stored certificate 02 is not the one that was recorded"
	checkTampering(t, byBoth, issuedCertificate, map[string]tampering{
		"CA without a grant": field("root", audit.TagGrant, nil, "certificate of a CA without a grant"),
		"other content":      field("leaf", audit.TagTBSHash, otherHash, other),
		"other issuer":       field("leaf", audit.TagIssuer, otherHash, other),
		"other serial":       field("leaf", audit.TagSerial, []byte{3}, other),
		"other hash":         field("leaf done", audit.TagArtefact, otherHash, other),
		"other intent":       then(other, func(l *testLog) { l.certificates[1].Intent-- }),
		"other requester":    field("leaf", audit.TagRequester, "other", "column requester"),
		"other shard":        field("leaf", audit.TagShard, 1, "column shard"),
		"deleted":            then("certificate that is not stored", func(l *testLog) { l.certificates = nil }),
		"serial deleted":     then("it could be reused", func(l *testLog) { l.serials = nil }),
		"duplicate":          then("two certificates claim it", func(l *testLog) { l.certificates[0] = l.certificates[1] }),
		"added": then("names it as its done leaf", func(l *testLog) {
			l.certificates = append(l.certificates, Artefact{Done: 1, Serial: []byte{1}})
		}),
		"CA with a grant for something else": then("certificate of a CA without a grant", func(l *testLog) {
			l.request("renew-machine", nil)
			l.issue("", 3, true, tags{audit.TagGrant: l.grant(l.approve("bob"), l.approve("carol"))})
		}),
	})
}

func TestChangedSerialAndIssuerRowsAreReported(t *testing.T) {
	checkTampering(t, byCommand, issuedCertificate, map[string]tampering{
		"serial":       then("it could be reused", func(l *testLog) { l.serials[1].Serial = []byte{3} }),
		"shard":        then("has its serial in shard 1", func(l *testLog) { l.serials[1].Shard = 1 }),
		"no evidence":  then("relies on is missing", func(l *testLog) { l.serials[1].Evidence = nil }),
		"evidence":     then("is not what it relies on", func(l *testLog) { l.serials[1].Evidence = []byte("other") }),
		"issuer's key": then("no entry records the certificate", func(l *testLog) { l.issuers[0].SPKI = otherHash }),
		"CRL number":   then("is at CRL 1", func(l *testLog) { l.issuers[0].CRLNumber = 1 }),
		"chain":        then("the certificates above issuer", func(l *testLog) { l.issuers[0].Above = []byte("other") }),
		"issuer's certificate": then("no entry records the certificate", func(l *testLog) {
			l.issuers[0].DER = newLog(l.t).issue("", 3, true, nil).DER
		}),
		"renewal rolled back": then("a certificate that was replaced", func(l *testLog) {
			l.granted("", audit.OpIssuerRenew, tags{audit.TagIssuerName: "root", audit.TagIssuer: testIssuer, audit.TagArtefact: otherHash})
		}),
	})
}

func TestBriefCAIsConstrainedAndShortLived(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*x509.Certificate)
		want   bool
	}{
		"unchanged":     {func(*x509.Certificate) {}, true},
		"may sign CAs":  {func(c *x509.Certificate) { c.MaxPathLenZero = false }, false},
		"unconstrained": {func(c *x509.Certificate) { c.Extensions = nil }, false},
		"over 31 days":  {func(c *x509.Certificate) { c.NotAfter = c.NotAfter.Add(time.Second) }, false},
	} {
		cert := &x509.Certificate{IsCA: true, MaxPathLenZero: true, NotBefore: today, NotAfter: today.AddDate(0, 0, 31)}
		cert.Extensions = []pkix.Extension{{Id: asn1.ObjectIdentifier{2, 5, 29, 30}}}
		c.change(cert)
		expect.Equal(t, "IsBriefCA, "+name, IsBriefCA(cert), c.want)
	}
}

func TestAdoptedAndRenewedIssuersAreRecorded(t *testing.T) {
	adopted := newLog(t).issue("", 1, true, nil).DER
	renewed := newLog(t).issue("", 2, true, nil).DER
	above := []byte("chain")
	entry := func(der []byte) tags {
		return tags{audit.TagIssuerName: "root", audit.TagIssuer: testIssuer, audit.TagArtefact: sha256.Sum256(der)}
	}

	scenario := func(l *testLog) {
		l.begin(fmt.Sprintf("adopt-issuer root %x %x 7", testIssuer, sha256.Sum256(adopted)),
			fmt.Sprintf("renew-issuer root %x %x", testIssuer, sha256.Sum256(renewed)))
		l.granted("", audit.OpIssuerAdopt, entry(adopted).with(tags{audit.TagCRLNumber: 7, audit.TagChain: sha256.Sum256(above)}))
		l.issuers = []IssuerRow{{Name: "root", SPKI: testIssuer, DER: adopted, CRLNumber: 7, Above: above}}
	}
	renew := func(l *testLog) {
		l.granted("", audit.OpIssuerRenew, entry(renewed))
		l.issuers[0].DER = renewed
	}

	checkTampering(t, byBoth, scenario, map[string]tampering{
		"earlier CRL number":      then("the entries are at 7", func(l *testLog) { l.issuers[0].CRLNumber = 0 }),
		"renewal keeps the chain": then("the certificates above issuer", renew),
		"renewal": then("", func(l *testLog) {
			renew(l)
			l.issuers[0].Above = nil
		}),
	})
}
