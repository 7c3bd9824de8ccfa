package e2e

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

// branch is a CA with its own ledger, HSMs and officers, below the root of another.
type branch struct {
	*site.Site
	name   string
	client *http.Client
	token  string
	issued []site.Issued
}

// certifyBranch follows docs/reference/performance.md.
func certifyBranch(root, s *site.Site, name string) *branch {
	dir := s.T.TempDir()
	csr := filepath.Join(dir, name+".csr")
	cert := filepath.Join(dir, name+".pem")
	s.Decided("key", "create", name, "--purpose", "issuer", "--subject", "O=Corp,CN="+name)
	s.Command(0, "ca", "csr", name, "--out", csr)
	root.Decided("ca", "sign", name, "--csr", csr, "--issuer", "root", "--permit", "any")
	root.Command(0, "ca", "show", name, "--out", cert)
	s.Decided("ca", "import", name, "--cert", cert)
	return &branch{Site: s, name: name, client: s.Client(), token: s.Token()}
}

// branches are what a client that fails over sees.
type branches struct {
	all []*branch
	mu  sync.Mutex
}

// issue asks the branch whose turn it is, and then the others.
func (bs *branches) issue(turn int) error {
	csr, err := site.NewCSR(fmt.Sprintf("h%d.example.lab", turn))
	if err != nil {
		return err
	}

	for try := range bs.all {
		b := bs.all[(turn+try)%len(bs.all)]
		var got site.Issued
		request := map[string]string{"csr": csr, "profile": "tls-server", "issuer": b.name}
		if _, err = b.API(b.client, b.token, "POST", "/api/v1/certificates", request, &got); err == nil {
			bs.mu.Lock()
			b.issued = append(b.issued, got)
			bs.mu.Unlock()
			return nil
		}
	}

	return err
}

// One ledger has one writer at a time. CAs that share nothing but a root have one each, so their rates add up.
func TestCAsUnderOneRootShareTheWork(test *testing.T) {
	test.Parallel()
	t := story.Of(test)
	const count, each = 3, 40
	root := site.New(t)
	root.Start()
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(root.Read("root.pem")))
	var bs branches
	var turns atomic.Int64
	load := func(then func(turn int)) {
		if _, err := site.Concurrently(12, count*each, func() error {
			turn := int(turns.Add(1))
			then(turn)
			return bs.issue(turn)
		}); err != nil {
			t.Fatal(err)
		}
	}

	t.Step("the root certifies each CA, and is not needed afterwards", func() {
		for i := range count {
			s := site.New(t)
			s.Start()
			bs.all = append(bs.all, certifyBranch(root, s, fmt.Sprint("branch-", i)))
		}
		root.Stop()
	})

	t.Step("each issues its share", func() {
		load(func(int) {})
		for _, b := range bs.all {
			if len(b.issued) != each {
				t.Errorf("%s issued %d of %d", b.name, len(b.issued), count*each)
			}
		}
	})

	t.Step("one dies under load, and the others take over", func() {
		victim := bs.all[0]
		load(func(turn int) {
			if turn == (count+1)*each {
				_ = victim.Cmd.Process.Kill() // Ended waits for it
			}
		})

		victim.Ended()
		if len(victim.issued) >= 2*each {
			t.Errorf("%s issued its whole share", victim.name)
		}
		victim.Start()
	})

	t.Step("every certificate verifies under the one root", func() {
		for _, b := range bs.all {
			for _, c := range b.issued {
				checkBranchChain(t, c, b.name, roots)
			}
		}
	})

	t.Step("each ledger verifies, and has its own certificates and no others", func() {
		for i, b := range bs.all {
			b.Settled()
			for _, c := range b.issued {
				if _, err := b.API(b.client, b.token, "GET", "/api/v1/certificates/"+c.Serial, nil, nil); err != nil {
					t.Errorf("%s lacks its certificate %s: %v", b.name, c.Serial, err)
				}
			}

			other := bs.all[(i+1)%count].issued[0]
			if code, _ := b.API(b.client, b.token, "GET", "/api/v1/certificates/"+other.Serial, nil, nil); code != http.StatusNotFound {
				t.Errorf("%s answers %d for the certificate of another", b.name, code)
			}
			if other.Receipt.Origin == b.issued[0].Receipt.Origin {
				t.Errorf("two CAs have the ledger %s", other.Receipt.Origin)
			}
		}
	})
}

func checkBranchChain(t testing.TB, c site.Issued, issuer string, roots *x509.CertPool) {
	t.Helper()

	block, _ := pem.Decode([]byte(c.Certificate))
	leaf, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}

	between := x509.NewCertPool()
	between.AppendCertsFromPEM([]byte(c.Chain))
	if _, err := leaf.Verify(x509.VerifyOptions{Roots: roots, Intermediates: between}); err != nil || leaf.Issuer.CommonName != issuer {
		t.Errorf("certificate %s of %s, signed by %s: %v", c.Serial, issuer, leaf.Issuer, err)
	}
}
