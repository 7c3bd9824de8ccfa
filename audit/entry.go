package audit

import (
	"context"
	"encoding/binary"
	"strconv"
	"time"
)

// Entry is a leaf before the ledger has stamped it with its id and the time.
type Entry struct {
	Kind   Kind
	Op     Op
	ID     OpID   // zero: a fresh one is generated
	Closes uint64 // NoIndex if none; see [Event]
	Fields Fields

	precondition func() error // see Intent.Precondition
	Private      []Private    // the ledger adds their commitments to Fields

	retainUntil time.Time // of Private; zero: as configured
}

// Event makes an entry for an act that uses no key.
func Event(op Op, f Fields) Entry { return Entry{Kind: KindEvent, Op: op, Closes: NoIndex, Fields: f} }

// Projection is a row change that commits with a leaf, or on its own by [Ledger.Write]: a plain value whose type says what is
// to happen. Packages ca, acme, signing and hsmstore declare them; dbstore applies them and returns [ErrConflict] when the
// state that a projection expects is not there.
type Projection interface{ Projection() }

// Committed is a projection that is notified when it is durable. It must not block.
type Committed interface {
	Projection
	Committed()
}

// Intent is what is known before a key is used. Fields without a value are left out.
type Intent struct {
	Op          Op
	Key         [32]byte // SHA-256 of the SPKI
	Purpose     Purpose
	Algorithm   []byte // AlgorithmIdentifier DER
	TBSHash     [32]byte
	TBSLength   uint64
	Issuer      [32]byte // SHA-256 of the issuer's SPKI
	Serial      []byte
	Shard       uint64 // of the issuer's certificates that the serial is in
	SSHSerial   uint64 // in place of Serial, which leads to CRLs
	Profile     [32]byte
	Evidence    [32]byte
	Requester   string
	Grant       [32]byte
	MaxAttempts uint8     // for each message
	Batch       uint64    // messages that it is for: TBSHash is their [BatchRoot]; 0: one, and no batch
	CRL         *CRLScope // for OpCRL
	Uses        Fields    // from [Uses.Encode]; TBSHash is then their root
	Member      string    // for OpKeyProof: token serial number
	Private     []Private

	// Precondition is called at commit time, when all earlier entries are known, including those of other nodes; an error keeps the
	// intent out of the ledger. It must not block, and may be nil.
	Precondition func() error
}

// CRLScope is what a CRL's intent promises (RFC 5280 §5.1.2.4, §5.2.3).
type CRLScope struct {
	Number     uint64
	ThisUpdate time.Time
	Covers     uint64 // contains every unexpired revocation of its shard below this ledger size
	Shard      uint64
	Base       *CRLBase // of a delta CRL; nil: it is complete
}

// CRLBase is the complete CRL that a delta CRL continues from (RFC 5280 §5.2.4).
type CRLBase struct {
	Number uint64
	Covers uint64 // the delta CRL contains every change from this ledger size on
}

// Shard sets the shard field, omitting 0 as entries did before there were shards.
func (f *Fields) Shard(n uint64) {
	if n != 0 {
		f.Uint64(TagShard, n)
	}
}

func (in Intent) entry(node, build string) Entry {
	var f Fields
	f.Hash(TagKey, in.Key)
	f.Uint8(TagPurpose, uint8(in.Purpose))
	f.Bytes(TagAlgorithm, in.Algorithm)
	f.Hash(TagTBSHash, in.TBSHash)
	f.Uint64(TagTBSLength, in.TBSLength)
	f.Hash(TagIssuer, in.Issuer)

	f.Bytes(TagSerial, in.Serial)
	f.Hash(TagProfile, in.Profile)
	f.Hash(TagEvidence, in.Evidence)
	f.Text(TagRequester, in.Requester)
	f.Hash(TagGrant, in.Grant)
	f.Uint8(TagMaxAttempts, in.MaxAttempts)
	f.Text(TagNode, node)
	f.Text(TagBuild, build)

	if in.CRL != nil {
		f.Uint64(TagCRLNumber, in.CRL.Number)
		f.Uint64(TagThisUpdate, uint64(in.CRL.ThisUpdate.Unix()))
		f.Uint64(TagCovers, in.CRL.Covers)
		f.Shard(in.CRL.Shard)
		if b := in.CRL.Base; b != nil {
			f.Uint64(TagBaseNumber, b.Number)
			f.Uint64(TagBaseCovers, b.Covers)
		}
	} else {
		f.Shard(in.Shard)
	}

	if in.SSHSerial != 0 {
		f.Text(TagSSHSerial, strconv.FormatUint(in.SSHSerial, 10))
	}
	if in.Batch > 0 {
		f.Uint64(TagBatch, in.Batch)
	}

	f.Text(TagSerialNumber, in.Member)
	f = append(f, in.Uses...)
	return Entry{Kind: KindIntent, Op: in.Op, Closes: NoIndex, Fields: f, Private: in.Private, precondition: in.Precondition}
}

// Attempt counts the tries of one member for one signature.
type Attempt struct {
	Member string
	Count  uint32
}

// Done is what is known when a key has been used.
type Done struct {
	Signature [32]byte // SHA-256 of the signature
	Artefact  [32]byte // SHA-256 of the finished artefact
	Attempts  []Attempt
	Results   []byte // see TagResults
	Withheld  []byte // see TagWithheld
}

func (d Done) fields(intent [32]byte) Fields {
	var f Fields
	f.Hash(TagIntentHash, intent)
	f.Hash(TagSignature, d.Signature)
	f.Hash(TagArtefact, d.Artefact)
	f.Bytes(TagResults, d.Results)
	f.Bytes(TagWithheld, d.Withheld)
	f.Bytes(TagAttempts, EncodeAttempts(d.Attempts))
	return f
}

// EncodeAttempts returns the items of a TagAttempts list.
func EncodeAttempts(as []Attempt) []byte {
	var f Fields
	var items [][]byte
	for _, a := range as {
		items = append(items, []byte(a.Member), binary.BigEndian.AppendUint32(nil, a.Count))
	}
	f.List(TagAttempts, items...)
	if len(f) == 0 {
		return nil
	}
	return f[0].Value
}

// Opened is an intent that is durable and not yet closed.
type Opened struct {
	Index uint64
	Hash  [32]byte // Merkle leaf hash
	Leaf  Leaf
}

func (o Opened) closing(k Kind, f Fields) Entry {
	return Entry{Kind: k, Op: o.Leaf.Op, ID: o.Leaf.ID, Closes: o.Index, Fields: f}
}

// Appended is a leaf that is durable.
type Appended struct {
	Index uint64
	Bytes []byte
	Leaf  Leaf
}

// Receipt promises that a leaf is in the ledger; the proof exists within 2 s.
type Receipt struct {
	Origin   string `json:"origin"`
	Index    uint64 `json:"index"`
	Leaf     []byte `json:"leaf"`      // the done leaf; base64 in JSON
	ProofURL string `json:"proof_url"` // C2SP tlog-proof
}

// Session is a sign-in at the console, or the end of one.
type Session struct {
	ID        OpID // the same for both
	Requester string
	Client    string // its address, or ""
	Out       bool
}

// Session records that someone signed in or out. Nobody is admitted before it returns nil.
func (l *Ledger) Session(ctx context.Context, s Session) error {
	outcome := "signed in"
	if s.Out {
		outcome = "signed out"
	}

	var f Fields
	f.Text(TagRequester, s.Requester)
	f.Text(TagOutcome, outcome)
	f.Text(TagNode, l.opt.Node)
	e := Event(OpSession, f)
	e.ID, e.Private = s.ID, []Private{{TagAddress, s.Client}}
	_, err := l.Append(ctx, e)
	return err
}

// ParseAttempts reads the value of TagAttempts.
func ParseAttempts(list []byte) (out []Attempt) {
	items, err := ParseList(list)
	if err != nil || len(items)%2 != 0 {
		return nil
	}
	for i := 0; i < len(items); i += 2 {
		if len(items[i+1]) == 4 {
			out = append(out, Attempt{Member: string(items[i]), Count: binary.BigEndian.Uint32(items[i+1])})
		}
	}
	return out
}
