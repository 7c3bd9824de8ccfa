package provenance

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"chancery/admin/quorum"
	"chancery/api/whyapi"
	"chancery/audit"
	"chancery/cmd/internal/provenance/record"
	"chancery/internal/certfile"
	"chancery/ops/auditlog"
	"chancery/sshca"
)

// NewEvent returns an entry without names, in a log of the given size. The leaf is zero if raw cannot be decoded.
func NewEvent(origin string, index, size uint64, raw []byte, l audit.Leaf) whyapi.Event {
	e := whyapi.Event{
		Index: index, TreeSize: size, Origin: origin, Time: l.Time.Format(record.TimeFormat), Kind: l.Kind.String(), Op: l.Op.String(),
		OpID: hex.EncodeToString(l.ID[:]), LeafHash: leafHash(raw), Stated: l.StatedFields(),
	}
	if l.Op == 0 {
		e.Kind = "unreadable"
	} else if l.Closes != audit.NoIndex {
		e.Closes = &l.Closes
	}

	fields := map[string]any{}
	for _, f := range l.Fields {
		fields[f.Tag.String()] = f.Show()
	}
	e.Fields, _ = json.Marshal(fields) // numbers, texts and lists of them always encode
	return e
}

func leafHash(raw []byte) string {
	hash := audit.LeafHash(raw)
	return hex.EncodeToString(hash[:])
}

// Namer resolves the hashes in entries. The names come from tables, and are not proved like the answers of [Records.Find]. Where a table
// is damaged, the names are marked as incomplete, so that the audit log stays readable.
type Namer struct {
	records                 *Records
	keys, issuers, officers map[[32]byte]string
	err                     error // of reading these three
}

// Namer returns a namer for the entries that exist by now.
func (r *Records) Namer(ctx context.Context) *Namer {
	n := &Namer{records: r, keys: map[[32]byte]string{}, issuers: map[[32]byte]string{}}

	keys, keysErr := r.db.Cluster().Keys(ctx)
	for _, k := range keys {
		n.keys[sha256.Sum256(k.SPKI)] = k.Name
	}

	issuers, issuersErr := r.db.CA().Issuers(ctx)
	for _, i := range issuers {
		n.issuers[i.SPKI] = i.Name
	}

	users, usersErr := r.db.Users().UserLists(ctx)
	n.officers = users.KeyOwners()

	n.err = errors.Join(keysErr, issuersErr, usersErr)
	return n
}

// Names returns the names for an entry.
func (n *Namer) Names(ctx context.Context, l audit.Leaf) whyapi.Names {
	intent, err := n.records.intentOf(ctx, l)
	names := n.namesOf(ctx, intent, l)
	names.Incomplete = names.Incomplete || err != nil
	return names
}

// intentOf returns the intent that an entry closes, or else the entry itself.
func (r *Records) intentOf(ctx context.Context, l audit.Leaf) (audit.Leaf, error) {
	if l.Op == 0 || l.Closes == audit.NoIndex {
		return l, nil
	}
	_, intent, err := r.Entry(ctx, l.Closes)
	return intent, err
}

// namesOf names an intent or an event. last is the closing entry if that is known, and otherwise l again.
func (n *Namer) namesOf(ctx context.Context, l, last audit.Leaf) whyapi.Names {
	key, _ := l.Hash(audit.TagKey)
	issuer, _ := l.Hash(audit.TagIssuer)
	names := whyapi.Names{
		Actors: n.actors(l), Key: cmp.Or(n.keys[key], text(l, audit.TagKeyName)), Issuer: n.issuers[issuer], HSMs: hsmsOf(last),
	}
	if purpose, ok := l.Uint(audit.TagPurpose); ok {
		names.Purpose = audit.Purpose(purpose).String()
	}
	if algorithm, ok := l.Get(audit.TagAlgorithm); ok {
		names.Algorithm = auditlog.AlgorithmName(algorithm)
	}

	// There is no certificate while it is being signed, or if that has failed.
	err := n.records.addCertificate(ctx, &names, l)
	unreadable := l.Op == 0 || (err != nil && !errors.Is(err, audit.ErrNotFound))
	names.Incomplete = unreadable || n.err != nil
	return names
}

// actors returns who requested an operation or voted on it. A batch can have several requesters.
func (n *Namer) actors(l audit.Leaf) (actors []string) {
	if requester := text(l, audit.TagRequester); requester != "" {
		actors = append(actors, requester)
	}
	if proposal, err := quorum.DecodeProposal([]byte(text(l, audit.TagProposal))); err == nil {
		actors = append(actors, proposal.Requester)
	}
	if key, _ := l.Hash(audit.TagOfficer); n.officers[key] != "" {
		actors = append(actors, quorum.OfficerRequester(n.officers[key]))
	}

	for _, caller := range list(l, audit.TagCallers) {
		_, requester, _ := strings.Cut(string(caller), " ") // its action comes first
		actors = append(actors, requester)
	}

	slices.Sort(actors)
	return slices.Compact(actors)
}

// hsmsOf returns the HSM that an event concerns, or the HSMs that were asked to sign.
func hsmsOf(l audit.Leaf) (hsms []string) {
	if hsm := text(l, audit.TagMember); hsm != "" {
		return []string{hsm}
	}
	for nameAndCount := range slices.Chunk(list(l, audit.TagAttempts), 2) {
		hsms = append(hsms, string(nameAndCount[0]))
	}
	return hsms
}

// list returns the items of a field, or nil if the entry lacks it.
func list(l audit.Leaf, tag audit.Tag) [][]byte {
	value, _ := l.Get(tag)
	items, _ := audit.ParseList(value)
	return items
}

// addCertificate names the X.509 or SSH certificate of an entry, if it has one. Errors: audit.ErrNotFound.
func (r *Records) addCertificate(ctx context.Context, names *whyapi.Names, l audit.Leaf) error {
	if serial, err := sshca.ParseSerial(text(l, audit.TagSSHSerial)); err == nil {
		names.Serial = serial.String()
		row, err := r.db.SSHCertificates().BySerial(ctx, serial)
		if err != nil {
			return err
		}

		names.Issuer = row.CA
		names.Profile = row.Role
		return r.addUnlessErased(ctx, names, row.Entry, row.ValidPrincipals)
	}

	serial, ok := l.Get(audit.TagSerial)
	if !ok {
		return nil
	}
	names.Serial = hex.EncodeToString(serial)

	issuer, _ := l.Hash(audit.TagIssuer)
	row, err := r.db.CA().Certificate(ctx, issuer, serial)
	if err != nil {
		return err
	}
	names.Profile = row.Profile

	var all []string
	for _, name := range row.Names {
		all = append(all, name.Value)
	}
	if all == nil {
		all = []string{certfile.CommonName(row.DER)}
	}
	return r.addUnlessErased(ctx, names, row.Intent, all)
}

// addUnlessErased adds the names of a certificate, unless the names in its request were erased. An erasure cannot change the certificate,
// but a log system must not get a new copy of its names.
func (r *Records) addUnlessErased(ctx context.Context, names *whyapi.Names, intent uint64, all []string) error {
	openings, err := r.Openings(ctx, intent)
	if err != nil {
		return err
	}

	isKept := slices.ContainsFunc(openings, func(o whyapi.Opening) bool { return audit.Tag(o.Tag) == audit.TagAsked })
	if !isKept {
		_, request, err := r.Entry(ctx, intent)
		if err != nil {
			return err
		}
		_, names.Erased = request.Get(audit.TagAsked)
	}

	if !names.Erased {
		names.Certificate = all
	}
	return nil
}
