package keyuse

import (
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"testing"

	"golang.org/x/crypto/ssh"

	"chancery/audit"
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

func TestSSHKeysSignCertificatesOfTheirType(t *testing.T) {
	user := sshMessage(func(*ssh.Certificate) {})
	host := sshMessage(func(c *ssh.Certificate) { c.CertType = ssh.HostCert })
	for purpose := range audit.Purpose(16) {
		b := &Binding{Purpose: purpose, SPKIHash: sshCAHash}
		for want, message := range map[audit.Purpose][]byte{audit.PurposeSSHUser: user, audit.PurposeSSHHost: host} {
			if p, err := b.Parse(message); (err == nil) != (purpose == want) || err == nil && p.SSHSerial != 7 {
				t.Errorf("a key for %s, a certificate for %s: %+v, %v", purpose, want, p, err)
			}
		}
	}

	principals := func(names ...string) []byte {
		return sshMessage(func(c *ssh.Certificate) { c.ValidPrincipals = names })
	}
	for name, message := range map[string][]byte{
		"no principal": principals(), "an empty one": principals("jane", ""), "a comma": principals("jane,root"),
		"a wildcard": principals("*"), "a NUL": principals("root\x00x"),
		"no serial":           sshMessage(func(c *ssh.Certificate) { c.Serial = 0 }),
		"forever":             sshMessage(func(c *ssh.Certificate) { c.ValidBefore = ssh.CertTimeInfinity }),
		"a short nonce":       sshMessage(func(c *ssh.Certificate) { c.Nonce = nil }),
		"reserved bytes":      sshMessage(func(c *ssh.Certificate) { c.Reserved = []byte{1} }),
		"another CA":          sshMessage(func(c *ssh.Certificate) { c.SignatureKey = c.Key }),
		"bytes after it":      append(user[:len(user):len(user)], 0),
		"a file's signature":  []byte("SSHSIG\x00\x00\x00\x04file"),
		"a key exchange hash": make([]byte, 32),
	} {
		if _, err := (&Binding{Purpose: audit.PurposeSSHUser, SPKIHash: sshCAHash}).Parse(message); err == nil {
			t.Errorf("%s is signed", name)
		}
	}
}

func FuzzSSH(f *testing.F) {
	f.Add(sshMessage(func(*ssh.Certificate) {}))
	f.Fuzz(func(t *testing.T, message []byte) {
		asUser, _ := (&Binding{Purpose: audit.PurposeSSHUser, SPKIHash: sshCAHash}).Parse(message)
		asHost, _ := (&Binding{Purpose: audit.PurposeSSHHost, SPKIHash: sshCAHash}).Parse(message)
		if asUser.Kind == KindSSH && (asHost.Kind == KindSSH || asUser.SSHSerial == 0) {
			t.Errorf("%+v, %+v", asUser, asHost)
		}
	})
}
