package bench

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"testing"

	"chancery/test/kit/loopback"
	"chancery/test/kit/site"
)

// compareWithVault signs CSRs at pki/sign with a P-384 issuer, each server with the token of an AppRole login. Vault stores the
// certificates and has its audit log on. Its storage is first Raft, which syncs each write as Chancery does, and then
// memory, which is the best that it can do.
func compareWithVault(b *testing.B) {
	if _, err := exec.LookPath("vault"); err != nil {
		b.Skip("there is no vault to compare with; make bench-peers installs it")
	}

	s := site.NewKMS(b, "", "")
	s.PutInForce(map[string]string{
		"mounts/pki": `{"roles": {"bench": {"requesters": ["machine:bench/*"], "names": ["dns:*.bench.example"], "ttl": "24h"}}}`,
	})

	ours := s.Machine("bench", "enroller")
	all := []*contender{
		vaultContender(b, "Vault, Raft", raftStorage),
		vaultContender(b, "Vault, in memory", memoryStorage),
		signingAt("Chancery, SQLite", s.Cmd.Process.Pid, ours, "bench", ours.Token),
	}

	a := &arena{b: b, rounds: *benchRounds, turn: *benchTurn}
	for _, clients := range []int{1, 32, mostClients} {
		b.Run(fmt.Sprintf("clients=%d", clients), func(b *testing.B) { a.compare(b, "pki/sign", clients, all...) })
	}
}

const (
	raftStorage   = `storage "raft" { path = "raft" }`
	memoryStorage = `storage "inmem" {}`
)

func vaultContender(b *testing.B, name, storage string) *contender {
	client, pid := auditedVault(b, storage, `vault secrets enable -max-lease-ttl 9000h pki
		vault write pki/root/generate/internal common_name=Bench key_type=ec key_bits=384 ttl=9000h
		vault write pki/roles/bench allowed_domains=bench.example allow_subdomains=true key_type=any require_cn=false ttl=24h
		echo 'path "pki/sign/bench" { capabilities = ["update"] }' | vault policy write bench -
		vault auth enable approle
		vault write auth/approle/role/bench role_id=bench token_policies=bench
		vault write auth/approle/role/bench/custom-secret-id secret_id=secret`)
	return signingAt(name, pid, client, "bench", "secret")
}

// signingAt logs in, and returns a contender whose callers share the token.
func signingAt(name string, pid int, c site.KMSClient, roleID, secretID string) *contender {
	transport := c.HTTP.Transport.(*http.Transport)
	transport.MaxIdleConnsPerHost = mostClients
	c.Token = c.Do("auth/approle/login", members{"role_id": roleID, "secret_id": secretID}).Auth.Token
	return &contender{name: name, pids: []int{pid}, certificate: func(_ int, name string) error {
		_, err := c.Send("pki/sign/bench", members{"csr": must1(site.NewCSR(name))})
		return err
	}}
}

// auditedVault starts a Vault with TLS and an audit log in a file, which it does not sync, and runs commands that set it up.
func auditedVault(b *testing.B, storage, commands string) (client site.KMSClient, pid int) {
	dir := b.TempDir()
	script := startVault + commands + "\ntouch ready; wait"
	box := loopback.Start(b, loopback.Script{Dir: dir, Env: []string{"STORAGE=" + storage}, Text: script})
	box.Until("Vault is set up", func() bool { _, err := os.Stat(dir + "/ready"); return err == nil })
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(must1(os.ReadFile(dir + "/tls.pem"))) {
		b.Fatal("Vault has no certificate")
	}

	transport := &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots}, MaxIdleConnsPerHost: 64,
		DialContext: func(_ context.Context, _, addr string) (net.Conn, error) { return box.Dial(addr) },
	}
	token := string(must1(os.ReadFile(dir + "/token")))
	return site.KMSClient{T: b, Base: "https://127.0.0.1:8200", Token: token, HTTP: &http.Client{Transport: transport}}, box.PID()
}

const startVault = `export VAULT_CACERT=$PWD/tls.pem VAULT_ADDR=https://127.0.0.1:8200
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout tls.key -out tls.pem \
	-subj /CN=vault -addext subjectAltName=IP:127.0.0.1
mkdir raft
cat > vault.hcl <<END
$STORAGE
disable_mlock = true
api_addr      = "$VAULT_ADDR"
cluster_addr  = "https://127.0.0.1:8201"
listener "tcp" {
  tls_cert_file = "tls.pem"
  tls_key_file  = "tls.key"
}
END
vault server -config vault.hcl &
until vault status | grep Initialized; do kill -0 $!; sleep 0.5; done
vault operator init -key-shares 1 -key-threshold 1 -format json > init.json
vault operator unseal "$(jq -r '.unseal_keys_b64[0]' init.json)"
jq -j .root_token init.json > token
export VAULT_TOKEN=$(cat token)
until vault audit enable file file_path=$PWD/audit.log; do kill -0 $!; sleep 0.5; done
`
