package interop

import (
	"crypto/x509"
	"fmt"
	"strings"
	"testing"
	"time"

	"chancery/internal/certfile"
	"chancery/sshca/sshapi"
	"chancery/test/fake/device"
	"chancery/test/kit/expect"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

func (k keyed) serial() string {
	return fmt.Sprintf("%x", must1(x509.ParseCertificate(k.Certificate)).SerialNumber)
}

func (c clients) fileOf(k keyed) string {
	return c.TempFile(k.serial()+".pem", string(certfile.PEM(k.Certificate)))
}

// status returns the report of chancery status, whatever its verdict is.
func (c clients) status() string {
	out, _ := program.Run(c.T, nil, program.Chancery, "status", "--dir", c.Dir)
	return out
}

// chain returns a certificate and its two renewals, each with a key of its own.
func (c clients) chain(name string) []keyed {
	all := []keyed{must1(c.certify(newKeyed(), name))}
	for range 2 {
		all = append(all, must1(c.renew(all[len(all)-1], name)))
	}
	return all
}

func (c clients) awaitRevoked(all ...keyed) {
	c.T.Helper()
	for _, one := range all {
		c.AwaitRevoked(one.serial())
	}
}

func TestRevocationLocksTheHolderOut(t *testing.T) {
	t.Parallel()
	t.Run("sqlite", func(t *testing.T) { locksTheHolderOut(t, site.New(t)) })
	t.Run("postgres", func(t *testing.T) { locksTheHolderOut(t, site.NewOn(t, pgcluster.New(t).Database())) })
}

func locksTheHolderOut(whole *testing.T, s *site.Site) {
	t := story.Of(whole)
	s.T = t
	c := newClients(s)
	s.UseMovableClock()
	s.Start()

	t.Step("the first certificate stands for its renewals", func() {
		chain := c.chain("partner.example")
		preview := c.Command(0, "cert", "revoke", c.fileOf(chain[0]), "--dry-run")
		expect.Contains(t, "the dry run", preview, chain[2].serial())

		out := c.Command(0, "cert", "revoke", c.fileOf(chain[0]), "--cause", "cessationOfOperation")
		for _, want := range []string{"3 certificates revoked", chain[1].serial(), chain[2].serial()} {
			expect.Contains(t, "cert revoke", out, want)
		}
		c.awaitRevoked(chain...)
	})

	t.Step("a hold and its release cover the chain", func() {
		chain := c.chain("visitor.example")
		c.Command(0, "cert", "hold", chain[2].serial())
		_, err := c.renew(chain[0], "visitor.example")
		c.isRefused("a renewal during the hold", err, "revoked")

		c.Command(0, "cert", "release", chain[2].serial(), chain[1].serial())
		_, err = c.renew(chain[0], "visitor.example")
		c.works("a renewal after the release", err)
	})

	t.Step("a superseded certificate stands for its chain in a hold and a release", func() {
		chain := c.chain("guest.example")
		c.Command(0, "cert", "revoke", chain[0].serial(), "--cause", "superseded")
		c.Command(0, "cert", "hold", chain[0].serial())
		expect.Lacks(t, "cert release", c.Command(0, "cert", "release", chain[0].serial()), chain[0].serial())
		_, err := c.renew(chain[2], "guest.example")
		c.works("a renewal after the release", err)
	})

	t.Step("what was issued separately for the same names is listed", func() {
		first := must1(c.certify(newKeyed(), "twice.example"))
		second := must1(c.certify(newKeyed(), "twice.example"))
		expect.Contains(t, "the dry run", c.Command(0, "cert", "revoke", "--search", "twice", "--dry-run"), second.serial())
		expect.Contains(t, "cert revoke", c.Command(0, "cert", "revoke", c.fileOf(first)), second.serial())
	})

	t.Step("what is spared goes on renewing, and is no finding", func() {
		chain := c.chain("moved.example")
		c.Command(0, "cert", "revoke", chain[0].serial(), "--cause", "keyCompromise", "--only")
		_, err := c.renew(chain[2], "moved.example")
		c.works("the renewal", err)
		expect.Equal(t, "whether status names it", strings.Contains(c.status(), "moved.example"), false)
	})

	t.Step("a device that has renewed is locked out", func() {
		c.Decided("connect", "network", "--for", "devices", "--domains", "net.example")
		const name = "sw1.net.example"
		first, second := newKeyed(), newKeyed()
		first.Certificate = must1(device.EST(c.Client(), c.estURL("simpleenroll"), c.inviteDevice(c.Token(), name), first.csr(name))).Raw
		second.Certificate = must1(device.EST(c.presenting(first), c.estURL("simplereenroll"), "", second.csr(name))).Raw

		c.Command(0, "cert", "revoke", "--search", "serial:0x"+second.serial())
		c.awaitRevoked(first, second)
	})

	t.Step("a key that is stolen for SSH loses its X.509 certificates", func() {
		c.Decided("connect", "default", "--for", "ssh",
			"--file", c.TempFile("ssh.json", `{"users": {"roles": {"default": {"requesters": ["*"],
			"principals": ["jane"]}}}}`))
		k := must1(c.certify(newKeyed(), "laptop.example"))
		c.Command(0, "ssh", "revoke", "--key", c.TempFile("laptop.pub", sshapi.Line(k.sshSigner().PublicKey())))
		c.awaitRevoked(k)
	})

	t.Step("a chain ends on its chosen date, unless it is renewable", func() {
		for renewable, refusal := range map[bool]string{false: "not as renewable", true: ""} {
			k := newKeyed()
			request := members{"csr": k.csrPEM("contractor.example"), "profile": "tls-client", "lifetime": "7d", "renewable": renewable}
			_, err := c.renew(must1(c.certifyWith(c.Token(), k, request)), "contractor.example")
			expect.Outcome(t, fmt.Sprintf("the renewal with renewable=%t", renewable), err, refusal)
		}
	})

	t.Step("a chain ends with the access of its requester", func() {
		k := newKeyed()
		request := members{"csr": k.csrPEM("build.example"), "profile": "tls-client"}
		first := must1(c.certifyWith(c.Machine("desk", "registration-officer").Token, k, request))
		renewal := must1(c.renew(first, "build.example"))

		c.Command(0, "service-account", "revoke", "desk", "--reason", "its token has leaked")
		c.Machine("desk", "registration-officer")
		_, err := c.renew(renewal, "build.example")
		c.isRefused("the renewal", err, "no longer has access")
		expect.Contains(t, "status", c.status(), renewal.serial())
	})

	t.Step("an expired certificate stands for its renewals", func() {
		k := newKeyed()
		request := members{"csr": k.csrPEM("old.example"), "profile": "tls-client", "lifetime": "1h", "renewable": true}
		chain := []keyed{must1(c.certifyWith(c.Token(), k, request))}
		for range 2 {
			s.SetClock(s.Now().Add(40 * time.Minute))
			chain = append(chain, must1(c.renew(chain[len(chain)-1], "old.example")))
		}

		expect.Contains(t, "cert revoke", c.Command(0, "cert", "revoke", c.fileOf(chain[0])), chain[2].serial())
	})

	t.Step("the audit log verifies", func() {
		s.Stop()
		c.Command(0, "audit", "verify", "--config", s.OverlayFile)
	})
}

// findsEscaped checks what becomes of the certificates that release 0.5.0 has left valid.
func (c clients) findsEscaped(e *escaped) {
	c.T.Helper()

	report := c.status()
	for _, one := range []keyed{e.RenewalOfRevoked, e.PredecessorOfRevoked, e.OfCompromisedKey, e.PastChosenEnd, e.OfRevokedAccount} {
		expect.Contains(c.T, "status", report, one.serial())
	}

	_, err := c.renew(e.RenewalOfRevoked, "partner.example")
	c.isRefused("the renewal of an escaped certificate", err, "renewal chain is revoked")
	_, err = c.renew(e.OfRevokedAccount, "thief.example")
	c.isRefused("the renewal for a revoked service account", err, "no longer has access")

	expect.Contains(c.T, "cert revoke --escaped", c.Command(0, "cert", "revoke", "--escaped"), "3 certificates revoked")
	c.awaitRevoked(e.RenewalOfRevoked, e.PredecessorOfRevoked, e.OfCompromisedKey)
	expect.Equal(c.T, "whether status still reports them", strings.Contains(c.status(), "--escaped"), false)
}
