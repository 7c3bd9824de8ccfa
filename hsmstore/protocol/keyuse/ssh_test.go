package keyuse

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"testing"

	"golang.org/x/crypto/ssh"

	"chancery/audit"
	"chancery/test/kit/expect"
)

func sshKey(seed byte) (ssh.PublicKey, [32]byte) {
	public := ed25519.NewKeyFromSeed(append(make([]byte, 31), seed)).Public()
	key, _ := ssh.NewPublicKey(public)
	spki, _ := x509.MarshalPKIXPublicKey(public)
	return key, sha256.Sum256(spki)
}

var sshCA, sshCAHash = sshKey(1)

func sshMessage(change func(*ssh.Certificate)) []byte {
	subject, _ := sshKey(2)
	c := &ssh.Certificate{
		Nonce: make([]byte, 32), Key: subject, Serial: 7, CertType: ssh.UserCert, ValidPrincipals: []string{"jane"},
		ValidAfter: 1, ValidBefore: 2, SignatureKey: sshCA,
	}
	c.CriticalOptions = map[string]string{"force-command": "true"}
	change(c)
	whole := c.Marshal()
	return whole[:len(whole)-4]
}

// Threat (SSH): A compromised server has a key sign the other type, or something else. Defence: each key has one purpose, and the
// worker parses the certificate.
//
// Threat (SSH): No principal, which meant everyone; a comma or wildcard in one. Defence: refused by the role, and again by the worker.
// See also TestSSH_NobodyGetsAnothersName.
func TestSSHKeysSignCertificatesOfTheirType(t *testing.T) {
	user := sshMessage(func(*ssh.Certificate) {})
	host := sshMessage(func(c *ssh.Certificate) { c.CertType = ssh.HostCert })
	for purpose := range audit.Purpose(16) {
		b := &Binding{Purpose: purpose, SPKIHash: sshCAHash}
		for want, message := range map[audit.Purpose][]byte{audit.PurposeSSHUser: user, audit.PurposeSSHHost: host} {
			what := fmt.Sprintf("a key for %s and a certificate for %s", purpose, want)
			p, err := b.Parse(message)
			expect.ErrorIs(t, what, err, refusalUnless(purpose == want))
			if err == nil {
				expect.Equal(t, what+": the serial", p.SSHSerial, 7)
			}
		}
	}

	principals := func(names ...string) []byte {
		return sshMessage(func(c *ssh.Certificate) { c.ValidPrincipals = names })
	}

	// An option without a value has no data. The library also accepts data that holds an empty string.
	withValue := sshMessage(func(c *ssh.Certificate) { c.CriticalOptions = map[string]string{"a": "b"} })
	emptyValue := bytes.Replace(withValue,
		[]byte("\x01a\x00\x00\x00\x05\x00\x00\x00\x01b"), []byte("\x02ab\x00\x00\x00\x04\x00\x00\x00\x00"), 1)

	const oneName, noCertificate = "a principal must be one name", "an SSH certificate without its signature is expected"
	for name, tc := range map[string]struct {
		message []byte
		reason  string
	}{
		"no principal":        {principals(), "has no principal"},
		"an empty one":        {principals("jane", ""), oneName},
		"a comma":             {principals("jane,root"), oneName},
		"a wildcard":          {principals("*"), oneName},
		"a NUL":               {principals("root\x00x"), oneName},
		"a question mark":     {principals("jane", "roo?"), oneName},
		"a negation":          {principals("!jane"), oneName},
		"an empty period":     {sshMessage(func(c *ssh.Certificate) { c.ValidBefore = c.ValidAfter }), "must begin and end"},
		"a second encoding":   {emptyValue, noCertificate},
		"no serial":           {sshMessage(func(c *ssh.Certificate) { c.Serial = 0 }), "has no serial"},
		"forever":             {sshMessage(func(c *ssh.Certificate) { c.ValidBefore = ssh.CertTimeInfinity }), "must begin and end"},
		"a short nonce":       {sshMessage(func(c *ssh.Certificate) { c.Nonce = nil }), "the nonce must have 32 bytes"},
		"reserved bytes":      {sshMessage(func(c *ssh.Certificate) { c.Reserved = []byte{1} }), "the reserved field none"},
		"another CA":          {sshMessage(func(c *ssh.Certificate) { c.SignatureKey = c.Key }), "names another key as its CA"},
		"bytes after it":      {append(user[:len(user):len(user)], 0), noCertificate},
		"a file's signature":  {[]byte("SSHSIG\x00\x00\x00\x04file"), noCertificate},
		"a key exchange hash": {make([]byte, 32), noCertificate},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := (&Binding{Purpose: audit.PurposeSSHUser, SPKIHash: sshCAHash}).Parse(tc.message)
			expect.Error(t, "Parse", err, tc.reason)
		})
	}
}

func TestSSHKeysSignForAccountsOfDomains(t *testing.T) {
	message := func(certType uint32, principal string) []byte {
		return sshMessage(func(c *ssh.Certificate) {
			c.CertType = certType
			c.ValidPrincipals = []string{principal}
			c.Extensions = map[string]string{"login@github.com": "jane", "permit-pty": ""}
		})
	}

	for principal, refusal := range map[string]string{`corp\jörg doe`: "", "root ": "must be one name", "a\nroot": "must be one name"} {
		_, err := (&Binding{Purpose: audit.PurposeSSHUser, SPKIHash: sshCAHash}).Parse(message(ssh.UserCert, principal))
		expect.Outcome(t, fmt.Sprintf("the user %q", principal), err, refusal)
	}

	_, err := (&Binding{Purpose: audit.PurposeSSHHost, SPKIHash: sshCAHash}).Parse(message(ssh.HostCert, "a b"))
	expect.Error(t, "a host with a space", err, "has no spaces")
}

func FuzzSSH(f *testing.F) {
	f.Add(sshMessage(func(*ssh.Certificate) {}))
	f.Fuzz(func(t *testing.T, message []byte) {
		asUser, _ := (&Binding{Purpose: audit.PurposeSSHUser, SPKIHash: sshCAHash}).Parse(message)
		asHost, _ := (&Binding{Purpose: audit.PurposeSSHHost, SPKIHash: sshCAHash}).Parse(message)
		if asUser.Kind == KindSSH && (asHost.Kind == KindSSH || asUser.SSHSerial == 0) {
			t.Errorf("parsed as %+v for users and as %+v for hosts, want one type only, and a serial", asUser, asHost)
		}
	})
}
