package audit

import (
	"context"
	"encoding/binary"
	"strconv"
	"time"
)

// Entry is what a caller asks the audit log to record. [Ledger.Append] adds the ledger ID and the time, which makes it a [Leaf].
type Entry struct {
	Kind   Kind
	Op     Op
	ID     OpID   // if zero, a new ID is generated
	Closes uint64 // index of the intent that it closes, or NoIndex
	Fields Fields

	precondition func() error // see Intent.Precondition
	Private      []Private    // the audit log adds their commitments to Fields

	retainUntil time.Time // when the Private values are to be erased; if zero, Options.Retain decides
}

// Event returns the entry for something that uses no key, and so needs no intent.
func Event(op Op, f Fields) Entry { return Entry{Kind: KindEvent, Op: op, Closes: NoIndex, Fields: f} }

// RowChange is a change to the database's rows. It commits in the same transaction as its entry, or without an entry through
// [Ledger.Write]. It is a plain value whose type says what is to happen, so the CA can commit an ACME order together with a
// certificate without knowing what an order is.
//
// Packages such as ca, acme, signing and hsmstore declare row changes. Package dbstore applies them, and returns [ErrConflict] if it does
// not find the state that a row change expects.
type RowChange interface{ RowChange() }

// Committed is a row change that is notified once it is durable. The sequencer calls the method, so it must not block.
type Committed interface {
	RowChange
	Committed()
}

// Intent is the write-ahead record of a use of a key: what will be signed, with which key and for whom. Fields without a value
// are left out of the entry.
type Intent struct {
	Op          Op
	Key         [32]byte // SHA-256 of the SPKI
	Purpose     Purpose
	Algorithm   []byte // AlgorithmIdentifier DER
	TBSHash     [32]byte
	TBSLength   uint64
	Issuer      [32]byte // SHA-256 of the issuer's SPKI
	Serial      []byte
	Shard       uint64 // the CRL shard that the certificate belongs to
	SSHSerial   uint64 // for SSH certificates; a Serial could end up on a CRL
	Profile     [32]byte
	Evidence    [32]byte
	Checked     CheckedBy // of a file, whose hash is the Evidence
	Requester   string
	Grant       [32]byte
	Approval    []byte    // see [TagApproval]
	MaxAttempts uint8     // for each message
	Batch       uint64    // number of messages in a batch, whose [BatchRoot] is TBSHash; 0 for a single message
	CRL         *CRLScope // for OpCRL
	Uses        Fields    // from [Uses.Encode]; TBSHash is then their root
	HSM         string    // for OpKeyProof: token serial number
	Private     []Private

	// Precondition is called at commit time, when all earlier entries are known, including the entries of other nodes; an error keeps the
	// intent out of the audit log. It must not block, and may be nil.
	Precondition func() error
}

// CRLScope is what a CRL's intent promises (RFC 5280 §5.1.2.4, §5.2.3).
type CRLScope struct {
	Number     uint64
	ThisUpdate time.Time
	Covers     uint64 // the CRL lists every unexpired revocation of its shard below this audit log size
	Shard      uint64
	Base       *CRLBase // set for a delta CRL, nil for a complete one
}

// CRLBase is the complete CRL that a delta CRL continues from (RFC 5280 §5.2.4).
type CRLBase struct {
	Number uint64
	Covers uint64 // the delta CRL contains every change from this audit log size on
}

// Shard sets the shard field. Shard 0 is omitted, as it was in entries that were written before there were shards.
func (f *Fields) Shard(n uint64) {
	if n != 0 {
		f.Uint64(TagShard, n)
	}
}

// entry returns the intent's entry. node is recorded because that node must close the intent, also after a crash.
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
	f.Bytes(TagApproval, in.Approval)
	f.Uint8(TagMaxAttempts, in.MaxAttempts)
	f.Text(TagNode, node)
	f.Text(TagBuild, build)

	// A CRL's intent says what the CRL must list, so that a verifier can check the signed CRL against the revocations.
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

	f.Text(TagSerialNumber, in.HSM)
	f.Text(TagChecked, string(in.Checked))
	f = append(f, in.Uses...)
	return Entry{Kind: KindIntent, Op: in.Op, Closes: NoIndex, Fields: f, Private: in.Private, precondition: in.Precondition}
}

// Attempt counts how often one HSM of the cluster was asked to sign under an intent.
type Attempt struct {
	HSM   string
	Count uint32
}

// Done is the outcome of a successful use of a key, as its done entry records it.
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
		items = append(items, []byte(a.HSM), binary.BigEndian.AppendUint32(nil, a.Count))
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

// closing returns an entry that closes the intent. It repeats the intent's operation and ID, which verifiers compare.
func (o Opened) closing(k Kind, f Fields) Entry {
	return Entry{Kind: k, Op: o.Leaf.Op, ID: o.Leaf.ID, Closes: o.Index, Fields: f}
}

// Appended is an entry that is durable.
type Appended struct {
	Index uint64
	Bytes []byte
	Leaf  Leaf
}

// Receipt tells a client where its entry is in the audit log. The inclusion proof exists within 2 s, once a checkpoint covers the entry.
type Receipt struct {
	Origin   string `json:"origin"`
	Index    uint64 `json:"index"`
	Leaf     []byte `json:"leaf"`      // the done leaf; base64 in JSON
	ProofURL string `json:"proof_url"` // C2SP tlog-proof
}

// Session is a sign-in at the console, or the end of one.
type Session struct {
	ID        OpID // the same for a sign-in and its sign-out
	Requester string
	Client    string // the client's address, or ""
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
	e.ID = s.ID
	e.Private = []Private{{TagAddress, s.Client}}
	_, err := l.Append(ctx, e)
	return err
}

// ParseAttempts reads the value of TagAttempts, in which the names of HSMs alternate with their counts. It returns nil for a malformed
// list.
func ParseAttempts(list []byte) (out []Attempt) {
	items, err := ParseList(list)
	if err != nil {
		return nil
	}
	if len(items)%2 != 0 {
		return nil
	}
	for i := 0; i < len(items); i += 2 {
		if len(items[i+1]) == 4 {
			out = append(out, Attempt{HSM: string(items[i]), Count: binary.BigEndian.Uint32(items[i+1])})
		}
	}
	return out
}
