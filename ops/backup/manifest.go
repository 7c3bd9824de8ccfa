package backup

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/adopt"
	"chancery/ca/lostissuer"
	"chancery/feature"
	"chancery/hsmstore"
	"chancery/internal/certfile"
	"chancery/internal/exit"
)

// The versions of manifests. This program reads both and writes the second.
const (
	keysOnlyVersion = 1 // without policies, service accounts and ACME accounts
	manifestVersion = 2
)

// Document is all that a restore needs besides the recipient's token and the officers: a JSON file, bytes in base64. Apart from names and
// policies it holds nothing confidential: its blobs can be unwrapped only in the recipient's token. Its SHA-256 is recorded in the audit
// log (OpBackup), and the proof of that entry, signed by the audit log's checkpoint key, is stored beside it.
type Document struct {
	Version    int               `json:"version"`
	Made       time.Time         `json:"made"`
	Ledger     string            `json:"ledger"` // hex of the audit log id
	Origin     string            `json:"origin"`
	Genesis    []byte            `json:"genesis"`    // leaf 0
	Checkpoint string            `json:"checkpoint"` // the newest signed one
	UserLists  admin.History     `json:"rosters"`
	UserList   *quorum.UserList  `json:"roster,omitempty"` // of a manifest from before user lists could change
	Recipient  ManifestRecipient `json:"recipient"`
	Keys       []manifestKey     `json:"keys"`
	LeftOut    map[string]string `json:"left_out"` // keys that no backup holds, and why
	Issuers    []manifestIssuer  `json:"issuers"`  // parents first

	Replacement []byte `json:"replacement,omitempty"` // the newest OpReplace leaf, whose key signs the checkpoints

	Keyless []lostissuer.Record `json:"keyless_issuers,omitempty"` // the CAs that an earlier restore could not recover
	Blocked []manifestBlocked   `json:"blocked_keys,omitempty"`

	Policies        []manifestPolicy         `json:"policies,omitempty"`         // in force
	ServiceAccounts []manifestServiceAccount `json:"service_accounts,omitempty"` // with access

	// Features has the members that follow: one for each [feature.ManifestMember] whose list is not empty.
	Features jsontext.Value `json:",embed"`
}

// ManifestRecipient is the token that can unwrap the keys of a manifest.
type ManifestRecipient struct {
	Name   string `json:"name"`
	Serial string `json:"serial"`
	Label  string `json:"label"`
}

type manifestKey struct {
	ID            string             `json:"id"` // hex, CKA_ID
	Name          string             `json:"name"`
	Purpose       string             `json:"purpose"`
	Algorithm     string             `json:"algorithm"`
	SPKI          []byte             `json:"spki"` // DER
	Subject       []byte             `json:"subject,omitempty"`
	State         hsmstore.KeyState  `json:"state"`
	CreationEntry uint64             `json:"birth"` // audit log entry
	Description   string             `json:"description,omitempty"`
	Pinned        bool               `json:"pinned,omitzero"` // HSMs that join get no copy
	Way           int                `json:"way"`
	Mechanism     string             `json:"mechanism"` // wrapping mechanism, human-readable
	KEK           hsmstore.BackupKEK `json:"kek"`       // on the token
	Blob          []byte             `json:"blob"`
}

type manifestIssuer struct {
	Name        string `json:"name"`
	Key         string `json:"key"`
	Parent      string `json:"parent"` // its own name for a root
	Certificate []byte `json:"certificate"`
	CRL         []byte `json:"crl,omitempty"` // the newest
	CRLNumber   uint64 `json:"crl_number"`    // the last number assigned

	Adopted bool     `json:"adopted,omitzero"` // the issuer came from another CA; the rest is as in ca.Adoption
	Above   [][]byte `json:"above,omitempty"`
	Points  []string `json:"points,omitempty"`

	Shards map[uint64][]byte `json:"shards,omitempty"` // the newest CRLs of the shards from 1 on that are renewed

	Revoked []manifestRevocation `json:"revoked,omitzero"` // if not nil, it replaces the entries of the CRLs

	Cross []manifestCross `json:"cross_certificates,omitempty"`

	Subordinates []manifestSubordinate `json:"subordinates,omitempty"` // the subordinate CAs that it has signed
}

// manifestSubordinate is a certificate of a CA whose key is elsewhere.
type manifestSubordinate struct {
	Name        string `json:"name"`
	Certificate []byte `json:"certificate"`
}

// manifestCross is a ca.CrossCertificate.
type manifestCross struct {
	By          string   `json:"by,omitempty"`
	Certificate []byte   `json:"certificate"`
	Above       [][]byte `json:"above,omitempty"`
}

type manifestRevocation struct {
	Serial []byte    `json:"serial"`
	Shard  uint64    `json:"shard,omitzero"`
	Reason string    `json:"reason"`
	At     time.Time `json:"at"`
	Since  time.Time `json:"since,omitzero"` // of a compromise
}

// revocations returns nil if the CRLs list them.
func (i manifestIssuer) revocations() ([]ca.CarryRevocation, error) {
	if i.Revoked == nil {
		return nil, nil
	}

	const aACompromise = 10 // the last reason of RFC 5280 §5.3.1; an adopted CA may have used any
	reasons := map[string]ca.Reason{}
	for r := range ca.Reason(aACompromise + 1) {
		reasons[r.String()] = r
	}

	out := []ca.CarryRevocation{}
	for _, r := range i.Revoked {
		reason, ok := reasons[r.Reason]
		if !ok {
			return nil, fmt.Errorf("issuer %s: %q is not a reason for revocation", i.Name, audit.Text(r.Reason, 40))
		}
		out = append(out, ca.CarryRevocation{Serial: r.Serial, Shard: r.Shard, Reason: reason, At: r.At, Since: r.Since})
	}

	return out, nil
}

// manifestBlocked is a subject's key that can no longer be certified.
type manifestBlocked struct {
	Key    string    `json:"key"` // SHA-256 of its SPKI, hex
	Reason string    `json:"reason"`
	At     time.Time `json:"at"`
}

// Manifest is a manifest that was verified.
type Manifest struct {
	Document
	Hash            [32]byte
	leaf0           audit.Leaf
	LedgerID        audit.LedgerID
	LastCheckpoint  string // newest checkpoint by a key of leaf 0, which a successor names
	Size            uint64 // of the audit log, from the proof
	Revoked         int    // certificates on the CRLs
	WrappedKeys     []hsmstore.BackupKey
	RestoredIssuers []adopt.RestoredIssuer
	BlockedKeys     []ca.BlockedKey
	Replaced        string // when HSMs were replaced and which key the officers named, or ""

	parts []featurePart
}

// encode returns the bytes of a manifest, whose hash the audit log records.
func (m *Document) encode() ([]byte, error) {
	return json.Marshal(m, json.Deterministic(true), jsontext.WithIndent("  "))
}

// decode is the inverse of [Document.encode]. It verifies nothing.
func decode(features feature.List, text []byte) (_ *Manifest, err error) {
	m := &Manifest{Hash: sha256.Sum256(text)}
	if err := json.Unmarshal(text, &m.Document, json.RejectUnknownMembers(true)); err != nil {
		return nil, err
	}
	if m.parts, err = decodeFeatures(features, m.Features); err != nil {
		return nil, err
	}
	return m, nil
}

// Open checks a manifest against its proof and against itself. It needs all features of the program, whether they are on or not.
func Open(features feature.List, text, proof []byte) (*Manifest, error) {
	m, err := decode(features, text)
	if err != nil {
		return nil, fmt.Errorf("it is not a manifest of version %d or older: %w", manifestVersion, err)
	}
	if m.Version < keysOnlyVersion || m.Version > manifestVersion {
		return nil, fmt.Errorf("its version is %d, this program reads up to %d; use the program that wrote it", m.Version, manifestVersion)
	}

	// 1. Entry 0 is self-verifying, and names checkpoint keys and officers.
	leaf0, origin, spkis, err := audit.OpenGenesis(m.Genesis)
	if err != nil {
		return nil, fmt.Errorf("leaf 0: %w", err)
	}
	m.leaf0, m.LedgerID = leaf0, leaf0.Ledger
	if m.Ledger != hex.EncodeToString(leaf0.Ledger[:]) || m.Origin != origin {
		return nil, fmt.Errorf("it names audit log %s, but entry 0 belongs to %s", audit.Text(m.Origin, 100), origin)
	}

	if m.UserList != nil && len(m.UserLists.Base.Officers) == 0 {
		m.UserLists.Base = *m.UserList
	}

	first, _ := leaf0.Hash(audit.TagRoster)
	if _, err := m.UserLists.CheckChain(first); err != nil {
		return nil, err
	}

	var lastOfFirstKeys string
	if m.Replacement != nil {
		named, err := (&admin.Replacement{Entry: m.Replacement, Officers: m.UserLists}).Open(leaf0)
		if err != nil {
			return nil, err
		}
		if _, err := audit.OpenCheckpoint(named.Checkpoint, origin, spkis); err != nil {
			return nil, fmt.Errorf("the last checkpoint before its HSMs were replaced: %w", err)
		}
		spkis, lastOfFirstKeys, m.Replaced = [][]byte{named.SPKI}, named.Checkpoint, named.String()
	}

	// 2. The audit log's key attests that the audit log holds the manifest's hash.
	p, err := audit.OpenProof(proof, origin, spkis)
	if err != nil {
		return nil, err
	}

	recorded, _ := p.Leaf.Hash(audit.TagManifest)
	recipient, _ := p.Leaf.Get(audit.TagRecipient)
	switch {
	case p.Leaf.Ledger != leaf0.Ledger || p.Leaf.Kind != audit.KindEvent || p.Leaf.Op != audit.OpBackup:
		return nil, errors.New("the proof is not for a backup of this audit log")
	case recorded != m.Hash:
		return nil, fmt.Errorf("its SHA-256 is %x, the audit log recorded %x: it was changed, or the proof belongs to another manifest",
			m.Hash, recorded)
	case string(recipient) != m.Recipient.Name:
		return nil, errors.New("the proof is for another recipient")
	}

	if _, err := audit.OpenCheckpoint(m.Checkpoint, origin, spkis); err != nil {
		return nil, err
	}

	m.LastCheckpoint, m.Size = cmp.Or(lastOfFirstKeys, p.Checkpoint.Note), p.Checkpoint.Size
	return m, m.decodeContents()
}

// decodeContents returns keys and issuers in the form in which they are restored.
func (m *Manifest) decodeContents() error {
	seen := map[string]bool{}
	spkis := map[string][]byte{}
	for _, k := range m.Document.Keys {
		purpose, err := audit.ParsePurpose(k.Purpose)
		if err != nil {
			return fmt.Errorf("key %s: %w", audit.Text(k.Name, 64), err)
		}

		id, err := hex.DecodeString(k.ID)
		if err != nil || len(id) != len(hsmstore.KeyID{}) || seen[k.ID] || spkis[k.Name] != nil {
			return fmt.Errorf("key %s: its id is not 32 hex digits, or its id or name appears twice", audit.Text(k.Name, 64))
		}

		seen[k.ID], spkis[k.Name] = true, k.SPKI
		b := hsmstore.BackupKey{
			ID:            hsmstore.KeyID(id),
			Name:          k.Name,
			Purpose:       purpose,
			Algorithm:     k.Algorithm,
			SPKI:          k.SPKI,
			Subject:       k.Subject,
			State:         k.State,
			CreationEntry: k.CreationEntry,
			Description:   k.Description,
			Confined:      k.Pinned,
			Way:           k.Way,
			KEK:           k.KEK,
			Blob:          k.Blob,
		}

		if err := b.Check(); err != nil {
			return err
		}
		m.WrappedKeys = append(m.WrappedKeys, b)
	}

	certs := map[string]*x509.Certificate{}
	for _, i := range m.Document.Issuers {
		cert, err := certfile.Parse(i.Certificate)
		if err != nil {
			return fmt.Errorf("issuer %s: %w", audit.Text(i.Name, 64), err)
		}
		certs[i.Name] = cert

		r := adopt.RestoredIssuer{
			Name:      i.Name,
			KeyName:   i.Key,
			Parent:    i.Parent,
			DER:       i.Certificate,
			CRL:       i.CRL,
			CRLNumber: i.CRLNumber,
			Shards:    i.Shards,
		}
		for _, c := range i.Cross {
			r.Cross = append(r.Cross, ca.CrossCertificate{By: c.By, DER: c.Certificate, Above: c.Above})
		}

		for _, s := range i.Subordinates {
			r.Subordinates = append(r.Subordinates, ca.PutSubordinate{Name: s.Name, DER: s.Certificate})
		}
		if i.Adopted {
			r.Adoption = &ca.Adoption{Above: i.Above, Points: i.Points}
		}

		switch {
		case certs[i.Parent] == nil:
			return fmt.Errorf("issuer %s: its parent %q is not listed before it", audit.Text(i.Name, 64), audit.Text(i.Parent, 64))
		case spkis[i.Key] != nil && !bytes.Equal(spkis[i.Key], cert.RawSubjectPublicKeyInfo):
			return fmt.Errorf("issuer %s: its certificate is for a key other than %s", i.Name, i.Key)
		case slices.ContainsFunc(m.WrappedKeys, func(k hsmstore.BackupKey) bool {
			return k.Name == i.Key && (k.Purpose != audit.PurposeIssuer || !bytes.Equal(k.Subject, cert.RawSubject))
		}):
			return fmt.Errorf("issuer %s: key %s is not an issuer key with that name", i.Name, audit.Text(i.Key, 64))
		}

		crls, err := r.Check(certs[i.Parent])
		if err != nil {
			return err
		}
		if r.Revoked, err = i.revocations(); err != nil {
			return err
		}

		m.Revoked += len(r.Revoked)
		for _, crl := range crls {
			if r.Revoked == nil {
				m.Revoked += len(crl.RevokedCertificateEntries)
			}
		}

		m.RestoredIssuers = append(m.RestoredIssuers, r)
	}

	if _, err := lostissuer.Load(m.Keyless); err != nil {
		return err
	}

	for _, b := range m.Document.Blocked {
		key, err := hex.DecodeString(b.Key)
		if err != nil || len(key) != 32 {
			return fmt.Errorf("blocked key %q is not a SHA-256 in hex", audit.Text(b.Key, 70))
		}
		m.BlockedKeys = append(m.BlockedKeys, ca.BlockedKey{SPKI: [32]byte(key), Reason: audit.Text(b.Reason, 200), At: b.At})
	}

	if err := m.checkFeatures(); err != nil {
		return err
	}

	return m.checkServiceAccounts()
}

// CheckLedger checks a manifest against a separately kept audit log id: anyone who has the files could have made another audit log with
// their own officers around the keys.
func (m *Manifest) CheckLedger(ledger string) error {
	id, err := hex.DecodeString(ledger)
	if err != nil || len(id) != len(m.LedgerID) {
		return exit.Errorf(exit.Usage,
			"--ledger ID is needed: the 64 hex digits of the audit log ID, from your own records, not from the manifest; "+
				"chancery hsm backup and chancery audit verify show it")
	}
	if !bytes.Equal(id, m.LedgerID[:]) {
		return exit.Errorf(exit.Verify, "the manifest belongs to audit log %x, not to %x", m.LedgerID, id)
	}
	return nil
}

// RecipientRecord returns the token that opens the backup.
func (m *Manifest) RecipientRecord() hsmstore.RecipientRecord {
	return hsmstore.RecipientRecord{Name: m.Recipient.Name, Serial: m.Recipient.Serial, Label: m.Recipient.Label}
}

// Dev reports whether the audit log was started by chancery dev.
func (m *Manifest) Dev() bool {
	mode, _ := m.leaf0.Uint(audit.TagMode)
	return mode == audit.ModeDev
}
