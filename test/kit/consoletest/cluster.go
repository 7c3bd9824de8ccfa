package consoletest

import (
	"context"
	"crypto/sha256"
	"fmt"
	"sync"
	"time"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/admin"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/revocation"
	"chancery/hsmstore"
	"chancery/hsmstore/doctor"
	"chancery/hsmstore/drift"
	"chancery/hsmstore/hsmapi"
	"chancery/hsmstore/protocol"
	"chancery/internal/dn"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
	"chancery/ops/cas"
	"chancery/ops/health"
)

// fakeCluster does what people ask of it to the members and keys of a fixture.
type fakeCluster struct {
	f     *Fixture
	mu    sync.Mutex
	did   []string
	drift *hsmstore.Drift
	stats map[string]hsmstore.HSMStats
}

func (c *fakeCluster) Stats() (out hsmstore.Stats) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, m := range c.f.HSMs {
		out.HSMs = append(out.HSMs, hsmstore.HSMSnapshot{HSMStatus: m, HSMStats: c.stats[m.Name]})
	}
	return out
}

// CountSignatures counts signatures of a member that took about a millisecond.
func (c *fakeCluster) CountSignatures(member string, n uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.stats[member]
	s.Latency[3] += n
	s.Latency[6] += n / 50
	c.stats[member] = s
}

func (c *fakeCluster) LastDrift() (hsmstore.Drift, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.drift == nil {
		return hsmstore.Drift{}, false
	}
	return *c.drift, true
}

func (c *fakeCluster) Verify(context.Context) (hsmstore.Drift, error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.drift = &hsmstore.Drift{
		At: c.f.Clock(), Asked: []string{"hsm-a", "hsm-b"}, Unasked: []string{"hsm-c"}, Findings: []hsmstore.Finding{
			{
				Kind: drift.Absent, Key: "release-signing", HSM: "hsm-b", Detail: "the token does not hold it",
				Remedy: "repair the key on this HSM; on a native HSM, restore it with the vendor's tools and then restart the server",
			},
		},
	}

	return *c.drift, nil
}

func (c *fakeCluster) act(what, name, reason string, to hsmstore.State) error {
	c.mu.Lock()
	defer c.mu.Unlock()

	for i, m := range c.f.HSMs {
		if m.Name == name {
			c.did = append(c.did, what+" "+name+" "+reason)
			members := append([]hsmstore.HSMStatus{}, c.f.HSMs...)
			members[i].State, members[i].Since = to, c.f.Clock()
			c.f.HSMs = members
			return nil
		}
	}

	return fmt.Errorf("%w: %s", hsmstore.ErrNoHSM, name)
}

func (c *fakeCluster) Drain(_ context.Context, name, reason string, force bool) error {
	if name == "hsm-a" && !force {
		return fmt.Errorf("%w: member hsm-a is the only one that can sign with key root now", hsmstore.ErrStanding)
	}
	return c.act("drain", name, reason, hsmstore.Out)
}

func (c *fakeCluster) Fence(_ context.Context, name, reason string) error {
	return c.act("fence", name, reason, hsmstore.Fenced)
}

func (c *fakeCluster) Admit(_ context.Context, name, reason string) error {
	return c.act("admit", name, reason, hsmstore.Up)
}

func (c *fakeCluster) Deactivate(_ context.Context, name, reason string) error {
	return c.act("deactivate", name, reason, hsmstore.Inactive)
}

func (c *fakeCluster) Activate(_ context.Context, name, reason string, _ time.Duration) (hsmstore.Collection, error) {
	return hsmstore.Collection{}, c.act("activate", name, reason, hsmstore.Inactive)
}

func (c *fakeCluster) Collecting() []hsmstore.Collection {
	return []hsmstore.Collection{
		{
			ID: "c1", HSM: "vault", Sets: []hsmstore.ShareSet{{Threshold: 2}}, Have: []string{"ada"},
			Expires: c.f.Clock().Add(10 * time.Minute), Minutes: 30, Reason: "new root",
		}, {ID: "c2", HSM: "desk", Device: true, Expires: c.f.Clock().Add(time.Minute)},
	}
}

func (c *fakeCluster) Attributes(_ context.Context, key string) (out []hsmstore.HSMAttributes, _ error) {
	for _, k := range c.f.Keys {
		if k.Name == key {
			for _, m := range k.Members {
				out = append(out, hsmstore.HSMAttributes{
					HSM: m, GivenUp: []string{"SIGN_RECOVER", "SUBJECT"}, Objects: []hsmstore.TokenObject{
						{Label: "chancery:" + key, Attributes: []string{"SENSITIVE=true", "EXTRACTABLE=true"}},
					},
				})
			}
		}
	}

	return out, nil
}

func (c *fakeCluster) InspectKey(_ context.Context, member string, _ []byte, label string) (hsmstore.AdoptReport, error) {
	if label == "none" {
		return hsmstore.AdoptReport{}, fmt.Errorf("%w: the token has no such key", hsmstore.ErrNoKey)
	}
	return hsmstore.AdoptReport{
		HSM: member, Object: hsmstore.TokenObject{KeyType: "RSA", SPKI: []byte("old")}, Algorithms: []string{"RSA-3072"},
		Weak: []string{"DECRYPT=true"},
	}, nil
}

func (c *fakeCluster) change(what, key, reason string, to hsmstore.KeyState) error {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.did = append(c.did, what+" "+key+" "+reason)
	keys := append([]hsmstore.KeyInfo{}, c.f.Keys...)
	for i := range keys {
		if keys[i].Name == key {
			keys[i].State = to
		}
	}

	c.f.Keys = keys
	return nil
}

func (c *fakeCluster) Disable(_ context.Context, key, reason string) error {
	return c.change("disable", key, reason, hsmstore.KeyDisabled)
}

func (c *fakeCluster) Enable(_ context.Context, key, reason string) error {
	return c.change("enable", key, reason, hsmstore.KeyUsable)
}

func (c *fakeCluster) Describe(_ context.Context, key, text string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.did = append(c.did, "describe "+key+" "+text)
	return nil
}

// Done lists what the cluster was asked to do.
func (c *fakeCluster) Done() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return append([]string{}, c.did...)
}

// fakeTokens has one token that could join.
type fakeTokens struct{ f *Fixture }

func (fakeTokens) Candidates(context.Context) ([]string, error) { return []string{"hsm-d"}, nil }

func (fakeTokens) Candidate(_ context.Context, name string) (admin.HSMParameters, error) {
	if name != "hsm-d" {
		return admin.HSMParameters{}, fmt.Errorf("%w: member %s is in the cluster already", hsmstore.ErrStanding, name)
	}
	return admin.HSMParameters{
		Name: name, Serial: "1d44", Label: "chancery-d", Manufacturer: "Vendor", Model: "Net 3", Firmware: "3.12", ProbeKey: "probe-hsm-d",
		Module: "/usr/lib/vendor.so", Replication: "wrap",
	}, nil
}

func (fakeTokens) Doctor(_ context.Context, name string) (doctor.Diagnosis, error) {
	d := doctor.Diagnosis{
		HSM: name, OK: name != "hsm-c", Steps: []protocol.Step{
			{Name: "module", OK: true, Detail: "/usr/lib/vendor.so"}, {Name: "login", OK: true, Call: "C_Login"},
			{Name: "keys", Skipped: true, Detail: "none yet"},
		},
	}
	if name == "hsm-c" {
		d.Steps = append(d.Steps, protocol.Step{
			Name: "signature", Call: "C_Sign", Code: "CKR_DEVICE_ERROR", Detail: "it gave none", Cause: "the HSM is broken",
			Next: "look at its own log",
		})
	}

	return d, nil
}

type fakeBackups struct{ f *Fixture }

func (b fakeBackups) RecipientStatuses(context.Context) ([]hsmstore.RecipientStatus, error) {
	old := hsmstore.RecipientRecord{Name: "old", Serial: "cd34", Removed: true}
	return []hsmstore.RecipientStatus{b.f.Backup.RecipientStatus, {RecipientRecord: old}}, nil
}

func (fakeBackups) BackupHolders(context.Context, hsmstore.KeyID) ([]string, error) {
	return []string{"far"}, nil
}

func (b fakeBackups) Manifest(_ context.Context, name string) (hsmapi.BackupManifest, error) {
	if name != "far" {
		return hsmapi.BackupManifest{}, fmt.Errorf("%w: %s", hsmstore.ErrNoRecipient, name)
	}
	if b.f.BackupFault != nil {
		return hsmapi.BackupManifest{}, b.f.BackupFault
	}
	b.f.Backup.Manifest = health.Entry{Index: 11, At: Start}
	return hsmapi.BackupManifest{Name: "far-1", Manifest: []byte("{}"), Proof: []byte("proof")}, nil
}

func (b fakeBackups) ConfirmVendorBackup(_ context.Context, key, _ string) error {
	b.f.VendorBackups = map[string]bool{key: true}
	return nil
}

func (b fakeBackups) Verify(_ context.Context, name string) ([]hsmstore.BackupCheck, error) {
	if name != "far" {
		return nil, fmt.Errorf("%w: %s", hsmstore.ErrNoRecipient, name)
	}
	return b.f.BackupChecks, b.f.BackupFault
}

// fakeHierarchy has a root and an issuer below it.
type fakeHierarchy struct{}

func (fakeHierarchy) Issuers(context.Context) ([]ca.IssuerInfo, error) {
	_, cert := SigningCA()
	return []ca.IssuerInfo{
		{
			Name: "issuing", Parent: "root", Key: "issuing", DER: cert.Raw, Entry: 3, Default: true, OCSP: "ocsp-issuing",
			Cross: []ca.CrossCertificate{{By: "root"}, {}}, Ends: cert.NotAfter.Add(-time.Hour),
		}, {
			Name: "root", Parent: "root", Key: "root", DER: cert.Raw,
			Subordinates: []ca.Subordinate{{Name: "mesh", Parent: "root", Cert: cert}},
		},
	}, nil
}

func (fakeHierarchy) CRL(_ context.Context, issuer string, _ uint64, _ bool) (*revocation.Published, error) {
	if issuer != "issuing" {
		return nil, &refusal.Error{Code: refusal.NotFound}
	}
	return &revocation.Published{Number: 1042, NextUpdate: Start.AddDate(0, 0, 7)}, nil
}

func (fakeHierarchy) Rotation(_ context.Context, issuer string) ([]cas.RotationStep, error) {
	return []cas.RotationStep{
		{
			What: phrase.Plain("new issuer issuing-2 under root"), State: "next",
			Action: admin.MakeIssuer, Parameters: admin.IssuerParameters{
				Name: "issuing-2", Parent: "root", Profile: "issuing", Subject: dn.Name{{Type: dn.CN, Value: "x"}}, Algorithm: "P-256",
			},
		}, {What: phrase.Plain("the last certificate of issuing ends"), State: "later", When: Start.AddDate(0, 3, 0)},
	}, nil
}

// fakeActs names the act of anything.
type fakeActs struct{}

func (fakeActs) Derive(action string, parameters []byte) ([]string, error) {
	return []string{fmt.Sprintf("%s %x", action, sha256.Sum256(parameters))}, nil
}

// Events implements audit.FindStorage.
func (l *fakeLedger) Events(_ context.Context, below uint64, limit int) (out []audit.StoredLeaf, _ error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := min(below, uint64(len(l.Raw))); i > 0 && len(out) < limit; i-- {
		if leaf, err := audit.DecodeLeaf(l.Raw[i-1]); err == nil && leaf.Kind == audit.KindEvent {
			out = append(out, audit.StoredLeaf{Index: i - 1, Kind: leaf.Kind, Closes: audit.NoIndex, Bytes: l.Raw[i-1]})
		}
	}
	return out, nil
}

// Leaves implements audit.FindStorage.
func (l *fakeLedger) Leaves(ctx context.Context, from, to uint64, fn func(uint64, []byte) error) error {
	return l.entries(ctx, from, to, fn)
}

func (l *fakeLedger) FindQuickly(ctx context.Context, below uint64, f audit.Filter, limit int) (audit.FoundPage, error) {
	return audit.Find(ctx, l, l.Head().Size, below, f, limit, time.Second)
}

// tree returns the tree of the first entries, as hashes in the order of package tlog.
func (l *fakeLedger) tree(size uint64) (stored []tlog.Hash, root tlog.Hash) {
	l.mu.Lock()
	defer l.mu.Unlock()

	read := tlog.HashReaderFunc(func(at []int64) (out []tlog.Hash, _ error) {
		for _, i := range at {
			out = append(out, stored[i])
		}
		return out, nil
	})

	for i, leaf := range l.Raw[:size] {
		more, err := tlog.StoredHashesForRecordHash(int64(i), audit.LeafHash(leaf), read)
		if err != nil {
			panic(err)
		}
		stored = append(stored, more...)
	}

	root, err := tlog.TreeHash(int64(size), read)
	if err != nil {
		panic(err)
	}

	return stored, root
}

func (fakeTokens) BackupNames() ([]string, error) { return []string{"spare"}, nil }

func (t fakeTokens) BackupCandidate(_ context.Context, name string) (admin.RecipientParameters, error) {
	return admin.RecipientParameters{Name: name, Serial: "5e71a1"}, t.f.BackupFault
}
