package test

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"chancery/test/kit/loopback"
)

// TestEncryptionPrograms runs the scripts of testdata/encryption: real programs, unchanged, set up as the manual says.
func TestEncryptionPrograms(t *testing.T) {
	t.Parallel()
	door := freeAddr(t)
	s := newKMS(t, "", "listen:\n  admin: "+door+"\n")
	files := map[string]string{"root.pem": s.read("root.pem")}
	for _, page := range []string{"encryption", "decryption", "kubernetes"} {
		text, err := os.ReadFile("../docs/" + page + ".md")
		s.check(err)
		for _, m := range tested.FindAllStringSubmatch(string(text), -1) {
			files["doc."+m[1]] = strings.NewReplacer("https://ca.example.internal", s.url(""), "/etc/chancery", s.dir).Replace(m[2])
		}
	}
	s.generate("orders", "sealing", "HMAC-256")
	s.generate("cluster", "sealing", "HMAC-256")
	s.generate("release", "digest", "P-256")
	s.generate("inbox", "decrypt", "RSA-OAEP-2048")
	s.putInForce(map[string]string{"xks/aws": files["doc.xks"], "sealing/inbox": `{"pkcs1": true}`,
		"xks/narrow": `{"keys": ["orders"], "machines": ["aws-1"], "principals": ["arn:aws:iam::999999999999:*"]}`})
	files["app.token"] = s.machine("app", "sealer", "opener", "signer").token
	files["aws-1.token"], files["aws-2.token"] = s.machine("aws-1", "sealer", "opener").token, s.machine("aws-2", "opener").token
	files["backup.token"] = s.machine("backup", "sealer").token
	certify := s.pluginCertificates(files)
	root, err := filepath.Abs("..")
	s.check(err)
	modules := cmp.Or(os.Getenv("CHANCERY_NODE_MODULES"), root+"/bin/node/node_modules")
	env := []string{"SITE=" + s.dir, "SCRIPTS=" + root + "/test/testdata/encryption", "ADMIN=https://localhost" + port(door),
		"NODE_PATH=" + modules, "PATH=" + filepath.Dir(chancery) + ":" + os.Getenv("PATH") + ":/usr/sbin:/sbin"}

	for _, c := range []struct{ script, needs string }{
		{"files", "curl jq"}, {"xks", "curl jq"}, {"plugin", ""}, {"cms", "pkcs11-tool"}, {"gnupg", "gnupg-pkcs11-scd"},
		{"luks", "systemd-cryptenroll /sbin/cryptsetup /usr/share/p11-kit/modules"}, {"node", "node " + modules},
		{"mariadb", "mariadb /usr/lib/mysql/plugin/hashicorp_key_management.so"},
		{"foreign-aws", "aws"}, {"foreign-tofu", "tofu"}, {"foreign-cosign", "cosign"}, {"foreign-vault", "vault"},
		{"foreign-seaweedfs", "weed aws"}, {"foreign-kubernetes", "kube-apiserver etcd"},
	} {
		t.Run(c.script, func(t *testing.T) {
			for need := range strings.FieldsSeq(c.needs) {
				_, notInPath := exec.LookPath(need)
				if _, missing := os.Stat(need); notInPath != nil && missing != nil {
					t.Skipf("there is no %s; make test and make test-foreign install what they can", need)
				}
			}
			dir, err := os.MkdirTemp("", "kms-") // the path of a socket is short
			s.check(err)
			t.Cleanup(func() { os.RemoveAll(dir) })
			if c.script == "plugin" {
				defer certify(time.Time{})
				certify(time.Now().Add(4 * time.Minute).Truncate(time.Second))
			}
			for name, text := range files {
				s.check(os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
			}
			loopback.Run(t, loopback.Script{Dir: dir, Env: env, Reach: []string{s.https, door},
				Text: `. "$SCRIPTS/common.sh"; . "$SCRIPTS/` + strings.TrimPrefix(c.script, "foreign-") + `.sh"`})
			if why, err := os.ReadFile(filepath.Join(dir, "skipped")); err == nil {
				t.Skip(string(why))
			}
		})
	}
	s.auditVerify()
}

// pluginCertificates adds the plugin's key and certificate to files, and returns a function that replaces the certificate.
func (s *kmsSite) pluginCertificates(files map[string]string) (certify func(notAfter time.Time)) {
	key := filepath.Join(s.t.TempDir(), "kms.key")
	files["kms.key"] = must(s.t, nil, "openssl", "ecparam", "-name", "prime256v1", "-genkey", "-noout")
	s.check(os.WriteFile(key, []byte(files["kms.key"]), 0o600))
	csr := must(s.t, nil, "openssl", "req", "-new", "-key", key, "-subj", "/", "-addext", "subjectAltName=DNS:cp1.example.lab")
	var got issued
	certify = func(notAfter time.Time) {
		_, err := s.api(s.client(), s.token(),
			"POST", "/api/v1/certificates", members{"csr": csr, "profile": "tls-client", "not_after": notAfter}, &got)
		s.check(err)
		files["kms.pem"] = got.Certificate + got.Chain
	}
	certify(time.Time{})
	_, err := s.api(s.client(), s.token(), "POST", "/api/v1/machines",
		members{
			"name": "cp1", "certificate": got.Certificate, "lifetime": 86400, "roles": []string{"sealer,key=cluster", "opener,key=cluster"},
		}, nil)
	s.check(err)
	return certify
}
