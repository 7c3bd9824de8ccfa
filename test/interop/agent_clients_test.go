package interop

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"chancery/test/kit/ports"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// clientModules returns the client modules of p11-kit on this machine: Debian's, and a newer one (make test-all).
func clientModules(t testing.TB) map[string]string {
	t.Helper()
	out := map[string]string{"debian": library(t, "/usr/lib/*/pkcs11/p11-kit-client.so", "p11-kit-modules")}
	if path := program.ForeignLibrary("pkcs11/p11-kit-client.so"); path != "" {
		out["foreign"] = path
	}
	return out
}

// TestAgentClients has programs that read keys in different ways use those of the agent: they see the attributes that PKCS #11
// wants, and what they sign verifies.
func TestAgentClients(t *testing.T) {
	t.Parallel()

	s := site.New(t)
	s.Start()
	cli := site.CommandLine{T: t, S: s}
	p := site.NewPKCS11Page(s)
	for name, algorithm := range map[string]string{"ec": "P-256", "rsa": "RSA-3072", "pss": "RSA-PSS-2048"} {
		cli.Approve(nil, "key", "create", name, "--purpose", "digest", "--algorithm", algorithm)
	}

	p.Serve(program.Chancery+" agent --dir "+s.Dir+" --socket "+p.Dir+"/agent.sock --allow "+strconv.Itoa(os.Getuid())+"=ec,rsa,pss",
		"Programs find it")

	for name, module := range clientModules(t) {
		t.Run(name, func(t *testing.T) {
			c := *p
			c.T, c.Dir = t, filepath.Join(p.Dir, name)
			if err := os.Mkdir(c.Dir, 0o755); err != nil {
				t.Fatal(err)
			}

			// GnuTLS asks all modules of the machine
			c.Env = append(c.Env, "PKCS11_MODULE_PATH="+module, "M="+module, "PORT="+strconv.Itoa(ports.Free(t)),
				"TPM2_PKCS11_TCTI=device:/dev/null")
			t.Run("pkcs11-tool", func(t *testing.T) { pkcs11Tool(t, &c) })
			t.Run("gnutls", func(t *testing.T) { gnutls(t, &c) })
			t.Run("openssl provider", func(t *testing.T) { provider(t, &c) })
			t.Run("ssh", func(t *testing.T) { ssh(t, &c) })
			t.Run("knot", func(t *testing.T) { knot(t, &c) })
		})
	}
}

// inSubtest returns the page for a part of the test.
func inSubtest(t *testing.T, p site.PKCS11Page) *site.PKCS11Page {
	p.T = t
	return &p
}

// pkcs11Tool reads each public key, which openssl must understand, and signs with each mechanism.
func pkcs11Tool(t *testing.T, p *site.PKCS11Page) {
	inSubtest(t, *p).Do(`
		printf 'hello' > data; openssl dgst -sha256 -binary data > digest
		printf '\060\061\060\015\006\011\140\206\110\001\145\003\004\002\001\005\000\004\040' | cat - digest > info
		id() { pkcs11-tool --module $M --list-objects --type privkey | grep -A1 "label: *$1" | sed -n 's/.*ID: *//p'; }
		for k in ec rsa pss; do
			pkcs11-tool --module $M --read-object --type pubkey --id $(id $k) -o $k.der
			openssl pkey -pubin -inform DER -in $k.der -out $k.pub
		done
		pkcs11-tool --module $M --sign --mechanism ECDSA --signature-format openssl --id $(id ec) -i digest -o ec.sig
		pkcs11-tool --module $M --sign --mechanism RSA-PKCS --id $(id rsa) -i info -o rsa.sig
		pkcs11-tool --module $M --sign --mechanism RSA-PKCS-PSS --hash-algorithm SHA256 --mgf MGF1-SHA256 --salt-len 32 \
			--id $(id pss) -i digest -o pss.sig
		for k in ec rsa; do openssl dgst -sha256 -verify $k.pub -signature $k.sig data; done
		openssl dgst -sha256 -sigopt rsa_padding_mode:pss -verify pss.pub -signature pss.sig data`)
}

func gnutls(t *testing.T, p *site.PKCS11Page) {
	out := inSubtest(t, *p).Do(`
		printf 'cn = x\n' > template
		for k in ec rsa; do
			p11tool --provider $M --export-pubkey "pkcs11:token=chancery;object=$k;type=public" > gnutls-$k.pub
			openssl pkey -pubin -in gnutls-$k.pub -noout
			certtool --provider $M --generate-request --template template \
				--load-privkey "pkcs11:token=chancery;object=$k;type=private" \
				--load-pubkey "pkcs11:token=chancery;object=$k;type=public" --outfile $k.csr
			openssl req -in $k.csr -noout -verify
		done
		p11tool --provider $M --list-all pkcs11:token=chancery`)

	if !strings.Contains(out, "(RSA-3072)") {
		t.Errorf("GnuTLS takes the RSA-3072 key for another:\n%s", out)
	}
}

// provider is the way of OpenSSL 3, which Debian 13 has.
func provider(t *testing.T, p *site.PKCS11Page) {
	c := inSubtest(t, *p)
	module := library(t, "/usr/lib/*/ossl-modules/pkcs11.so", "pkcs11-provider")
	config := "openssl_conf = i\n[i]\nproviders = p\n[p]\ndefault = d\npkcs11 = k\n[d]\nactivate = 1\n[k]\nmodule = " + module +
		"\npkcs11-module-login-behavior = auto\nactivate = 1\n"
	if err := os.WriteFile(filepath.Join(c.Dir, "provider.cnf"), []byte(config), 0o644); err != nil {
		t.Fatal(err)
	}

	c.Do(`
		export PKCS11_PROVIDER_MODULE=$M
		for k in ec rsa; do
			OPENSSL_CONF=provider.cnf openssl req -new -key "pkcs11:token=chancery;object=$k;type=private" -subj /CN=x -out provider-$k.csr
			openssl req -in provider-$k.csr -noout -verify
		done
		export OPENSSL_CONF=provider.cnf
		key='pkcs11:token=chancery;object=ec;type=private'
		openssl req -x509 -new -key "$key" -subj /CN=localhost -out server.pem
		openssl s_server -www -accept 127.0.0.1:$PORT -naccept 1 -cert server.pem -key "$key" > server.log 2>&1 & server=$!
		until grep -q ACCEPT server.log; do kill -0 $server || { cat server.log; exit 1; }; sleep 0.05; done
		OPENSSL_CONF= openssl s_client -connect 127.0.0.1:$PORT -CAfile server.pem -verify_return_error < /dev/null`)
}

// ssh lists the keys, and signs with them through ssh-agent, which loads the same module.
func ssh(t *testing.T, p *site.PKCS11Page) {
	c := inSubtest(t, *p)
	out := c.Do("ssh-keygen -D $M")
	if strings.Count(out, "ssh-rsa ") != 2 || strings.Count(out, "ecdsa-sha2-nistp256 ") != 1 {
		t.Errorf("ssh-keygen lists\n%s", out)
	}

	c.Do(`
		ssh-keygen -D $M | grep ecdsa > ssh.pub
		eval $(ssh-agent -P "$(dirname $(readlink -f $M))/*") ; trap 'kill $SSH_AGENT_PID' EXIT
		SSH_ASKPASS=/bin/true SSH_ASKPASS_REQUIRE=force ssh-add -s $M
		printf 'hello' > message; rm -f message.sig
		ssh-keygen -Y sign -f ssh.pub -n file message
		printf 'me %s\n' "$(cut -d' ' -f1,2 ssh.pub)" > allowed
		ssh-keygen -Y verify -f allowed -I me -n file -s message.sig < message`)
}

// knot signs a DNS zone.
func knot(t *testing.T, p *site.PKCS11Page) {
	installed(t, "keymgr", "knot")
	installed(t, "kzonesign", "knot-dnssecutils")
	c := inSubtest(t, *p)
	c.Do(`
		id=$(pkcs11-tool --module $M --list-objects --type privkey | grep -A1 "label: *ec" | sed -n 's/.*ID: *//p')
		mkdir -p keys
		cat > knot.conf <<-END
			database:
			    storage: $PWD/keys
			keystore:
			  - id: cluster
			    backend: pkcs11
			    config: "pkcs11:token=chancery;pin-value=none $M"
			policy:
			  - id: by-hand
			    keystore: cluster
			    manual: on
			    single-type-signing: on
			    algorithm: ecdsap256sha256
			zone:
			  - domain: example.internal
			    storage: $PWD
			    file: zone
			    dnssec-signing: on
			    dnssec-policy: by-hand
		END
		cat > zone <<-END
			example.internal. 3600 SOA ns.example.internal. admin.example.internal. 1 3600 600 86400 300
			example.internal. 3600 NS ns.example.internal.
			ns.example.internal. 3600 A 192.0.2.1
		END
		keymgr -c knot.conf example.internal. import-pkcs11 $id algorithm=ecdsap256sha256 ksk=yes zsk=yes \
			created=+0 publish=+0 ready=+0 active=+0
		kzonesign -c knot.conf -o . example.internal.
		kzonecheck -d on -o example.internal. zone`)
}
