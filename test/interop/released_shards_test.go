package interop

import (
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"chancery/internal/certfile"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// shardFacts is the file shards.json in [oldShards].
type shardFacts struct {
	Recorded      time.Time
	First, Second shardCertificates
}

// shardCertificates are two certificates that name the same CRL.
type shardCertificates struct{ Valid, Revoked site.Issued }

// crlOf returns the CRL that a certificate names, in the form that [site.Site.CRL] takes.
func crlOf(issued site.Issued) string {
	cert := must1(x509.ParseCertificate(must1(certfile.Certificates([]byte(issued.Certificate)))[0]))
	point := must1(url.Parse(cert.CRLDistributionPoints[0]))
	return strings.TrimSuffix(strings.TrimPrefix(point.Path, "/crl/"), ".crl")
}

// recordShards leaves a CA with default settings that has opened a second shard, as 0.5.0 did after 10,000 certificates.
func recordShards(s *site.Site) {
	s.Start()
	issue := func(name string) site.Issued { return must1(s.Issue(s.Client(), s.Token(), name)) }

	var facts shardFacts
	facts.First = shardCertificates{Valid: issue("valid0.example"), Revoked: issue("revoked0.example")}

	const size = 20
	s.PutInForce(map[string]string{"issuers/issuing": fmt.Sprintf(`{"crl": {"shard_size": %d}}`, size)})
	await.Until(s.T, "certificates name the second shard", func() bool { return crlOf(issue("filler.example")) == "issuing/1" })
	s.PutInForce(map[string]string{"issuers/issuing": `{}`})
	facts.Second = shardCertificates{Valid: issue("valid1.example"), Revoked: issue("revoked1.example")}

	for _, revoked := range []site.Issued{facts.First.Revoked, facts.Second.Revoked} {
		s.Command(0, "cert", "revoke", revoked.Serial, "--cause", "cessationOfOperation")
		await.Until(s.T, "the CRL has the revocation", func() bool { return s.OnCRL(crlOf(revoked), revoked.Serial) })
	}

	facts.Recorded = s.Now()
	s.Stop()
	write(s.T, s.Dir, "shards.json", must1(json.Marshal(facts)))
}

// The CRL addresses in the certificates of a release keep working, and those that servers were given cover the whole CA.
func TestReleasedShards(t *testing.T) {
	t.Parallel()
	forEachArchive(t, oldShards, func(t *testing.T, release string) {
		s := site.New(t)
		unpackOld(t, release, oldShards, s.Dir)
		var facts shardFacts
		expect.ErrorIs(t, "reading shards.json", json.Unmarshal([]byte(s.Read("shards.json")), &facts), nil)

		s.UseMovableClock()
		s.SetClock(facts.Recorded.Add(time.Hour))
		s.Start()

		expect.Equal(t, "the CRL of the newer certificates", crlOf(facts.Second.Valid), "issuing/1")
		await.Until(t, "the CRL of the CA has the other shard's revocation", func() bool {
			return s.OnCRL("issuing", facts.Second.Revoked.Serial)
		})
		for _, crls := range []string{"/crl/issuing.crl", "/crl/issuing/all.pem"} {
			for _, shard := range []shardCertificates{facts.First, facts.Second} {
				expect.Contains(t, "openssl on a valid certificate, with "+crls, verdictOfOpenSSL(s, shard.Valid, crls), ": OK")
				expect.Contains(t, "openssl on a revoked one, with "+crls, verdictOfOpenSSL(s, shard.Revoked, crls), "certificate revoked")
			}
		}
		expect.Equal(t, "the CRL of a new certificate", crlOf(must1(s.Issue(s.Client(), s.Token(), "new.example"))), "issuing")

		for _, shard := range []shardCertificates{facts.First, facts.Second} {
			crl := crlOf(shard.Valid)
			expect.Equal(t, "whether "+crl+" has the revoked certificate", s.OnCRL(crl, shard.Revoked.Serial), true)
			expect.Equal(t, "whether "+crl+" has the valid certificate", s.OnCRL(crl, shard.Valid.Serial), false)

			s.Command(0, "cert", "revoke", shard.Valid.Serial, "--cause", "superseded")
			await.Until(t, crl+" has a new revocation", func() bool { return s.OnCRL(crl, shard.Valid.Serial) })
			await.Until(t, "the CRL of the CA has it too", func() bool { return s.OnCRL("issuing", shard.Valid.Serial) })
		}

		s.AuditVerify()
		s.ExportVerify()
	})
}

// verdictOfOpenSSL returns what openssl verify says of a certificate, with the CRLs that the site serves at a path.
func verdictOfOpenSSL(s *site.Site, issued site.Issued, crls string) string {
	issuer := certfile.PEM(s.Published("/ca/issuing.cer"))
	out, _ := program.Run(s.T, nil, "openssl", "verify", "-crl_check", "-attime", fmt.Sprint(s.Now().Unix()),
		"-CAfile", s.TempFile("trusted.pem", string(s.Published("/roots.pem"))+string(issuer)),
		"-CRLfile", s.TempFile("crls", string(s.Published(crls))), s.TempFile("leaf.pem", issued.Certificate))
	return out
}
