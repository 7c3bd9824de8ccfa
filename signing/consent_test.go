package signing_test

import (
	"bytes"
	"context"
	"crypto"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/formats"
	"chancery/formats/timestamp"
	"chancery/signing"
	"chancery/signing/release"
	"chancery/test/kit/expect"
)

// client has its own signer on the shared fixture, and an order for a file that no other test signs.
type client struct {
	*signing.Signer
	t       *testing.T
	h       *fixture
	content []byte
	order   signing.Order

	// The signer reads these at each request.
	policy  string
	ahead   time.Duration
	blocked map[[32]byte]error // the result of looking up a key; nil means that it is blocked
	storage faultyStorage
}

func newClient(t *testing.T, policy string) *client {
	c := &client{t: t, h: useFixture(t), content: []byte(rand.Text()), policy: policy, blocked: map[[32]byte]error{}}
	c.order, _, _ = c.h.order(t, "release", "cms", c.content)
	c.storage.Storage = c.h.config.Storage
	c.restart()
	return c
}

// restart replaces the signer by one with empty caches.
func (c *client) restart() {
	config := c.h.config
	config.Storage = &c.storage
	config.Now = func() time.Time { return time.Now().Add(c.ahead) }
	config.Policy = func(context.Context, string) (*signing.Policy, error) { return signing.ReadPolicy([]byte(c.policy)) }
	config.Blocked = func(_ context.Context, spki [32]byte, _ crypto.PublicKey) (*ca.BlockedKey, error) {
		if err, listed := c.blocked[spki]; listed {
			return &ca.BlockedKey{}, err
		}
		return nil, audit.ErrNotFound
	}
	c.Signer = signing.New(config)
}

// faultyStorage alters what the database returns.
type faultyStorage struct {
	signing.Storage
	alterSignature func(*signing.Stored)
	afterList      string
}

func (s *faultyStorage) Signature(ctx context.Context, id [32]byte) (*signing.Stored, error) {
	stored, err := s.Storage.Signature(ctx, id)
	if err == nil && s.alterSignature != nil {
		s.alterSignature(stored)
	}
	return stored, err
}

func (s *faultyStorage) ReleaseList(ctx context.Context, hash [32]byte) ([]byte, error) {
	text, err := s.Storage.ReleaseList(ctx, hash)
	return append(text, s.afterList...), err
}

func errOf[T any](_ T, err error) error { return err }

func (c *client) keyHash() [32]byte { return must(c.h.hsm.Key(c.order.Key)).SPKIHash() }

func (c *client) sign() error { return errOf(c.Sign(c.t.Context(), c.order)) }

func (c *client) file() release.File {
	return release.File{Name: "file", Statement: new(c.order.Statement)}
}

func (c *client) body() signing.Upload {
	return signing.Upload{Body: bytes.NewReader(c.content), Size: -1, Name: "file"}
}

func (c *client) upload(f release.File) error {
	return c.CheckUpload(c.t.Context(), signing.CheckOrder{Order: c.order, File: f}, c.body())
}

func (c *client) accepts(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatalf("got the error %q, want none", err)
	}
}

// refuses checks that a call fails for a reason, and writes nothing to the audit log, where every signature is recorded.
func (c *client) refuses(reason string, call func() error) {
	c.t.Helper()
	before := c.h.ledger.Head().Size
	expect.Error(c.t, "the request", call(), reason)
	expect.Equal(c.t, "the size of the audit log", c.h.ledger.Head().Size, before)
}

type refusalCase struct {
	name, reason string
	change       func(*client)
}

const (
	checkedPolicy         = `{"checked": true}`
	buildersPolicy        = `{"builders": ["machine:ci*", "machine:rebuild"]}`
	approvalPolicy        = `{"approval": true}`
	checkedApprovalPolicy = `{"approval": true, "checked": true}`
	approversPolicy       = `{"approvers": {"people": ["ada"], "need": 1}}`
)

func TestSignRefuses(t *testing.T) {
	for _, row := range []refusalCase{
		{"blocked key", "blocked as compromised", func(c *client) { c.blocked[c.keyHash()] = nil }},
		{"unavailable list of blocked keys", "no database", func(c *client) { c.blocked[c.keyHash()] = errors.New("no database") }},
		{"another version of the key", "was rotated", func(c *client) { c.order.Expect = strings.Repeat("0", 64) }},
		{"not a builder", "not one of its builders", func(c *client) { c.policy = `{"builders": ["machine:a", "machine:b"]}` }},
		{"approvers without a release", "approved release", func(c *client) { c.policy = approversPolicy }},
		{"checked approval without a release", "approved release", func(c *client) { c.policy = checkedApprovalPolicy }},
		{"file not uploaded", "the server has seen", func(c *client) { c.policy = checkedPolicy }},
		{"upload falsely claimed", "the server has seen", func(c *client) { c.order.Checked = true }},
		{"forbidden timestamp", "get no time-stamp", func(c *client) { c.order.Stamp = true }},
	} {
		t.Run(row.name, func(t *testing.T) {
			c := newClient(t, `{"stamp": "never"}`)
			c.order.Expect = fmt.Sprintf("%x", c.keyHash())
			c.accepts(c.sign())

			row.change(c)
			c.refuses(row.reason, c.sign)
		})
	}
}

func TestSignRefusesDigest(t *testing.T) {
	for _, row := range []refusalCase{
		{"blocked key", "blocked as compromised", func(c *client) { c.blocked[c.keyHash()] = nil }},
		{"checked files only", "has no file", func(c *client) { c.policy = checkedPolicy }},
		{"builders", "has no file", func(c *client) { c.policy = buildersPolicy }},
		{"Ed25519 key", "signs whole messages", func(c *client) { c.order.Key = "messages" }},
	} {
		t.Run(row.name, func(t *testing.T) {
			c := newClient(t, `{}`)
			c.order.Key = "tls"
			c.order.Statement = signing.DigestStatement("sha256", make([]byte, 32))
			c.accepts(errOf(c.Check(t.Context(), c.order)))

			row.change(c)
			c.refuses(row.reason, c.sign)
			c.refuses(row.reason, func() error { return errOf(c.SignBatched(t.Context(), c.order)) })
		})
	}
}

func TestSignRefusesTextForKeyWithAnotherHash(t *testing.T) {
	c := newClient(t, `{}`)
	c.order.Statement = formats.Statement{
		Format: "sigstore", Hash: "sha256", Digest: make([]byte, 32), Artefact: make([]byte, 32),
		Fields: map[string]string{"predicateType": "urn:test", "subject": "file"},
	}
	c.accepts(c.sign())

	c.order.Key = "long-hash"
	c.refuses("names no hash", c.sign)
}

func TestSignRefusesOutdatedUpload(t *testing.T) {
	c := newClient(t, checkedPolicy)
	c.accepts(c.upload(c.file()))
	c.accepts(c.sign())

	for _, c.ahead = range []time.Duration{25 * time.Hour, -25 * time.Hour} {
		c.refuses("the server has seen", c.sign)
	}
}

func TestCheckUploadRefuses(t *testing.T) {
	for _, row := range []refusalCase{
		{"other content", "does not follow from this file", func(c *client) { c.content[0]++ }},
		{"no SHA-256", "lacks the SHA-256", func(c *client) { c.order.Statement.Artefact = nil }},
		{"unlisted requester", "does not sign for", func(c *client) { c.policy = `{"requesters": ["machine:other"]}` }},
	} {
		t.Run(row.name, func(t *testing.T) {
			c := newClient(t, checkedPolicy)
			c.accepts(c.upload(c.file()))

			row.change(c)
			expect.Error(t, "CheckUpload", c.upload(c.file()), row.reason)
		})
	}
}

func TestSignRefusesWithoutSecondBuilder(t *testing.T) {
	const waiting = "no other builder has sent"
	c := newClient(t, `{"builders": ["machine:former", "machine:rebuild"]}`)
	c.order.Requester = "machine:former"
	c.refuses(waiting, c.sign)

	// A builder's word is not the server's check.
	c.policy = checkedPolicy
	c.refuses("the server has seen", c.sign)
	c.accepts(c.upload(c.file()))

	// The server, a former builder and another account of the same builder do not count as a second builder.
	c.policy = buildersPolicy
	for _, c.order.Requester = range []string{"machine:ci", "machine:ci", "machine:ci-2"} {
		c.refuses(waiting, c.sign)
	}
	c.refuses("each runs chancery-sign", func() error { return errOf(c.File(t.Context(), signing.FileOrder{Order: c.order}, c.body())) })

	c.order.Requester = "machine:rebuild"
	c.accepts(c.sign())

	// While the signature is being made for one builder, the other keeps waiting.
	c.storage.alterSignature = func(s *signing.Stored) { s.Open = true }
	c.refuses(waiting, c.sign)
}

func TestStampDocumentRefusesUnlistedRequester(t *testing.T) {
	c := newClient(t, `{"requesters": ["machine:ci"]}`)
	imprint := timestamp.Imprint{Hash: crypto.SHA256, Digest: make([]byte, 32)}
	stamp := func() error { return errOf(c.StampDocument(t.Context(), c.order, imprint)) }
	c.accepts(stamp())

	c.order.Requester = "machine:other"
	c.refuses("does not sign for", stamp)
}
