package check

import (
	"bytes"
	"compress/flate"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/verifier/leaf"
)

// maxUses is the largest number of uses that one intent can list.
const maxUses = 256

func useHash(record ...[]byte) tlog.Hash {
	item := leaf.Digest("batch-item", record...)
	return tlog.RecordHash(item[:])
}

// usesRoot rebuilds the records of the uses that an intent lists, and returns their number and the root of their tree.
func usesRoot(l *leaf.Leaf) (n uint64, root leaf.Hash, err error) {
	malformed := fmt.Errorf("it does not list 1 to %d uses", maxUses)
	list, notes := bytes.NewBuffer(l.Get(leaf.TagUses)), l.Get(leaf.TagNotesRoot)
	callers, err := leaf.List(l.Get(leaf.TagCallers))
	if err != nil || l.Op.SubjectSize() == 0 || list.Len() == 0 {
		return 0, root, malformed
	}

	for _, c := range callers {
		if !leaf.IsText(c) || !bytes.Contains(c, []byte(" ")) {
			return 0, root, errors.New("a caller is not an action and a requester")
		}
	}

	var tree edge
	var caller, prefix []byte // each holds until a use replaces it
	for ; list.Len() > 0; n++ {
		flags := list.Next(1)[0]
		if flags&1 != 0 {
			caller = list.Next(1)
		}
		if flags&2 != 0 {
			prefix = list.Next(4)
		}

		rest := list.Next(l.Op.SubjectSize() - 4)
		if flags > 3 || n == maxUses || len(caller) == 0 || len(prefix)+len(rest) != l.Op.SubjectSize() {
			return 0, root, malformed
		}
		if int(caller[0]) >= len(callers) || notes == nil {
			return 0, root, fmt.Errorf("use %d has a caller or note that is not listed", n)
		}

		h := useHash(l.Get(leaf.TagKey), []byte{byte(n)}, notes, prefix, rest, callers[caller[0]])
		tree.Range = join(tree.Range, n, leaf.Hash(h))
	}

	return n, tree.root(), nil
}

// usesIntent checks the list of uses of an intent, if it has or needs one.
func (v *verifier) usesIntent(index uint64, in *openIntent, l *leaf.Leaf) error {
	if l.Op.SubjectSize() == 0 && l.Get(leaf.TagUses) == nil {
		return nil
	}

	n, root, err := usesRoot(l)
	if err != nil {
		return bad(index, "%v", err)
	}
	if root != in.TBS {
		return bad(index, "its uses do not hash to its root")
	}

	in.Batch = n
	in.Tries, _ = l.Uint(leaf.TagMaxAttempts)
	v.s.Counts.Uses += n
	return nil
}

// usesDone checks the done entry of an intent that lists uses.
func (v *verifier) usesDone(index uint64, in openIntent, l *leaf.Leaf) error {
	if l.Op.SubjectSize() == 0 {
		return nil
	}
	if root, _ := l.Hash(leaf.TagArtefact); root != in.TBS {
		return bad(index, "it does not repeat the root of its intent's uses")
	}

	results, want := l.Get(leaf.TagResults), 32*in.Batch
	if l.Op == leaf.OpSeal || l.Op == leaf.OpDecrypt || l.Op == leaf.OpEnvelope { // their results are secret
		want = 0
	}
	if uint64(len(results)) != want {
		return bad(index, "it records %d results for %d uses of operation %s", len(results)/32, in.Batch, l.Op)
	}

	previous := -1
	for _, position := range l.Get(leaf.TagWithheld) {
		if uint64(position) >= in.Batch || int(position) <= previous {
			return bad(index, "it withholds use %d of %d, or not in order", position, in.Batch)
		}
		previous = int(position)
	}

	for result := range slices.Chunk(results, 32) {
		if err := v.matchFiles(index, leaf.Hash(result)); err != nil {
			return err
		}
	}

	return nil
}

// notesMatch reports whether the notes of an intent, or the notes that an erasure keeps, hash to the root in that entry.
func notesMatch(l *leaf.Leaf, opening []byte) bool {
	const most = 512 << 10
	text, err := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(opening)), most+1))
	parts := bytes.SplitN(text, []byte{0}, maxUses+2)
	if err != nil || len(text) > most || len(parts) < 2 || len(parts) > 1+maxUses {
		return false
	}

	var tree edge
	for i, part := range parts[1:] {
		h, ok := noteHash(parts[0], byte(i), part)
		if !ok {
			return false
		}
		tree.Range = join(tree.Range, uint64(i), leaf.Hash(useHash(h[:])))
	}

	root, _ := l.Hash(leaf.TagNotesRoot)
	return tree.root() == root
}

// noteHash hashes one note. Without a seed, the part has the salt before the note, or only the hash.
func noteHash(seed []byte, position byte, part []byte) (h leaf.Hash, ok bool) {
	if len(seed) > 0 {
		salt := leaf.Digest("note-salt", seed, []byte{position})
		return leaf.Digest("note", salt[:], part), true
	}
	if len(part) < 65 {
		return h, false
	}

	_, err := hex.Decode(h[:], part[1:65])
	if part[0] == '+' {
		return leaf.Digest("note", h[:], part[65:]), err == nil
	}

	return h, err == nil && part[0] == '-' && len(part) == 65
}

// useProof is the part of a proof bundle that leads from one use to its done entry.
type useProof struct {
	Record, Salt []byte
	Count        int64
	Path         [][]byte
	Note         string
	NotePath     [][]byte `json:"note_path"`
}

// leads reports whether a path leads from an item at the use's position to a root.
func (p *useProof) leads(item []byte, path [][]byte, root leaf.Hash) bool {
	var proof tlog.RecordProof
	for _, h := range path {
		if len(h) != tlog.HashSize {
			return false
		}
		proof = append(proof, tlog.Hash(h))
	}
	return tlog.CheckRecord(proof, p.Count, tlog.Hash(root), int64(p.Record[32]), useHash(item)) == nil
}

// Use is one proven use of a key.
type Use struct {
	Position  int       `json:"position"`
	Key       leaf.Hash `json:"key"`
	Subject   string    `json:"subject"`
	Action    string    `json:"action"`
	Requester string    `json:"requester"`
	Released  bool      `json:"released"`
	Note      []string  `json:"note,omitempty"`
}

// verify checks the proof against a done entry.
func (p *useProof) verify(l *leaf.Leaf) (*Use, error) {
	const subjectAt = 32 + 1 + 32
	callerAt := subjectAt + l.Op.SubjectSize()
	if l.Kind != leaf.Done || l.Op.SubjectSize() == 0 || len(p.Record) < callerAt || p.Count > maxUses {
		return nil, errors.New("it does not close a batch with such a use")
	}

	root, _ := l.Hash(leaf.TagArtefact)
	position := p.Record[32]
	if !p.leads(p.Record, p.Path, root) {
		return nil, errors.New("its batch does not contain the use")
	}

	u := &Use{Position: int(position), Key: leaf.Hash(p.Record), Subject: hex.EncodeToString(p.Record[subjectAt:callerAt]),
		Released: !slices.Contains(l.Get(leaf.TagWithheld), position)}
	u.Action, u.Requester, _ = strings.Cut(string(p.Record[callerAt:]), " ")
	if p.Salt == nil && p.Note == "" {
		return u, nil
	}
	if h := leaf.Digest("note", p.Salt, []byte(p.Note)); len(p.Salt) != 32 || !p.leads(h[:], p.NotePath, leaf.Hash(p.Record[33:])) {
		return nil, errors.New("the note is not that of the use")
	}

	u.Note = strings.FieldsFunc(p.Note, func(r rune) bool { return r == '\n' })
	return u, nil
}

// records reports whether an entry records an artefact; if a use is given, as the result of that use.
func records(l *leaf.Leaf, use *Use, file leaf.Hash) bool {
	if l.Op.SubjectSize() == 0 {
		artefact, ok := l.Hash(leaf.TagArtefact)
		return ok && artefact == file
	}
	for i, result := range slices.Collect(slices.Chunk(l.Get(leaf.TagResults), 32)) {
		if bytes.Equal(result, file[:]) && (use == nil || use.Position == i) {
			return true
		}
	}
	return false
}
