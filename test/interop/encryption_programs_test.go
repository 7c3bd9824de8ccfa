package interop

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"chancery/test/kit/loopback"
	"chancery/test/kit/ports"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// TestEncryptionPrograms runs the scripts of testdata/encryption: real programs, unchanged, set up as the manual says.
func TestEncryptionPrograms(t *testing.T) {
	t.Parallel()
	door := ports.Addr(t)
	s := site.NewKMS(t, "", "listen:\n  admin: "+door+"\n")
	files := map[string]string{"root.pem": s.Read("root.pem")}
	for _, page := range append(must1(filepath.Glob("../../docs/encryption/*.md")), "../../docs/signing/pkcs11.md") {
		text, err := os.ReadFile(page)
		s.Check(err)
		for _, m := range tested.FindAllStringSubmatch(string(text), -1) {
			files["doc."+m[1]] = strings.NewReplacer("https://ca.example.internal", s.URL(""), "/etc/chancery", s.Dir).Replace(m[2])
		}
	}
	s.Generate("orders", "sealing", "HMAC-256")
	s.Generate("cluster", "sealing", "HMAC-256")
	s.Generate("release", "digest", "P-256")
	s.Generate("inbox", "decrypt", "RSA-OAEP-2048")
	s.PutInForce(map[string]string{"xks/aws": files["doc.xks"], "sealing/inbox": `{"pkcs1": true}`,
		"xks/narrow": `{"keys": ["orders"], "machines": ["aws-1"], "principals": ["arn:aws:iam::999999999999:*"]}`})
	files["app.token"] = s.Machine("app", "sealer", "opener", "signer").Token
	files["aws-1.token"], files["aws-2.token"] = s.Machine("aws-1", "sealer", "opener").Token, s.Machine("aws-2", "opener").Token
	files["backup.token"] = s.Machine("backup", "sealer").Token
	certify := pluginCertificates(s, files)
	root, err := filepath.Abs("../..")
	s.Check(err)
	modules := cmp.Or(os.Getenv("CHANCERY_NODE_MODULES"), root+"/bin/node/node_modules")
	env := []string{"SITE=" + s.Dir, "SCRIPTS=" + root + "/test/interop/testdata/encryption", "ADMIN=https://localhost" + port(door),
		"NODE_PATH=" + modules, "PATH=" + filepath.Dir(program.Chancery) + ":" + os.Getenv("PATH") + ":/usr/sbin:/sbin"}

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
					t.Skipf("there is no %s; make test-all installs what it can", need)
				}
			}

			dir, err := os.MkdirTemp("", "kms-") // the path of a socket is short
			s.Check(err)
			t.Cleanup(func() { os.RemoveAll(dir) })

			if c.script == "plugin" {
				defer certify(time.Time{})
				certify(time.Now().Add(4 * time.Minute).Truncate(time.Second))
			}

			for name, text := range files {
				s.Check(os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
			}

			loopback.Run(t, loopback.Script{Dir: dir, Env: env, Reach: []string{s.HTTPS, door},
				Text: `. "$SCRIPTS/common.sh"; . "$SCRIPTS/` + strings.TrimPrefix(c.script, "foreign-") + `.sh"`})
			if why, err := os.ReadFile(filepath.Join(dir, "skipped")); err == nil {
				t.Skip(string(why))
			}
		})
	}
	s.AuditVerify()
}

// pluginCertificates adds the plugin's key and certificate to files, and returns a function that replaces the certificate.
func pluginCertificates(s *site.KMS, files map[string]string) (certify func(notAfter time.Time)) {
	key := filepath.Join(s.T.TempDir(), "kms.key")
	files["kms.key"] = program.Must(s.T, nil, "openssl", "ecparam", "-name", "prime256v1", "-genkey", "-noout")
	s.Check(os.WriteFile(key, []byte(files["kms.key"]), 0o600))

	csr := program.Must(s.T, nil, "openssl", "req", "-new", "-key", key, "-subj", "/", "-addext", "subjectAltName=DNS:cp1.example.lab")
	var got site.Issued
	certify = func(notAfter time.Time) {
		request := members{"csr": csr, "profile": "tls-client", "not_after": notAfter, "renewable": true}
		_, err := s.API(s.Client(), s.Token(), "POST", "/api/v1/certificates", request, &got)
		s.Check(err)
		files["kms.pem"] = got.Certificate + got.Chain
	}

	certify(time.Time{})
	_, err := s.API(s.Client(), s.Token(), "POST", "/api/v1/machines",
		members{
			"name": "cp1", "certificate": got.Certificate, "lifetime": 86400, "roles": []string{"sealer,key=cluster", "opener,key=cluster"},
		}, nil)
	s.Check(err)
	return certify
}
