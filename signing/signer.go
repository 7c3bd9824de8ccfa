package signing

import (
	"bytes"
	"cmp"
	"context"
	"crypto"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/binary"
	"encoding/json/v2"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/clienterror"
	"chancery/formats"
	"chancery/formats/registry"
	"chancery/formats/timestamp"
	"chancery/hsmstore"
	"chancery/hsmstore/batching"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/versions"
	"chancery/internal/refusal"
)

// ErrNoKey means that there is no key of that name that signs files.
var ErrNoKey = errors.New("no such signing key")

// ErrInProgress means that a request with the same Idempotency-Key is in progress.
var ErrInProgress = clienterror.New("a request with the same key is in progress", clienterror.Busy,
	"a request with the same Idempotency-Key is in progress; repeat it to get its signature")

// Keys finds keys of the cluster.
type Keys interface {
	versions.Cluster
	Keys() []hsmstore.KeyInfo
}

// Certifier provides certificates of keys of the cluster.
type Certifier interface {
	// CertificateFor returns the current certificate, and issues one if there is none.
	CertificateFor(ctx context.Context, key, profile string) (*ca.Certificate, error)
	// Requested returns the newest certificate that someone has asked for. Errors: audit.ErrNotFound.
	Requested(ctx context.Context, key, profile string) (*ca.Certificate, error)
	// CertifyLike issues to a key a certificate with the profile, subject and names of another certificate. Errors: audit.ErrNotFound if
	// the key ever had a certificate.
	CertifyLike(ctx context.Context, key string, like *ca.Certificate) (*ca.Certificate, error)
}

// Validator provides the data for long-term validation; the CA's publisher of CRLs implements it.
type Validator interface {
	// Validation returns the CAs above certificates, and CRLs (DER) for them, as far as they belong to this CA.
	Validation(ctx context.Context, of []*x509.Certificate) (above []*x509.Certificate, lists [][]byte, err error)
}

// Storage reads the rows that the row changes have written.
type Storage interface {
	// Signature finds one by its id. Errors: audit.ErrNotFound.
	Signature(ctx context.Context, id [32]byte) (*Stored, error)
	// SignatureEntry finds the done leaf of a signature by its value. Errors: audit.ErrNotFound.
	SignatureEntry(ctx context.Context, value []byte) (uint64, error)
	// Signatures lists the signatures below a done leaf (0: all), newest first.
	Signatures(ctx context.Context, before uint64, limit int) ([]Made, error)
	// Unstamped counts, by key, the signatures of the [StampableFormats] that have no timestamp. It reads all signatures.
	Unstamped(ctx context.Context) ([]Unstamped, error)
	// Checks lists who has checked a subject, oldest first.
	Checks(ctx context.Context, subject [32]byte) ([]Check, error)
	// Mismatches returns what [PutMismatches] has stored, without the names of the files.
	Mismatches(ctx context.Context, subject [32]byte) ([]admin.Mismatch, error)
	// ReleaseList finds the JSON of a list by its SHA-256. Errors: audit.ErrNotFound.
	ReleaseList(ctx context.Context, hash [32]byte) ([]byte, error)
}

// Config holds the dependencies of a [Signer].
type Config struct {
	Keys      Keys
	CA        Certifier
	Validator Validator
	Ledger    *audit.Ledger
	Storage   Storage
	Policy    func(ctx context.Context, key string) (*Policy, error) // in force; nil: none is
	Users     admin.UserListSource                                   // whom a policy may name as approvers
	Blocked   BlockedKeys                                            // nil: no key is
	Schedules Schedules
	Stamps    Stamps
	// CheckClock is [Authority.CheckClock] of this CA's own time-stamps; it may be nil.
	CheckClock func(ctx context.Context) error
	// StampCertificate is [Authority.Certificate] of these time-stamps; it may be nil.
	StampCertificate func(ctx context.Context) (*x509.Certificate, error)
	Spool            *Spool           // for uploaded files
	API              string           // base of the HTTPS URLs in receipts
	Now              func() time.Time // nil: time.Now
	Log              *slog.Logger     // nil: slog.Default()
}

// BlockedKeys finds a key that was reported as compromised. Errors: audit.ErrNotFound.
type BlockedKeys func(ctx context.Context, spki [32]byte, key crypto.PublicKey) (*ca.BlockedKey, error)

// has reports whether a key is blocked, by the SHA-256 of its SPKI.
func (find BlockedKeys) has(ctx context.Context, spki [32]byte) (bool, error) {
	if find == nil {
		return false, nil
	}

	_, err := find(ctx, spki, nil)
	if errors.Is(err, audit.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// Stamps provides time-stamps (RFC 3161) over signatures.
type Stamps interface {
	// Stamp returns a token with its certificates; url is another authority, "" our own.
	Stamp(ctx context.Context, url string, r timestamp.Request, requester string) ([]byte, error)
}

// Signer signs files.
type Signer struct {
	cfg     Config
	chains  chains
	checks  checkBook
	lists   listCache
	batches batching.Batcher
}

// New creates a signer.
func New(cfg Config) *Signer {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Log == nil {
		cfg.Log = slog.Default()
	}
	return &Signer{cfg: cfg, checks: checkBook{ledger: cfg.Ledger, storage: cfg.Storage, now: cfg.Now}}
}

// Order asks for one signature.
type Order struct {
	Key       string // name
	Statement formats.Statement
	Stamp     bool              // fail unless it gets a time-stamp; see [Order.WithTimestamp]
	NoStamp   bool              // without the time-stamp that it would get by default
	Requester string            // pseudonym, is recorded in the audit log
	Name      string            // of the requester, as a visible signature shows it; see [NameOf]
	Client    string            // address of the requester, or ""; the audit log commits to it
	FileName  string            // of an upload, or ""; likewise
	Claims    map[string]string // of a workload's token
	// Expect is the SHA-256 of the public key that the caller takes for the current version, in hex; "": any.
	Expect string
	// ID names the request: anyone who asks again with it gets the same signature. Zero: a new ID.
	ID [32]byte
	// Grant is the officers' approval of this order, where the policy requires it.
	Grant *admin.Grant
	// Release is the approved list that has this order, in place of a grant.
	Release *Release
	// Checked says that [Signer.CheckUpload] has seen the file, which the audit log is to record even if the policy does not ask for it.
	Checked bool

	// For an uploaded file: the digest of what was sent, and the time that appears in it.
	source [32]byte
	at     time.Time

	whole bool // see [Order.OfMessage]
}

// Signature is a finished signature.
type Signature struct {
	ID  [32]byte
	Key string // name
	// Requester is who asked for the signature, as the audit log names them; [Signer.Find] alone sets it.
	Requester string
	Value     []byte // as [formats.Prepared.Embed] takes it
	Time      time.Time
	Stamped   bool
	Chain     [][]byte // DER, the signer's own first; none for keys without a certificate
	Receipt   audit.Receipt
}

// Made is a signature in a list.
type Made struct {
	Done    uint64
	Key     string
	Format  string
	Digest  [32]byte // SHA-256 of the file
	At      time.Time
	Stamped bool
}

// Stored is a signature that was made, and what for.
type Stored struct {
	PutSignature
	Done uint64
	Leaf []byte
	Open bool // the signature is being made
}

// Begin commits with the intent of a signature. audit.ErrConflict if the request has its signature or is in progress, or if
// the key has signed as often as it may.
type Begin struct {
	ID    [32]byte
	Order [32]byte // digest of what was asked for
	Key   [32]byte // SHA-256 of the key's SPKI
	At    time.Time
	// PerHour and Total bound the signatures of the key in this hour, and in its lifetime; 0: no bound.
	PerHour, Total uint64
}

// PutSignature commits with the done leaf.
type PutSignature struct {
	ID      [32]byte
	Order   [32]byte
	Key     string
	Format  string
	Digest  [32]byte // SHA-256 of the file
	Value   []byte
	Chain   [][]byte
	Stamped bool
	At      time.Time
}

// RowChange marks the types as audit.RowChange; dbstore applies them.
func (Begin) RowChange()        {}
func (PutSignature) RowChange() {}

// NameOf returns the [Order].Name of a caller. Only users and service accounts have a name.
func NameOf(p admin.Principal) string {
	switch p.Kind {
	case admin.ByOfficer, admin.ByServiceAccount:
		return p.Name
	case admin.ByOIDC:
		return cmp.Or(p.User, p.Name)
	}
	return ""
}

// uploaded reports whether the server has made the order's statement from the file itself.
func (o Order) uploaded() bool { return o.source != [32]byte{} }

// digest names all that an order asks for, so that a retry can be distinguished from another order, and officers approve
// exactly this one.
func (o Order) digest() ([32]byte, error) {
	if o.uploaded() {
		return o.source, nil
	}
	text, err := json.Marshal(struct {
		Key       string
		Statement formats.Statement
		Stamp     bool
		NoStamp   bool `json:",omitzero"`
	}{o.Key, o.Statement, o.Stamp, o.NoStamp}, json.Deterministic(true))
	return audit.Digest("signing-order", text), err
}

// Act returns the text that officers sign to allow an order.
func (o Order) Act() (string, error) {
	d, err := o.digest()
	return quorum.SignFileAct(o.Key, o.Statement.Format, [32]byte(o.Statement.Artefact), d), err
}

// Sign makes one signature. When it returns nil, signature and done leaf are durable. Errors: ErrNoKey,
// *refusal.Error, ErrInProgress; hsmstore.ErrUnavailable, hsmstore.ErrBusy, audit.ErrUnavailable, audit.ErrBusy
// (try later).
func (s *Signer) Sign(ctx context.Context, o Order) (*Signature, error) {
	// 1. The same request again gets the same signature.
	digest, err := o.digest()
	if err != nil {
		return nil, fmt.Errorf("encoding the order: %w", err)
	}

	repeatable := o.ID != [32]byte{}
	if !repeatable {
		rand.Read(o.ID[:])
		binary.BigEndian.PutUint64(o.ID[:], uint64(s.cfg.Now().UnixNano())) // keeps the index of requests in order
	} else if again, err := s.earlierSignature(ctx, o.ID, digest); again != nil || err != nil {
		return again, err
	}

	// 2. The key, and whether its policy allows this.
	plan, err := s.plan(ctx, o)
	if err != nil {
		return nil, err
	}

	consent, err := s.consent(ctx, plan, digest)
	if err != nil {
		return nil, err
	}
	if consent.id != ([32]byte{}) {
		o.ID = consent.id
		repeatable = true

		again, err := s.agreedSignature(ctx, plan, o.ID, digest)
		if err != nil {
			return nil, err
		}
		if again != nil {
			return again, nil
		}
	}

	// An approved signature waits for its turn under any load, since a failure would spend their votes in vain.
	if consent.grant == ([32]byte{}) {
		if err := plan.key.CheckLoad(hsmstore.ClassBulk); err != nil {
			return nil, err
		}
	}

	// 3. What exactly the key must sign. A second attempt under a signed approval has the time of the first, but counts now.
	now := plan.at
	if err := plan.takeSignedApprovals(); err != nil {
		return nil, err
	}
	d, err := s.draft(ctx, plan)
	if err != nil {
		return nil, err
	}

	// 4. Through the signing path. The signature is counted and the request stored before the HSM is called.
	quota := batching.Quota{Counter: plan.versions.Counter, PerHour: plan.policy.PerHour, Total: plan.policy.Total}
	var counted audit.RowChange = batching.Spend{Quota: quota, Uses: 1, At: now}
	if repeatable {
		counted = Begin{ID: o.ID, Order: digest, Key: quota.Counter, At: now, PerHour: quota.PerHour, Total: quota.Total}
	}

	request := hsmstore.SignRequest{Op: plan.op, Message: d.message(), Evidence: [32]byte(o.Statement.Artefact), Requester: o.Requester,
		Class: hsmstore.ClassBulk, Grant: consent.grant, Checked: consent.checked, Private: o.private(),
		SignedApproval: plan.signedApprovals[0], RowChanges: []audit.RowChange{counted}}
	op, err := plan.key.Begin(ctx, request)
	if errors.Is(err, audit.ErrConflict) {
		if again, rerr := s.agreedSignature(ctx, plan, o.ID, digest); again != nil || rerr != nil { // another request was faster
			return again, rerr
		}
		return nil, plan.quotaSpent()
	}
	if err != nil {
		return nil, err
	}
	defer op.Close() // without Commit: failed or orphan; the signature is never released

	raw, err := op.SignMessage(rand.Reader, op.Message(), nil)
	if err == nil {
		raw, err = plan.withSecond(ctx, request, raw)
	}
	if err != nil {
		return nil, fmt.Errorf("signing %s: %w", o.Statement.Format, err)
	}

	// 5. The finished signature, read back as a verifier would, with its time-stamp.
	value, err := d.finish(raw)
	if err == nil && plan.stamp {
		value, err = d.stamped(ctx, s.cfg.Stamps, plan.policy.StampURL, o.Requester)
	}
	if err != nil {
		return nil, err
	}

	row := PutSignature{
		ID:      o.ID,
		Order:   digest,
		Key:     o.Key,
		Format:  o.Statement.Format,
		Digest:  [32]byte(o.Statement.Artefact),
		Value:   value,
		Chain:   d.chain(),
		Stamped: plan.stamp,
		At:      plan.at,
	}

	done, err := op.Commit(ctx, audit.Done{Artefact: sha256.Sum256(value)}, row)
	if err != nil {
		return nil, fmt.Errorf("recording the signature: %w", err)
	}

	return s.signature(row, done.Index, done.Bytes), nil
}

// earlierSignature finds the signature that a request got before, nil if it has none.
func (s *Signer) earlierSignature(ctx context.Context, id, order [32]byte) (*Signature, error) {
	was, err := s.cfg.Storage.Signature(ctx, id)
	if errors.Is(err, audit.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("looking for an earlier request: %w", err)
	}

	switch {
	case was.Order != order:
		return nil, refusal.New(refusal.SigningKeyReused, "Idempotency-Key",
			"the key was used for another request; a new request needs a new key")
	case was.Open:
		return nil, ErrInProgress
	case was.Value == nil:
		return nil, nil // the earlier attempt failed
	}

	return s.signature(was.PutSignature, was.Done, was.Leaf), nil
}

func (s *Signer) signature(row PutSignature, done uint64, leaf []byte) *Signature {
	return &Signature{ID: row.ID, Key: row.Key, Value: row.Value, Time: row.At, Stamped: row.Stamped, Chain: row.Chain,
		Receipt: audit.Receipt{Origin: s.cfg.Ledger.Origin(), Index: done, Leaf: leaf, ProofURL: s.proofURL(done)}}
}

// Find returns a signature by the id of its request. Errors: audit.ErrNotFound, ErrInProgress.
func (s *Signer) Find(ctx context.Context, id [32]byte) (*Signature, error) {
	was, err := s.cfg.Storage.Signature(ctx, id)
	if err != nil {
		return nil, err
	}
	if was.Open {
		return nil, ErrInProgress
	}
	if was.Value == nil {
		return nil, audit.ErrNotFound
	}

	sig := s.signature(was.PutSignature, was.Done, was.Leaf)
	sig.Requester, err = s.requester(ctx, was.Done)
	return sig, err
}

// requester returns the requester of the intent that a done entry closes.
func (s *Signer) requester(ctx context.Context, done uint64) (string, error) {
	closing, err := s.cfg.Ledger.Leaf(ctx, done)
	if err != nil {
		return "", fmt.Errorf("reading the entry of a signature: %w", err)
	}
	intent, err := s.cfg.Ledger.Leaf(ctx, closing.Closes)
	if err != nil {
		return "", fmt.Errorf("reading the intent of a signature: %w", err)
	}
	who, _ := intent.Get(audit.TagRequester)
	return string(who), nil
}

// plan is an order that the key's policy allows.
type plan struct {
	key             *hsmstore.Key // the current version
	versions        versions.Signing
	policy          *Policy
	frame           formats.Frame
	order           Order
	op              audit.Op
	at              time.Time
	stamp           bool
	signedApprovals [2]*approvalterms.SignedApproval // for the message, and for a second text; nil: none
}

// Check reports whether an order could be signed, and whether officers must approve it first. Nothing is signed. Errors: as
// for [Signer.Sign].
func (s *Signer) Check(ctx context.Context, o Order) (approval bool, err error) {
	p, err := s.plan(ctx, o)
	if err != nil {
		return false, err
	}
	return p.policy.Approval, nil
}

func (s *Signer) plan(ctx context.Context, o Order) (*plan, error) {
	all, err := s.find(ctx, o.Key, o.at)
	if errors.Is(err, hsmstore.ErrNoKey) {
		return nil, s.noKey(o.Key, err)
	}
	if err != nil {
		return nil, err
	}

	key := all.Current
	if o.Expect != "" && !strings.EqualFold(o.Expect, fmt.Sprintf("%x", key.SPKIHash())) {
		return nil, refusal.New(refusal.AgainstPolicy, "/key", "key %s was rotated; read its public key again, or restart the agent", o.Key)
	}
	if err := CanSign(key.Purpose(), key.Algorithm()); err != nil {
		return nil, refusal.New(refusal.AgainstPolicy, "/key", "key %s: %v; have officers generate another one", o.Key, err)
	}

	blocked, err := s.cfg.Blocked.has(ctx, key.SPKIHash())
	if err != nil {
		return nil, err
	}
	if blocked {
		return nil, refusal.New(refusal.AgainstPolicy, "/key", "key %s is blocked as compromised; have the officers rotate it", o.Key)
	}

	p := &plan{key: key, versions: all, order: o, at: s.cfg.Now().UTC().Truncate(time.Second), op: audit.OpCode}
	if !o.at.IsZero() {
		p.at = o.at
	}

	switch key.Purpose() {
	case audit.PurposeDocument:
		p.op = audit.OpCMS
		if o.Statement.Format == "xml" {
			p.op = audit.OpXML
		}
	case audit.PurposeOpenPGP:
		p.op = audit.OpOpenPGP
	case audit.PurposeDigest:
		p.op = audit.OpDigest
	}

	if p.frame, err = o.frame(key); err != nil {
		return nil, err
	}
	if !slices.Contains(signs[key.Purpose()], o.Statement.Format) {
		return nil, refusal.New(refusal.AgainstPolicy, "/key",
			"key %s is for %s and does not sign %s; chancery key list shows the available keys", o.Key, key.Purpose(), o.Statement.Format)
	}
	if err := checkFormat(o.Key, key, o.Statement.Format, "/statement/format"); err != nil {
		return nil, err
	}

	if _, isText := p.frame.(*formats.Text); !isText {
		if err := checkHash(o.Key, key, formats.Hashes[o.Statement.Hash]); err != nil {
			return nil, err
		}
	} else if keyalg.HasOtherHash(key.Algorithm()) {
		return nil, refusal.New(refusal.AgainstPolicy, "/key",
			"key %s is %s; the format %s needs a key whose algorithm names no hash", o.Key, key.Algorithm(), o.Statement.Format)
	}

	if p.policy, err = s.policy(ctx, o.Key); err != nil {
		return nil, err
	}

	p.stamp = s.wantsStamp(ctx, key, p.policy, o, o.Statement.Format)
	if _, takes := p.frame.(*formats.CMS); p.stamp && !takes { // before it counts as a signature
		return nil, refusal.New(refusal.AgainstPolicy, "/timestamp",
			"signatures of the format %s have no place for a time-stamp, which the request or the policy of key %s requires",
			o.Statement.Format, o.Key)
	}

	if err := p.policy.permits(o, p.at); err != nil {
		return nil, err
	}

	// Found out any later, this would waste the votes, and leave a signature in the audit log that nobody got.
	return p, s.checkOwnStamps(ctx, p)
}

// checkOwnStamps refuses a signature whose time-stamp this CA could not make now. Errors: ErrNoStamps, ErrClock.
func (s *Signer) checkOwnStamps(ctx context.Context, p *plan) error {
	switch {
	case !p.stamp || p.policy.StampURL != "":
		return nil
	case !s.hasStampKey(keyalg.IsMLDSA(p.key.Algorithm())):
		return ErrNoStamps
	case s.cfg.CheckClock == nil:
		return nil
	}
	return s.cfg.CheckClock(ctx)
}

// CheckStatement checks that a statement fits its format. Errors: *refusal.Error.
func CheckStatement(s formats.Statement) error { _, err := frameOf(s); return err }

// frameOf builds the data to sign for a statement.
func frameOf(s formats.Statement) (formats.Frame, error) {
	if s.Format == Digest {
		_, err := s.Check(Digest)
		if err != nil {
			err = refusal.New(refusal.BadStatement, "/digest", "%v", err)
		}
		return &formats.Bare{Digest: s.Digest}, err
	}

	format := registry.ByName(s.Format)
	if format == nil {
		return nil, refusal.New(refusal.BadStatement, "/statement/format", "there is no format %q; allowed: %v",
			audit.Text(s.Format, 32), registry.Names())
	}

	frame, err := format.Frame(s)
	if err != nil {
		return nil, refusal.New(refusal.BadStatement, "/statement", "%v", err)
	}

	return frame, nil
}

// policy returns a key's policy; most keys have none.
func (s *Signer) policy(ctx context.Context, key string) (*Policy, error) {
	if s.cfg.Policy != nil {
		if p, err := s.cfg.Policy(ctx, key); p != nil || err != nil {
			return p, err
		}
	}
	return &Policy{}, nil
}

func (p *Policy) quota() string {
	switch {
	case p.PerHour > 0 && p.Total > 0:
		return fmt.Sprintf(": %d an hour, %d in all", p.PerHour, p.Total)
	case p.PerHour > 0:
		return fmt.Sprintf(": %d an hour; try again in the next one", p.PerHour)
	}
	return fmt.Sprintf(": %d in all; officers can change that", p.Total)
}

// certificate returns the current certificate of a key, with its chain: this CA's own certificate, or a certificate that officers supplied
// from another CA. Errors: *refusal.Error if the certificate has expired.
func (s *Signer) certificate(ctx context.Context, p *plan) ([]*x509.Certificate, error) {
	if foreign, err := p.policy.chain(); err != nil {
		return nil, err
	} else if len(foreign) > 0 {
		if !bytes.Equal(foreign[0].RawSubjectPublicKeyInfo, p.key.SPKI()) {
			err = refusal.New(refusal.AgainstPolicy, "/key",
				"the certificate in the policy of key %s is for another key; officers must correct it",
				p.order.Key)
		}
		if err == nil && p.key.Purpose() == audit.PurposeCode && !slices.Contains(foreign[0].ExtKeyUsage, x509.ExtKeyUsageCodeSigning) {
			err = refusal.New(refusal.AgainstPolicy, "/key",
				"the certificate in the policy of key %s is not for signing code; officers must supply one that is", p.order.Key)
		}

		if c := foreign[0]; err == nil && (p.at.Before(c.NotBefore) || p.at.After(c.NotAfter)) {
			err = refusal.New(refusal.AgainstPolicy, "/key",
				"the certificate of key %s is valid from %s to %s; officers must supply a new one",
				p.order.Key, c.NotBefore.Format(time.DateOnly), c.NotAfter.Format(time.DateOnly))
		}

		return foreign, err
	}

	if p.key.Purpose() == audit.PurposeDigest { // anyone who uses the key asks for its certificates
		c, err := s.requested(ctx, p)
		switch {
		case errors.Is(err, audit.ErrNotFound), err == nil && p.at.After(c.NotAfter):
			return nil, nil
		case err != nil:
			return nil, fmt.Errorf("certificate of key %s: %w", p.order.Key, err)
		}
		return s.chains.parse(p.order.Key, c)
	}

	c, err := s.cfg.CA.CertificateFor(ctx, p.key.Name(), cmp.Or(p.policy.Profile, keyProfiles[p.key.Purpose()]))
	if err != nil {
		return nil, fmt.Errorf("certificate of key %s: %w", p.order.Key, err)
	}

	return s.chains.parse(p.order.Key, c)
}
