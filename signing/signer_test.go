package signing_test

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"chancery/audit"
	"chancery/formats"
	"chancery/formats/registry"
	"chancery/formats/trust"
	"chancery/internal/refusal"
	"chancery/signing"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// order prepares a file for a key, as a client does.
func (h *fixture) order(t testing.TB, key, format string, content []byte) (signing.Order, formats.Prepared, *os.File) {
	t.Helper()

	v, err := h.signer.Show(t.Context(), key)
	if err != nil {
		t.Fatal(err)
	}

	f := must(os.Open(write(t, "file", content)))
	t.Cleanup(func() { f.Close() })

	o := formats.Options{Hash: formats.Hashes[v.Hash], Now: time.Now()}
	p, err := registry.ByName(format).Prepare(f, o)
	if err != nil {
		t.Fatal(err)
	}

	return signing.Order{Key: key, Statement: p.Statement(), Requester: "machine:ci", Client: "192.0.2.7"}, p, f
}

func run(t testing.TB, name string, args ...string) string {
	t.Helper()
	tier.Real(t)
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("running %s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

// Each kind of key signs its formats and no others, and what it signs verifies elsewhere.
func TestSign(t *testing.T) {
	h := useFixture(t)
	rootFile, pool := h.roots(t)
	for _, c := range []struct{ key, format string }{{"document", "cms"}, {"release", "cms"}, {"packages", "openpgp"}} {
		o, p, f := h.order(t, c.key, c.format, []byte("what is signed\n"))
		o.Stamp = c.format == "cms"
		sig, err := h.signer.Sign(t.Context(), o)
		if err != nil {
			t.Fatalf("Sign with the key %s: %v", c.key, err)
		}

		expect.Equal(t, fmt.Sprintf("the signature of key %v: Stamped", c.key), sig.Stamped, o.Stamp)
		if sig.Receipt.ProofURL == "" {
			t.Errorf("the signature of key %v: Receipt.ProofURL is empty, want it set", c.key)
		}

		var detached bytes.Buffer
		if err := p.Embed(&detached, sig.Value); err != nil {
			t.Fatal(err)
		}

		anchors := trust.Anchors{Roots: pool}
		path := write(t, "sig", detached.Bytes())
		if c.format == "cms" {
			run(t, "openssl", "cms", "-verify", "-cades", "-binary", "-inform", "DER", "-in", path, "-content", f.Name(),
				"-CAfile", rootFile, "-purpose", "any", "-out", os.DevNull)
		} else {
			anchors.Keyring = must(h.signer.OpenPGPKey(t.Context(), c.key, "test"))
			if again := must(h.signer.OpenPGPKey(t.Context(), c.key, "test")); !bytes.Equal(again, anchors.Keyring) {
				t.Error("the key is another one the second time")
			}
			home := filepath.Join(t.TempDir(), "g")
			_ = os.Mkdir(home, 0o700)
			run(t, "gpg", "--homedir", home, "--batch", "--import", write(t, "key.asc", anchors.Keyring))
			run(t, "gpg", "--homedir", home, "--batch", "--trust-model", "always", "--verify", path, f.Name())
			_ = exec.Command("gpgconf", "--homedir", home, "--kill", "all").Run()
		}

		r, err := trust.File(f, "", detached.Bytes(), anchors)
		if err != nil {
			t.Fatalf("the verifier's report for key %v: %v", c.key, err)
		}
		if !r.Valid {
			t.Errorf("the verifier's report for key %v is not valid: %+v", c.key, r)
		}
		if len(r.Signatures) != 1 {
			t.Fatalf("the verifier's report for key %v: got %d signatures, want 1: %+v", c.key, len(r.Signatures), r.Signatures)
		}
		if (r.Signatures[0].StampedBy != "") != o.Stamp {
			t.Errorf("the verifier's report for key %v: stamped by %q, want a time-stamp: %t",
				c.key, r.Signatures[0].StampedBy, o.Stamp)
		}
	}

	const noKey = "no such signing key"
	for _, c := range []struct{ key, format, reason string }{
		{"document", "openpgp", "does not sign openpgp"}, {"packages", "cms", "does not sign cms"}, {"tls", "cms", "does not sign cms"},
		{"tsa", "cms", noKey}, {"issuing", "cms", noKey}, {"nobody", "cms", noKey},
	} {
		o, _, _ := h.order(t, "document", c.format, []byte("x"))
		o.Key = c.key
		before := h.ledger.Head().Size
		_, err := h.signer.Sign(t.Context(), o)
		expect.Error(t, "signing "+c.format+" with the key "+c.key, err, c.reason)
		expect.Equal(t, "size of the ledger after the refusal", h.ledger.Head().Size, before)
	}
}

// SIG-13: bare digests are signed by keys that were generated for them, if they are as long as their hash.
//
// Threat SIG-13 (signing): Digest of another kind of object. Defence: the server builds the message; separate purposes. See also
// TestAttack_SIG_13*.
func TestAttack_SIG_13_BareDigest(t *testing.T) {
	h := useFixture(t)
	sum := sha256.Sum256([]byte("client hello"))
	bare := func(key, hash string, digest []byte) (*signing.Signature, error) {
		return h.signer.Sign(t.Context(), signing.Order{
			Key: key, Requester: "x", Statement: formats.Statement{Format: signing.Digest, Hash: hash, Digest: digest, Artefact: sum[:]},
		})
	}

	sig, err := bare("tls", "sha256", sum[:])
	if err != nil {
		t.Fatal(err)
	}
	if k := must(h.hsm.Key("tls")); !ecdsa.VerifyASN1(k.Public().(*ecdsa.PublicKey), sum[:], sig.Value) {
		t.Error("the signature is not over the digest")
	}

	for _, c := range []struct {
		key, hash string
		digest    []byte
		reason    string
	}{
		{"document", "sha256", sum[:], "does not sign digest"},
		{"release", "sha384", append(sum[:], sum[:16]...), "does not sign digest"},
		{"issuing", "sha256", sum[:], "no such signing key"},
		{"tls", "sha256", sum[:20], "digest has 20 bytes"},
		{"tls", "sha1", sum[:20], `hash "sha1" is not allowed`},
		{"tls", "sha512", append(sum[:], sum[:]...), "key tls signs with sha256"},
	} {
		_, err := bare(c.key, c.hash, c.digest)
		expect.Error(t, fmt.Sprintf("a %s digest of %d bytes for the key %s", c.hash, len(c.digest), c.key), err, c.reason)
	}
}

// SIG-18, SIG-19: a request that comes again gets the same signature, even while the first one runs, and another one under
// its name is refused.
//
// Threat SIG-18 (signing): Client disconnects. Defence: a retry gets the same signature.
func TestAttack_SIG_18_RepeatedRequest(t *testing.T) {
	h := useFixture(t)
	o, _, _ := h.order(t, "document", "cms", []byte("once"))
	o.NoStamp = true // a timestamp has entries of its own
	rand.Read(o.ID[:])
	before := h.ledger.Head().Size
	var wg sync.WaitGroup

	values := make([][]byte, 8)
	for i := range values {
		wg.Go(func() {
			for {
				sig, err := h.signer.Sign(t.Context(), o)
				if errors.Is(err, signing.ErrInProgress) {
					continue
				}
				if err != nil {
					t.Error(err)
					return
				}

				values[i] = sig.Value
				return
			}
		})
	}

	wg.Wait()
	for _, v := range values {
		if !bytes.Equal(v, values[0]) {
			t.Error("ATTACK WORKED: one request, two signatures")
		}
	}

	if n := h.ledger.Head().Size - before; n != 2 {
		t.Errorf("%d entries, intent and done are expected", n)
	}

	other, _, _ := h.order(t, "document", "cms", []byte("another"))
	other.ID = o.ID
	if _, err := h.signer.Sign(t.Context(), other); !refusal.Is(err, refusal.SigningKeyReused) {
		t.Errorf("ATTACK WORKED: the key of another request: %v", err)
	}
}

// A policy also holds for concurrent requests.
//
// Threat (signing): Build or local user signs too much. Defence: policy per key; the agent checks SO_PEERCRED. See also TestAgent.
func TestPolicy(t *testing.T) {
	tier.Journey(t)

	h := useFixture(t)
	o, _, _ := h.order(t, "release", "cms", []byte("0123456789"))
	ask := func(o signing.Order) refusal.Code {
		var denial *refusal.Error
		if _, err := h.signer.Sign(t.Context(), o); errors.As(err, &denial) {
			return denial.Code
		} else if err != nil {
			t.Error(err)
		}
		return ""
	}

	now := time.Now().UTC()
	closed := `{"from": "` + now.Add(2*time.Hour).Format("15:04") + `", "to": "` + now.Add(3*time.Hour).Format("15:04") + `"}`
	for text, want := range map[string]refusal.Code{
		`{"formats": ["cms"], "requesters": ["machine:*"], "max_size": 10, "hashes": ["sha384"]}`: "",
		`{"formats": ["pe"]}`:                            refusal.AgainstPolicy,
		`{"requesters": ["machine:other"]}`:              refusal.AgainstPolicy,
		`{"max_size": 9}`:                                refusal.AgainstPolicy,
		`{"hashes": ["sha256"]}`:                         refusal.AgainstPolicy,
		`{"claims": {"ref": ["refs/heads/main"]}}`:       refusal.AgainstPolicy,
		`{"claims": {"ref": [""]}}`:                      refusal.AgainstPolicy,
		`{"hours": ` + closed + `}`:                      refusal.AgainstPolicy,
		`{"approval": true}`:                             refusal.NeedsVotes,
		`{"stamp": "never", "requesters": ["machine*"]}`: "",
	} {
		h.policy(t, "release", text)
		if got := ask(o); got != want {
			t.Errorf("%s: %q, want %q", text, got, want)
		}
	}

	counted := len(must(h.signer.List(t.Context())))
	if counted != 7 {
		t.Errorf("%d keys sign files, want 7", counted)
	}

	used := h.count(t, audit.OpDigest)
	h.policy(t, "tls", fmt.Sprintf(`{"total": %d}`, used+3))
	var made, refused sync.Map
	var wg sync.WaitGroup
	for i := range 8 {
		wg.Go(func() {
			sum := sha256.Sum256([]byte{byte(i)})
			_, err := h.signer.Sign(t.Context(), signing.Order{
				Key: "tls", Requester: "x",
				Statement: formats.Statement{Format: signing.Digest, Hash: "sha256", Digest: sum[:], Artefact: sum[:]},
			})

			var denial *refusal.Error
			switch {
			case err == nil:
				made.Store(i, true)
			case errors.As(err, &denial) && denial.Code == refusal.QuotaSpent:
				refused.Store(i, true)
			default:
				t.Errorf("Sign = %v, want a signature or the refusal %s", err, refusal.QuotaSpent)
			}
		})
	}

	wg.Wait()
	count := func(m *sync.Map) (n int) { m.Range(func(any, any) bool { n++; return true }); return n }
	if n := count(&made); n != 3 || count(&refused) != 5 {
		t.Errorf("%d signatures were made, %d refused; 3 more are allowed", n, count(&refused))
	}
}

// Mistakes in a policy are reported to its author.
func TestReadPolicy(t *testing.T) {
	for text, says := range map[string]string{
		`{"format": ["pe"]}`: "formats", `{"formats": ["exe"]}`: "exe", `{"hashes": ["md5"]}`: "md5",
		`{"hours": {"from": "8", "to": "18:00"}}`:                         "08:00",
		`{"hours": {"days": ["monday"], "from": "08:00", "to": "18:00"}}`: "monday", `{"stamp": "yes"}`: "always",
		`{"stamp_url": "ftp://x"}`: "http", `{"certificates": "x"}`: "PEM", `{"max_size": -1}`: "bytes",
	} {
		if _, err := signing.ReadPolicy([]byte(text)); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: %v, want %q in it", text, err, says)
		}
	}
}

// A time-stamp that a format has no place for is refused before the key signs and the signature counts.
func TestStampWithoutPlace(t *testing.T) {
	h := useFixture(t)
	o, _, _ := h.order(t, "packages", "openpgp", []byte("x"))
	o.Stamp = true
	before := h.ledger.Head().Size
	var denial *refusal.Error
	if _, err := h.signer.Sign(t.Context(), o); !errors.As(err, &denial) || h.ledger.Head().Size != before {
		t.Errorf("%v, and %d entries", err, h.ledger.Head().Size-before)
	}
}

// The requester of a signature is known when it is found again.
func TestFindTellsRequester(t *testing.T) {
	h := useFixture(t)
	o, _, _ := h.order(t, "document", "cms", []byte("whose"))
	sig := must(h.signer.Sign(t.Context(), o))
	if found := must(h.signer.Find(t.Context(), sig.ID)); found.Requester != o.Requester {
		t.Errorf("it is said to be for %q", found.Requester)
	}
}

// laterHours lets each run of the test have hours of its own.
var laterHours atomic.Int64

// A request of the hour before counts there, although the next one has begun elsewhere.
func TestQuotaAtEndOfHour(t *testing.T) {
	h := useFixture(t)
	hour := time.Now().Truncate(time.Hour).Add(time.Duration(10+2*laterHours.Add(1)) * time.Hour)
	at := func(when time.Time) error {
		s := signing.New(signing.Config{Keys: h.hsm, CA: h.ca, Validator: h.crls,
			Ledger: h.ledger, Storage: h.db.Signing(),
			Now:    func() time.Time { return when },
			Policy: func(context.Context, string) (*signing.Policy, error) { return &signing.Policy{PerHour: 1}, nil }})
		sum := sha256.Sum256([]byte("x"))
		_, err := s.Sign(t.Context(), signing.Order{
			Key: "tls", Requester: "x",
			Statement: formats.Statement{Format: signing.Digest, Hash: "sha256", Digest: sum[:], Artefact: sum[:]},
		})
		return err
	}

	if err := errors.Join(at(hour.Add(-time.Second)), at(hour)); err != nil {
		t.Fatal(err)
	}
	if err := at(hour.Add(-time.Second)); !refusal.Is(err, refusal.QuotaSpent) {
		t.Errorf("ATTACK WORKED: one more signature in the hour before: %v", err)
	}
}
