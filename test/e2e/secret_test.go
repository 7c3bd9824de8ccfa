package e2e

import (
	"net/http"
	"strings"
	"testing"

	"chancery/audit"
	"chancery/test/kit/site"
)

// The key of ACME nonces comes from an AES-256 key in the HSMs: each start derives it, in the ledger, and a node that has
// none in its configuration continues as before.
func TestNonceSecret(t *testing.T) {
	t.Parallel()

	s := site.New(t)
	s.Start()
	cli := site.CommandLine{T: t, S: s}
	cli.Approve(nil, "key", "create", "server-secrets", "--purpose", "secret", "--algorithm", "AES-256")
	if out := cli.Run(0, "key", "show", "server-secrets"); !strings.Contains(out, "AES-256") || !strings.Contains(out, "secret") {
		t.Errorf("key show must say AES-256 and secret:\n%s", out)
	}

	s.Stop()
	s.Overlay("acme:\n  nonce_secret: server-secrets\n")

	nonce := func() string {
		resp, err := s.Client().Head(s.URL("/acme/new-nonce"))
		if err != nil || resp.StatusCode != http.StatusOK {
			t.Fatalf("HEAD new-nonce = %v, %v; want 200", resp, err)
		}
		resp.Body.Close()
		return resp.Header.Get("Replay-Nonce")
	}

	for range 2 {
		s.Start()
		if nonce() == "" {
			t.Error("no nonce")
		}
		s.Stop()
	}

	db := s.Database()
	head, err := db.Head(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	secrets := map[audit.Kind]int{}
	err = db.Leaves(t.Context(), 0, head.Size, func(_ uint64, b []byte) error {
		l, err := audit.DecodeLeaf(b)
		if err == nil && l.Op == audit.OpSecret {
			secrets[l.Kind]++
		}
		return err
	})
	if err != nil || secrets[audit.KindIntent] != 4 || secrets[audit.KindDone] != 4 {
		t.Errorf("the entries about secrets are %v, %v; want 4 intents and 4 that are done", secrets, err)
	}

	s.Start()
	s.AuditVerify()
	if out := cli.Run(1, "key", "destroy", "server-secrets"); !strings.Contains(out, "nonce_secret") {
		t.Errorf("destroying a key that is in use:\n%s", out)
	}

	s.Stop()
	s.Overlay("acme:\n  nonce_secret: nobody\n")
	fail(s, 3, "acme.nonce_secret", "key create")
}
