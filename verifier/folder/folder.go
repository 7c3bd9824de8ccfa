// Package folder reads an export of an audit log: a folder in the layout of C2SP tlog-tiles with what Chancery adds to it under chancery/.
// Nothing outside the folder is read, whatever links it holds, and nothing that it holds is trusted here.
package folder

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"strings"

	"chancery/verifier/leaf"
)

// Width is the number of entries of a full bundle and of hashes of a full tile.
const Width = 256

const hashSize = 32

// Maximum file sizes, in bytes.
const (
	maxNote      = 64 << 10
	maxJSON      = 1 << 20
	maxUserLists = 64 << 20 // each holds all of its officers
	maxNotes     = 1 << 30
	maxBundle    = Width * (2 + 65535)
	maxRecord    = 256 << 20 // a CRL
)

// ErrMissing means that a file does not exist.
var ErrMissing = fs.ErrNotExist

// Folder is an export.
type Folder struct {
	files  fs.FS
	closer io.Closer // nil: there is nothing to close

	archive  *Folder // nil: none was named
	segments []segment
	skip     uint64
	sumsOf   segment // the archive segment whose list of files was read last
	sums     []byte
	damage   *Damage
}

// Open opens the folder of an export.
func Open(path string) (*Folder, error) {
	root, err := os.OpenRoot(path)
	if err != nil {
		return nil, err
	}
	return &Folder{files: root.FS(), closer: root}, nil
}

// FromFS reads an export from any tree of files, such as a zip file. The caller closes that.
func FromFS(files fs.FS) *Folder { return &Folder{files: files} }

// Close closes the folder.
func (f *Folder) Close() error {
	var err error
	if f.archive != nil {
		err = f.archive.Close()
	}
	if f.closer != nil {
		err = errors.Join(err, f.closer.Close())
	}
	return err
}

func (f *Folder) open(name string, most int64) (fs.File, error) {
	st, err := fs.Stat(f.files, name)
	switch {
	case err != nil:
		return nil, err
	case !st.Mode().IsRegular():
		return nil, fmt.Errorf("%s is not a regular file", name)
	case most > 0 && st.Size() > most:
		return nil, fmt.Errorf("%s has %d bytes, at most %d are allowed", name, st.Size(), most)
	}
	return f.files.Open(name)
}

func (f *Folder) read(name string, most int64) ([]byte, error) {
	r, err := f.open(name, most)
	if err != nil {
		return nil, err
	}
	defer r.Close()

	// Its size was checked against the limit, and is only a hint here: the file may have changed since.
	var content bytes.Buffer
	if st, err := r.Stat(); err == nil {
		content.Grow(int(min(max(st.Size(), 0), maxBundle)) + bytes.MinRead)
	}

	_, err = content.ReadFrom(io.LimitReader(r, most+1))
	if err == nil && int64(content.Len()) > most {
		err = fmt.Errorf("%s has more than %d bytes", name, most)
	}
	return content.Bytes(), err
}

// About is chancery/export.json. Nobody signs it.
type About struct {
	Version  int      `json:"version"`
	Origin   string   `json:"origin"`
	Ledger   string   `json:"ledger"`
	Size     uint64   `json:"size"`
	Complete bool     `json:"complete"` // false while the export is being written
	Whole    bool     `json:"whole"`    // nothing is left to the archive, as always in version 1
	LeftOut  []string `json:"left_out"`
}

// About reads chancery/export.json.
func (f *Folder) About() (a About, err error) {
	err = f.json("chancery/export.json", &a)
	if errors.Is(err, ErrMissing) {
		return a, errors.New("there is no chancery/export.json: name a folder that chancery audit export has written; " +
			"an archive is given beside it, with --archive")
	}

	// The other JSON members of a later version may have other types.
	if a.Version > leaf.NewestFormat {
		return a, fmt.Errorf("export.json: version %d is not known, so the export is %w; it is NOT verified: use a newer chancery-verify",
			a.Version, leaf.ErrNewer)
	}
	if err != nil {
		return a, err
	}
	if a.Version < 1 {
		return a, fmt.Errorf("export.json: version %d is not known", a.Version)
	}

	if !a.Complete {
		return a, errors.New("the export was not finished: run chancery audit export again on this folder")
	}
	if a.Version > 1 && !a.Whole {
		return a, f.readSegments()
	}
	if f.archive != nil {
		return a, errors.New("this export is complete, so the archive would not be checked; export with --without-archive")
	}

	return a, nil
}

// Officer is a person on the user list, with or without a vote.
type Officer struct {
	Name     string    `json:"name"`
	SPKI     []byte    `json:"spki"` // of the CLI key; nil: none
	Passkeys []Passkey `json:"passkeys"`
	Roles    []Role    `json:"roles"`
}

// Passkey is a WebAuthn credential.
type Passkey struct {
	ID    []byte `json:"id"`
	SPKI  []byte `json:"spki"`
	Label string `json:"label"`
}

// Role is an officer's role, with its limits.
type Role struct {
	Role    string `json:"role"`
	Issuer  string `json:"issuer"`
	Profile string `json:"profile"`
	Key     string `json:"key"`
}

// Group is a subset of the voters.
type Group struct {
	Name    string   `json:"name"`
	Quorum  int      `json:"quorum"`
	Members []string `json:"members"`
}

// UserList says who the officers are, and how many must approve.
type UserList struct {
	Version  uint64    `json:"version"`
	Quorum   int       `json:"quorum"`
	Officers []Officer `json:"officers"`
	Groups   []Group   `json:"groups"`
	CLI      int       `json:"cli_votes"`
	RPID     string    `json:"rp_id"`
	Origins  []string  `json:"origins"`
}

// SignedApproval is the decision of officers, with their signatures.
type SignedApproval struct {
	Proposal []byte `json:"proposal"`
	Votes    []struct {
		SPKI      []byte `json:"spki"`
		Signature []byte `json:"signature"`
	} `json:"votes"`
}

// UserListChange is a user list that followed another user list.
type UserListChange struct {
	UserList       UserList       `json:"roster"`
	SignedApproval SignedApproval `json:"warrant"`
	Leaf           uint64         `json:"leaf"` // the entry; 0: in an earlier audit log
}

// UserLists is chancery/roster.json: the first user list, and the user lists that followed it. The digest of one of them is recorded in
// leaf 0.
type UserLists struct {
	UserList
	Changes []UserListChange `json:"changes"`
}

// UserLists reads chancery/roster.json.
func (f *Folder) UserLists() (r UserLists, err error) {
	return r, f.jsonUpTo("chancery/roster.json", maxUserLists, &r)
}

func (f *Folder) json(name string, into any) error { return f.jsonUpTo(name, maxJSON, into) }

func (f *Folder) jsonUpTo(name string, limit int64, into any) error {
	b, err := f.read(name, limit)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(b, into); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// Checkpoint returns the newest signed note.
func (f *Folder) Checkpoint() (string, error) {
	b, err := f.read("checkpoint", maxNote)
	return string(b), err
}

// Notes calls fn for each older signed note.
func (f *Folder) Notes(fn func(note string) error) error {
	const name = "chancery/checkpoints"
	for _, s := range f.segmentsFrom(f.skip) {
		b, err := f.archived(s, name)
		if err != nil {
			return err
		}
		if err := eachNote(bytes.NewReader(b), fn); err != nil {
			return err
		}
	}

	r, err := f.open(name, maxNotes)
	if err != nil {
		return err
	}
	defer r.Close()

	return eachNote(r, fn)
}

func eachNote(r io.Reader, fn func(note string) error) error {
	var note strings.Builder
	sc := bufio.NewScanner(r)
	for sc.Scan() {
		if line := sc.Text(); line != "--" {
			if note.Len() > maxNote {
				return errors.New("chancery/checkpoints: a note is too long")
			}
			note.WriteString(line)
			note.WriteByte('\n')
			continue
		}

		if err := fn(note.String()); err != nil {
			return err
		}
		note.Reset()
	}

	if sc.Err() == nil && note.Len() > 0 {
		return errors.New("chancery/checkpoints is truncated")
	}

	return sc.Err()
}

// path returns the C2SP tlog-tiles path of a tile or bundle of width w.
func path(kind string, n, w uint64) string {
	s := fmt.Sprintf("%03d", n%1000)
	for n /= 1000; n > 0; n /= 1000 {
		s = fmt.Sprintf("x%03d/%s", n%1000, s)
	}
	if w < Width {
		s += fmt.Sprintf(".p/%d", w)
	}
	return "tile/" + kind + "/" + s
}

// Bundle returns the n-th bundle of entries, w of them.
func (f *Folder) Bundle(n, w uint64) ([]byte, error) {
	return f.readAt(n*Width, path("entries", n, w), maxBundle)
}

// Next takes the first entry off a bundle.
func Next(b []byte) (entry, rest []byte, ok bool) {
	if len(b) < 2 || len(b)-2 < int(binary.BigEndian.Uint16(b)) {
		return nil, nil, false
	}
	n := 2 + int(binary.BigEndian.Uint16(b))
	return b[2:n:n], b[n:], true
}

// Tile returns the n-th tile of a level, w hashes of 32 bytes.
func (f *Folder) Tile(level int, n, w uint64) ([]byte, error) {
	name := path(fmt.Sprint(level), n, w)
	first := n * Width
	if level > 0 { // a tile above level 0 is never archived
		first = math.MaxUint64
	}
	b, err := f.readAt(first, name, Width*hashSize)
	if err == nil && uint64(len(b)) != w*hashSize {
		err = fmt.Errorf("%s has %d bytes, expected %d", name, len(b), w*hashSize)
	}
	return b, err
}

// Records reads a file of records: u64 index, if the file has indexes, then u32 length and value.
type Records struct {
	name    string
	indexed bool
	f       fs.File
	r       *bufio.Reader
	left    int64 // bytes
	buf     []byte

	folder  *Folder
	earlier []segment // the archive segments whose records come before the records of f
	size    int64     // of f, until it is its turn
}

// Certificates returns the certificates in chancery/certificates.bin, by the index of their done leaf.
func (f *Folder) Certificates() (*Records, error) {
	return f.recordsAcross("chancery/certificates.bin")
}

// Orphans are, by the index of their intent, the expiry times of certificates that may exist: u64 seconds since 1970 each.
// Only the exporter vouches for them.
func (f *Folder) Orphans() (*Records, error) { return f.records("chancery/orphans.bin", true) }

// Evidence returns the records of the intents' evidence, by their index; ErrMissing in older exports.
func (f *Folder) Evidence() (*Records, error) { return f.recordsAcross("chancery/evidence.bin") }

// Openings open commitments of entries, by their index; ErrMissing unless they were asked for.
func (f *Folder) Openings() (*Records, error) { return f.records("chancery/openings.bin", true) }

// CRLs returns the CRLs in chancery/crls.bin, the newest of each issuer.
func (f *Folder) CRLs() (*Records, error) { return f.records("chancery/crls.bin", false) }

// Issuers returns the certificates of chancery/issuers.bin.
func (f *Folder) Issuers() (*Records, error) { return f.records("chancery/issuers.bin", false) }

func (f *Folder) records(name string, indexed bool) (*Records, error) {
	r, err := f.open(name, 0)
	if err != nil {
		return nil, err
	}
	st, err := r.Stat()
	if err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return &Records{name: name, indexed: indexed, f: r, r: bufio.NewReaderSize(r, 1<<18), size: st.Size(), folder: f}, nil
}

// recordsAcross is records for a file that begins in the archive.
func (f *Folder) recordsAcross(name string) (*Records, error) {
	r, err := f.records(name, true)
	if err != nil {
		return nil, err
	}
	r.earlier = f.segmentsFrom(f.skip)
	return r, nil
}

// nextFile continues with the next file that is not empty, if there is one.
func (r *Records) nextFile() error {
	for r.left == 0 && len(r.earlier) > 0 {
		b, err := r.folder.archived(r.earlier[0], r.name)
		if err != nil {
			return err
		}
		r.r.Reset(bytes.NewReader(b))
		r.left, r.earlier = int64(len(b)), r.earlier[1:]
	}

	if r.left == 0 {
		r.r.Reset(r.f)
		r.left, r.size = r.size, 0
	}

	return nil
}

// Next returns the next record, io.EOF after the last. The value is valid until the next call.
func (r *Records) Next() (index uint64, value []byte, err error) {
	if err := r.nextFile(); err != nil {
		return 0, nil, err
	}
	if r.left == 0 {
		return 0, nil, io.EOF
	}

	var head [12]byte
	h := head[:]
	if !r.indexed {
		h = head[8:]
	}
	if _, err := io.ReadFull(r.r, h); err != nil {
		return 0, nil, fmt.Errorf("%s is truncated", r.name)
	}

	n := int64(binary.BigEndian.Uint32(head[8:]))
	if r.left -= int64(len(h)) + n; r.left < 0 || n > maxRecord {
		return 0, nil, fmt.Errorf("%s is truncated, or a record of %d bytes is too long", r.name, n)
	}

	if int64(cap(r.buf)) < n {
		r.buf = make([]byte, n)
	}
	if _, err := io.ReadFull(r.r, r.buf[:n]); err != nil {
		return 0, nil, fmt.Errorf("%s is truncated", r.name)
	}

	return binary.BigEndian.Uint64(head[:8]), r.buf[:n], nil
}

// Close closes the file.
func (r *Records) Close() error { return r.f.Close() }
