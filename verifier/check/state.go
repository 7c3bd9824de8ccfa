package check

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"

	"chancery/verifier/leaf"
)

// State is what a verification has to keep so that the next verification continues from there: the right edge of the tree and what the
// entries have left open. Nobody signs it: it is the auditor's own. It is bound to the audit log, and to its first Edge.Size entries by
// their hash.
type State struct {
	Version    int                       `json:"version"`
	Origin     string                    `json:"origin"`
	Ledger     leaf.Hash                 `json:"ledger"`
	Edge       edge                      `json:"edge"`
	Last       int64                     `json:"last"` // time of the last entry, microseconds since 1970
	Counts     counts                    `json:"counts"`
	Open       map[uint64]openIntent     `json:"open"`
	Numbers    map[leaf.Hash]scope       `json:"numbers"` // by issuer: the last of any CRL, and the time that new shards begin with
	Scopes     map[leaf.Hash]scope       `json:"scopes"`  // by crlName
	CRLs       map[leaf.Hash]recordedCRL `json:"crls"`    // by crlName
	Issuers    []leaf.Hash               `json:"issuers"`
	Certified  map[leaf.Hash]bool        `json:"certified"` // issuers' certificates: an entry records it
	Keys       map[leaf.Hash]uint64      `json:"keys"`      // the single purpose of each key (P8)
	Destroyed  map[leaf.Hash]uint64      `json:"destroyed"` // keys: by which entry
	KeyStates  map[leaf.Hash]string      `json:"key_states"`
	UserList   leaf.Hash                 `json:"roster"` // digest
	Proposals  map[leaf.Hash]*proposal   `json:"proposals"`
	Grants     map[leaf.Hash]*approval   `json:"grants"`
	Signers    []signer                  `json:"signers"` // keys of checkpoints
	Roles      map[string]string         `json:"roles"`   // of tokens, by serial number
	Others     map[string]bool           `json:"others"`  // tokens with keys that are not for checkpoints or probes
	Offline    map[leaf.Hash]bool        `json:"offline"` // keys of offline HSMs
	HSMs       map[string]string         `json:"members"` // the state of HSMs that are not active
	Retired    bool                      `json:"retired"`
	Mounted    bool                      `json:"mounted,omitempty"` // a PKI mount has been in force
	Signing    []signingPolicy           `json:"signing_policies,omitempty"`
	Restore    restore                   `json:"restore"`
	Recoveries []Recovery                `json:"recoveries,omitempty"`
	Replaced   []Replacement             `json:"replacements,omitempty"`
	Exported   []Export                  `json:"exported,omitempty"`
	Terms      map[uint64]terms          `json:"terms,omitempty"` // of revocations, by their entries
	HasExports bool                      `json:"has_exports"`     // false: it is from a version that did not keep Exported
	Serials    []byte                    `json:"serials"`         // packed
	Revoked    []byte                    `json:"revoked"`         // packed

	serials []serialRecord
	revoked []revocation
	numbers map[leaf.Hash]uint16 // of Issuers
	wanted  map[leaf.Hash]bool   // issuers' certificates in the export

	serialAt map[digest16]int // the index of serials that a [Follower] keeps, because it cannot sort them at each step
}

// Export is the entry by which a key left the HSMs. From then on, the audit log may lack uses of that key.
type Export struct {
	Entry uint64 `json:"entry"`
	Key   string `json:"key"`
}

type counts struct {
	Intents      uint64 `json:"intents"`
	Uses         uint64 `json:"uses,omitempty"`
	Done         uint64 `json:"done"`
	Failed       uint64 `json:"failed"`
	Orphans      uint64 `json:"orphans"`
	Certificates uint64 `json:"certificates"`
	Grants       uint64 `json:"grants"`
	Backward     uint64 `json:"backward"`
	Hashes       Hashes `json:"file_hashes,omitzero"`
}

// openIntent is an intent that nothing has closed yet.
type openIntent struct {
	Hash     leaf.Hash `json:"hash"`
	Op       leaf.Op   `json:"op"`
	ID       [16]byte  `json:"id"`
	Time     int64     `json:"time"`
	Key      leaf.Hash `json:"key"`
	TBS      leaf.Hash `json:"tbs"`
	Length   uint64    `json:"length"`
	Issuer   leaf.Hash `json:"issuer"`
	Serial   []byte    `json:"serial,omitempty"`
	Grant    leaf.Hash `json:"grant"`
	Numbered bool      `json:"numbered,omitempty"` // of a CRL; then:
	Number   uint64    `json:"number,omitempty"`
	This     uint64    `json:"this,omitempty"`
	Covers   uint64    `json:"covers,omitempty"`
	Delta    bool      `json:"delta,omitempty"`    // of a delta CRL; then:
	Base     uint64    `json:"base,omitempty"`     // number of its base
	Since    uint64    `json:"since,omitempty"`    // the size that the base covers
	Shard    uint64    `json:"shard,omitempty"`    // of a certificate or CRL
	Batch    uint64    `json:"batch,omitempty"`    // messages that the intent is for; 0: one, and no batch
	Tries    uint64    `json:"tries,omitempty"`    // of a batch: how often each may be tried
	Entitled int       `json:"entitled,omitempty"` // names that its evidence authorizes; 0: the evidence does not say
	OfFile   bool      `json:"of_file,omitempty"`  // the intent records the hash of a file; then:
	Checked  string    `json:"checked,omitempty"`  // who has checked that hash

	at int // in State.serials
}

func newState(origin string, ledger leaf.Hash) *State {
	s := &State{Version: stateVersion, Origin: origin, Ledger: ledger, HasExports: true}
	s.make()
	return s
}

func (s *State) make() {
	def(&s.Open)
	def(&s.Numbers)
	def(&s.Scopes)
	def(&s.CRLs)
	def(&s.Certified)
	def(&s.Keys)
	def(&s.Destroyed)

	def(&s.KeyStates)
	def(&s.HSMs)
	def(&s.Roles)
	def(&s.Others)
	def(&s.Offline)
	def(&s.Proposals)
	def(&s.Grants)
	def(&s.numbers)
}

func def[K comparable, V any](m *map[K]V) {
	if *m == nil {
		*m = map[K]V{}
	}
}

// genesis notes the officers' digest, the predecessor, and the grant of leaf 0.
func (s *State) genesis(l *leaf.Leaf) {
	s.UserList, _ = l.Hash(leaf.TagRoster)
	s.Restore.Previous = l.Text(leaf.TagPrevious)
	acts, _ := leaf.List(l.Get(leaf.TagActs)) // a list that cannot be read allows nothing
	s.Grants[genesisGrant(l)] = newApproval(acts)
}

// bindPurpose checks that a key keeps its one purpose.
func (s *State) bindPurpose(index uint64, key leaf.Hash, purpose uint64) error {
	if before, ok := s.Keys[key]; ok && before != purpose {
		return bad(index, "the key has purpose %d here, but had purpose %d earlier", purpose, before)
	}
	s.Keys[key] = purpose
	return nil
}

// issuer notes a certificate that an entry records, if it is an issuer's.
func (s *State) issuer(artefact leaf.Hash) {
	if s.wanted[artefact] {
		s.Certified[artefact] = true
	}
}

// issuerNumber returns the compact ID of an issuer in records.
func (s *State) issuerNumber(spki leaf.Hash) uint16 {
	n, ok := s.numbers[spki]
	if !ok {
		n = uint16(len(s.Issuers)) // more than 65,536 issuers share numbers, which makes the check of CRLs stricter, never weaker
		s.Issuers, s.numbers[spki] = append(s.Issuers, spki), n
	}
	return n
}

// stateVersion is the version of state files; version 1 had no shards.
const stateVersion = 2

// The sizes of packed records.
const (
	packedSerial  = 16 + 8 + 8 + 4
	packedRevoked = 16 + 2 + 4 + 8 + 8 + 8 + 1
)

// The bits of the last byte of a packed revocation.
const (
	bitBy = 1 << iota
	bitHold
	bitCompromise
	bitRelease
)

func bits(r revocation) (b byte) {
	for bit, set := range map[byte]bool{bitBy: r.by, bitHold: r.hold, bitCompromise: r.compromise, bitRelease: r.release} {
		if set {
			b |= bit
		}
	}
	return b
}

// Encode returns the bytes of a state file.
func (s *State) Encode() ([]byte, error) {
	be := binary.BigEndian
	s.Serials = make([]byte, 0, len(s.serials)*packedSerial)

	for _, r := range s.serials {
		s.Serials = be.AppendUint32(be.AppendUint64(be.AppendUint64(append(s.Serials, r.of[:]...), r.intent), uint64(r.ends)), r.shard)
	}

	s.Revoked = make([]byte, 0, len(s.revoked)*packedRevoked)
	for _, r := range s.revoked {
		b := be.AppendUint32(be.AppendUint16(append(s.Revoked, r.of[:]...), r.issuer), r.shard)
		b = be.AppendUint64(be.AppendUint64(be.AppendUint64(b, r.leaf), r.orphan), uint64(r.ends))
		s.Revoked = append(b, bits(r))
	}

	return json.Marshal(s)
}

// DecodeState reads a state file.
func DecodeState(b []byte) (*State, error) {
	s := &State{}
	if err := json.Unmarshal(b, s); err != nil {
		return nil, fmt.Errorf("the state file: %w", err)
	}
	if s.Version == 1 {
		return nil, errors.New(
			"the state file is from an older chancery-verify, which did not support CRL shards; " +
				"remove it and verify from the beginning once")
	}
	if s.Version != stateVersion || !s.Edge.wellFormed() || len(s.Serials)%packedSerial != 0 || len(s.Revoked)%packedRevoked != 0 {
		return nil, errors.New("the state file is not from this version, or is truncated")
	}

	s.make()
	be := binary.BigEndian
	for b := s.Serials; len(b) > 0; b = b[packedSerial:] {
		r := serialRecord{of: digest16(b), intent: be.Uint64(b[16:]), ends: int64(be.Uint64(b[24:])), shard: be.Uint32(b[32:])}
		if in, open := s.Open[r.intent]; open {
			in.at = len(s.serials)
			s.Open[r.intent] = in
		}
		s.serials = append(s.serials, r)
	}

	for b := s.Revoked; len(b) > 0; b = b[packedRevoked:] {
		r := revocation{
			of:         digest16(b),
			issuer:     be.Uint16(b[16:]),
			shard:      be.Uint32(b[18:]),
			leaf:       be.Uint64(b[22:]),
			orphan:     be.Uint64(b[30:]),
			ends:       int64(be.Uint64(b[38:])),
			by:         b[46]&bitBy != 0,
			hold:       b[46]&bitHold != 0,
			compromise: b[46]&bitCompromise != 0,
			release:    b[46]&bitRelease != 0,
		}

		if int(r.issuer) >= len(s.Issuers) {
			return nil, errors.New("the state file names an issuer that it does not have")
		}
		s.revoked = append(s.revoked, r)
	}

	s.Serials, s.Revoked = nil, nil
	for n, spki := range s.Issuers {
		s.numbers[spki] = uint16(n)
	}

	for _, p := range s.Proposals {
		if p == nil {
			return nil, errors.New("the state file has an invalid proposal")
		}
		def(&p.Votes)
	}

	for _, m := range s.Grants {
		if m == nil {
			return nil, errors.New("the state file has an invalid grant")
		}
		def(&m.Used)
	}

	for _, in := range s.Open { // an intent of a certificate has its serial
		if in.Op == leaf.OpCertificate && (in.at < 0 || in.at >= len(s.serials)) {
			return nil, errors.New("the state file has an intent without its serial")
		}
	}

	return s, nil
}
