package export

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/audit/archive"
	"chancery/audit/integrity"
	"chancery/audit/witness"
	"chancery/ca"
	"chancery/cmd/internal/export/folder"
	"chancery/dbstore/tables"
	"chancery/hsmstore"
)

// Progress is told the current step, and how much of it is done. of is 0 if that is not known.
type Progress = func(step string, done, of uint64)

// The steps.
const (
	StepCheckpoint   = "checkpoint"
	StepEntries      = "entries"
	StepCertificates = "certificates"
	StepRecords      = "records"
	StepTables       = "tables"
	StepPacking      = "packing"
)

// exportWidth is the number of entries of a full bundle (C2SP tlog-tiles).
const exportWidth = audit.TileWidth

// Snapshot is one export being written.
type Snapshot struct {
	st       *tables.Store
	progress Progress
	id       audit.LedgerID
	Origin   string
	keys     [][]byte // the keys that sign checkpoints
	note     string   // the signed checkpoint at which the export ends
	Size     uint64   // the number of entries that the checkpoint covers
	head     uint64   // entries in the database
	skipped  uint64   // entries that are left to the archive

	witnesses []*witness.Key
	// LacksCosignatures is the number of witnesses that have not cosigned that checkpoint.
	LacksCosignatures int

	WithOpenings   bool // personal values too
	WithoutArchive bool

	temporary   bool // the folder is packed and removed, so it need not survive a crash
	forEvidence bool // the export is verified at once, and has only the checkpoints that this needs
	closed      bool

	crls         map[[32]byte]bool // artefact hashes of CRLs' done entries
	withCRL      map[string]bool   // their names, see [nameOfCRL]
	issuers      map[[32]byte]bool // issuers' certificates; true once an entry records it
	intents      map[uint64]string // open intents of CRLs: their names
	newKeys      []uint64          // the entries that generate checkpoint keys
	Certificates uint64
	LeftOut      []string
}

// checkpointWait is how long the export waits for a checkpoint that covers all entries.
const checkpointWait = 3 * time.Second

// Open opens a snapshot of the database, if possible one that its newest checkpoint covers: a running server signs a checkpoint within a
// second or two. It waits as long for the cosignatures of the witnesses, if there are any.
func Open(
	ctx context.Context, snapshot func(context.Context) (*tables.Store, error), witnesses []*witness.Key, progress Progress,
) (*Snapshot, error) {
	var signedAtFirst uint64
	for end := time.Now().Add(checkpointWait); ; {
		st, err := snapshot(ctx)
		if err != nil {
			return nil, err
		}

		e := &Snapshot{st: st, progress: progress, witnesses: witnesses}
		if err := e.begin(ctx); err != nil {
			return nil, errors.Join(err, st.Close())
		}

		signedAtFirst = cmp.Or(signedAtFirst, e.Size)
		if err := e.preferCosigned(ctx, witnesses, signedAtFirst); err != nil {
			return nil, errors.Join(err, st.Close())
		}

		over := time.Now().After(end)
		if e.Size == 0 && over {
			return nil, errors.Join(errors.New("the audit log has no signed checkpoint yet; start the server once"), st.Close())
		}
		if complete := e.Size == e.head && e.LacksCosignatures == 0; complete || over {
			return e, nil
		}

		progress(StepCheckpoint, 0, 0)
		if err := st.Close(); err != nil {
			return nil, err
		}

		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(300 * time.Millisecond):
		}
	}
}

// Close releases the snapshot of the database. It may be called again.
func (e *Snapshot) Close() error {
	if e.closed {
		return nil
	}
	e.closed = true
	return e.st.Close()
}

// begin reads the audit log's identity, and its signed checkpoints.
func (e *Snapshot) begin(ctx context.Context) error {
	head, err := e.st.Head(ctx)
	if err != nil {
		return err
	}
	if e.head = head.Size; e.head == 0 {
		return errors.New("the audit log is empty")
	}

	if e.id, e.Origin, e.keys, err = CheckpointKeys(ctx, e.st); err != nil {
		return err
	}

	archived, err := e.st.History().Size(ctx)
	if err != nil {
		return err
	}

	err = e.st.CheckpointsBetween(ctx, archived, head.Size, func(size uint64, _, note string) error {
		if note != "" {
			e.note, e.Size = note, size
		}
		return nil
	})
	if err != nil || e.note == "" {
		return err
	}

	if _, err := audit.OpenCheckpoint(e.note, e.Origin, e.keys); err != nil {
		return fmt.Errorf("%w: the newest checkpoint: %w", audit.ErrTampered, err)
	}

	return nil
}

// preferCosigned lets the export end at the checkpoint with the most cosignatures among the checkpoints of at least a given size. In a busy
// CA the newest has none yet.
func (e *Snapshot) preferCosigned(ctx context.Context, witnesses []*witness.Key, size uint64) error {
	e.LacksCosignatures = len(witnesses)
	best, err := witness.Notes{Storage: e.st.Witnesses(), Origin: e.Origin, Keys: witnesses}.Best(ctx, size)
	if err != nil {
		return err
	}
	if best.Cosignatures == 0 || best.Size > e.Size {
		return nil
	}

	if _, err := audit.OpenCheckpoint(best.Note, e.Origin, e.keys); err != nil {
		return fmt.Errorf("%w: a checkpoint in the table witness_note: %w", audit.ErrTampered, err)
	}

	e.note = best.Note
	e.Size = best.Size
	e.LacksCosignatures -= best.Cosignatures
	return nil
}

// WriteLedger writes the export. Order matters: export.json says that the folder is unfinished before anything else changes,
// and that it is complete after everything has. A crash in between leaves a folder that chancery-verify refuses and the next
// export finishes.
func (e *Snapshot) WriteLedger(ctx context.Context, dir string) error {
	state := folder.Info{
		Version: audit.NewestFormat, Whole: !e.WithoutArchive,
		Origin: e.Origin, Ledger: hex.EncodeToString(e.id[:]), Size: e.Size, LeftOut: []string{},
	}
	continues := func(note string) (bool, error) { return audit.Continues(ctx, e.st, e.head, e.Origin, note) }
	if err := folder.Check(dir, state, continues); err != nil {
		return err
	}

	x := folder.Tree{Dir: dir, Temporary: e.temporary}
	if err := x.WriteInfo(state); err != nil {
		return err
	}

	for _, step := range []func(context.Context, folder.Tree) error{
		e.wantIssuers, e.skipArchive, e.bundles, e.tiles, e.writeCertificates, e.writeOrphans, e.writeRecords, e.writeOpenings,
		e.writeIssuers, e.writeUserList, e.writeCheckpoints,
	} {
		if err := step(ctx, x); err != nil {
			return err
		}
	}

	state.Made = time.Now().UTC().Format(time.RFC3339)
	state.LeftOut = append(state.LeftOut, e.LeftOut...)
	return x.Complete(state)
}

// wantIssuers records whose certificates are looked for among the entries.
func (e *Snapshot) wantIssuers(ctx context.Context, _ folder.Tree) error {
	e.crls, e.withCRL, e.issuers, e.intents = map[[32]byte]bool{}, map[string]bool{}, map[[32]byte]bool{}, map[uint64]string{}
	issuers, err := e.st.CA().Issuers(ctx)
	for _, i := range issuers {
		e.issuers[sha256.Sum256(i.DER)] = false
	}
	return err
}

// skipArchive lists the archive segments that are left out. The entries of issuers and of the newest CRLs are among the entries that stay.
func (e *Snapshot) skipArchive(ctx context.Context, x folder.Tree) (err error) {
	if !e.WithoutArchive {
		return nil
	}

	var list []byte
	e.skipped, err = e.st.History().EachSegment(ctx, func(s archive.Segment) error {
		list = fmt.Appendf(list, "%d %d %x %s\n", s.From, s.To, s.Sums[:], s.Folder)
		return nil
	})
	if err != nil {
		return err
	}

	if err := e.st.StoredLeaves(ctx, 0, e.skipped, func(l audit.StoredLeaf) error { return e.scanEntry(l.Bytes, l.Index) }); err != nil {
		return err
	}

	return x.Put("chancery/archived", list)
}

// bundles writes the entries and the hash tiles of level 0.
func (e *Snapshot) bundles(ctx context.Context, x folder.Tree) error {
	for n := e.skipped / exportWidth; n*exportWidth < e.Size; n++ {
		w := min(exportWidth, e.Size-n*exportWidth)
		e.progress(StepEntries, n*exportWidth, e.Size)
		b, hashes, err := e.bundle(ctx, x, n, w)
		if err != nil {
			return err
		}

		if err := e.scanBundle(b, n*exportWidth); err != nil {
			return err
		}
		if err := x.Put(audit.TilePath("entries", n, w), b); err != nil {
			return err
		}
		if err := x.Put(audit.TilePath("0", n, w), hashes); err != nil {
			return err
		}
	}

	return nil
}

// usualBundle is the capacity for a bundle of typical entries, in bytes.
const usualBundle = exportWidth * 512

// bundle returns the n-th bundle with its hashes: the bundle that is in the folder, if it is full and hashes to the tile in the database,
// otherwise a bundle built from the database.
func (e *Snapshot) bundle(ctx context.Context, x folder.Tree, n, w uint64) (b, hashes []byte, err error) {
	var tile []byte
	if w == exportWidth {
		if tile, err = e.st.Tile(ctx, 0, n); err != nil {
			return nil, nil, fmt.Errorf("%w: hash tile 0/%d: %w", audit.ErrTampered, n, err)
		}
		if old, err := os.ReadFile(x.Path(audit.TilePath("entries", n, w))); err == nil && bytes.Equal(bundleHashes(old), tile) {
			return old, tile, nil
		}
	}

	first := n * exportWidth
	b = make([]byte, 0, usualBundle)
	err = e.st.Leaves(ctx, first, first+w, func(_ uint64, leaf []byte) error {
		b = append(binary.BigEndian.AppendUint16(b, uint16(len(leaf))), leaf...)
		return nil
	})
	if err != nil {
		return nil, nil, err
	}

	if tile != nil && e.forEvidence {
		return b, tile, nil // The verifier's code compares the two next.
	}

	hashes = bundleHashes(b)
	if tile != nil && !bytes.Equal(tile, hashes) {
		return nil, nil, fmt.Errorf("%w: entries %d to %d do not hash to their tile; see chancery audit verify",
			audit.ErrTampered, first, first+w-1)
	}

	return b, hashes, nil
}

// bundleHashes returns the leaf hashes of a bundle, nil if it is not one.
func bundleHashes(b []byte) (out []byte) {
	for len(b) > 0 {
		if len(b) < 2 || len(b)-2 < int(binary.BigEndian.Uint16(b)) {
			return nil
		}
		n := 2 + int(binary.BigEndian.Uint16(b))
		h := audit.LeafHash(b[2:n])
		out, b = append(out, h[:]...), b[n:]
	}
	return out
}

func (e *Snapshot) scanBundle(b []byte, index uint64) error {
	for ; len(b) > 0; index++ {
		n := 2 + int(binary.BigEndian.Uint16(b))
		if err := e.scanEntry(b[2:n], index); err != nil {
			return err
		}
		b = b[n:]
	}
	return nil
}

// unreadable returns the error for an entry that cannot be decoded.
func unreadable(index uint64, err error) error {
	if errors.Is(err, audit.ErrNewer) {
		return fmt.Errorf("entry %d: %w; export with the version of Chancery that wrote it", index, err)
	}
	return fmt.Errorf("%w: entry %d: %w", audit.ErrTampered, index, err)
}

// scanEntry finds in an entry which checkpoint keys, issuers and CRLs are exported.
func (e *Snapshot) scanEntry(raw []byte, index uint64) error {
	l, err := audit.DecodeKnown(raw)
	if err != nil {
		return unreadable(index, err)
	}

	if purpose, _ := l.Uint(audit.TagPurpose); l.Op == audit.OpKeyGenerate && audit.Purpose(purpose) == audit.PurposeCheckpoint {
		e.newKeys = append(e.newKeys, index)
	}

	artefact, recorded := l.Hash(audit.TagArtefact)
	if _, issuer := e.issuers[artefact]; issuer && recorded {
		e.issuers[artefact] = true
	}
	if l.Op != audit.OpCRL {
		return nil
	}

	if l.Kind == audit.KindIntent {
		issuer, _ := l.Hash(audit.TagIssuer)
		shard, _ := l.Uint(audit.TagShard)
		_, delta := l.Uint(audit.TagBaseNumber)
		e.intents[index] = nameOfCRL(issuer, shard, delta)
		return nil
	}

	if l.Kind == audit.KindDone {
		e.crls[artefact], e.withCRL[e.intents[l.Closes]] = true, true
	}

	delete(e.intents, l.Closes)
	return nil
}

// tiles writes the hash tiles above level 0.
func (e *Snapshot) tiles(ctx context.Context, x folder.Tree) error {
	for level := 1; e.Size>>(8*level) > 0; level++ {
		count := e.Size >> (8 * level)
		for n := uint64(0); n*exportWidth < count; n++ {
			w := min(exportWidth, count-n*exportWidth)
			data, err := e.tile(ctx, level, n, w)
			if err != nil {
				return fmt.Errorf("%w: hash tile %d/%d: %w", audit.ErrTampered, level, n, err)
			}
			if err := x.Put(audit.TilePath(fmt.Sprint(level), n, w), data); err != nil {
				return err
			}
		}
	}

	return nil
}

// tile returns a tile of the database, or made of the full ones below it.
func (e *Snapshot) tile(ctx context.Context, level int, n, w uint64) (data []byte, err error) {
	if w == exportWidth {
		return e.st.Tile(ctx, level, n)
	}

	for i := range w {
		below, err := e.st.Tile(ctx, level-1, n*exportWidth+i)
		if err != nil {
			return nil, err
		}
		h := rootOfTile(below)
		data = append(data, h[:]...)
	}

	return data, nil
}

// rootOfTile returns the hash over a full tile (RFC 6962 §2.1).
func rootOfTile(b []byte) tlog.Hash {
	var hs []tlog.Hash
	for ; len(b) >= tlog.HashSize; b = b[tlog.HashSize:] {
		hs = append(hs, tlog.Hash(b[:tlog.HashSize]))
	}

	for len(hs) > 1 {
		for i := range len(hs) / 2 {
			hs[i] = tlog.NodeHash(hs[2*i], hs[2*i+1])
		}
		hs = hs[:len(hs)/2]
	}

	return hs[0]
}

func (e *Snapshot) writeCertificates(ctx context.Context, x folder.Tree) error {
	return x.Stream("chancery/certificates.bin", func(w io.Writer) error {
		return e.st.History().EachCertificate(ctx, e.skipped, e.Size, func(done uint64, der []byte) error {
			if e.Certificates++; e.Certificates%1024 == 0 {
				e.progress(StepCertificates, done, e.Size)
			}
			return record(w, &done, der)
		})
	})
}

// writeOrphans writes the expiry of certificates that may exist though nobody was given them: the audit log does not say, and a CRL may
// drop their serials after that.
func (e *Snapshot) writeOrphans(ctx context.Context, x folder.Tree) error {
	return x.Stream("chancery/orphans.bin", func(w io.Writer) error {
		return e.st.CA().ExportOrphans(ctx, e.Size, func(intent uint64, notAfter int64) error {
			return record(w, &intent, binary.BigEndian.AppendUint64(nil, uint64(notAfter)))
		})
	})
}

// writeRecords writes the evidence of the intents to sign certificates.
func (e *Snapshot) writeRecords(ctx context.Context, x folder.Tree) error {
	written := 0
	return x.Stream("chancery/evidence.bin", func(w io.Writer) error {
		return e.st.History().EachEvidence(ctx, e.skipped, e.Size, func(intent uint64, b []byte) error {
			if written++; written%1024 == 0 {
				e.progress(StepRecords, intent, e.Size)
			}
			return record(w, &intent, b)
		})
	})
}

// writeOpenings writes personal values if they are asked for. Otherwise it deletes the values of an older export: some may have been erased
// since.
func (e *Snapshot) writeOpenings(ctx context.Context, x folder.Tree) error {
	if !e.WithOpenings {
		if err := os.Remove(x.Path(folder.OpeningsFile)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		return nil
	}

	return x.Stream(folder.OpeningsFile, func(w io.Writer) error {
		return e.st.Openings(ctx, audit.OpeningQuery{To: e.Size}, func(s audit.StoredOpenings) error {
			return record(w, &s.Index, audit.EncodeOpenings(s.Openings))
		})
	})
}

// record writes u64 index, if it has one, u32 length, value.
func record(w io.Writer, index *uint64, value []byte) error {
	b := make([]byte, 0, 8+4+len(value))
	if index != nil {
		b = binary.BigEndian.AppendUint64(b, *index)
	}
	b = binary.BigEndian.AppendUint32(b, uint32(len(value)))
	_, err := w.Write(append(b, value...))
	return err
}

// writeIssuers writes the issuers that the entries record, and the newest CRLs of each. A
// CRL that is newer than the checkpoint cannot be checked and is left out.
func (e *Snapshot) writeIssuers(ctx context.Context, x folder.Tree) error {
	issuers, err := e.st.CA().Issuers(ctx)
	if err != nil {
		return err
	}

	var certs bytes.Buffer
	for _, i := range issuers {
		if e.issuers[sha256.Sum256(i.DER)] {
			if err := record(&certs, nil, i.DER); err != nil {
				return err
			}
		}
	}

	if err := x.Put("chancery/issuers.bin", certs.Bytes()); err != nil {
		return err
	}

	var all []integrity.CRLRow
	if err := e.st.CA().CRLRows(ctx, func(r integrity.CRLRow) error { all = append(all, r); return nil }); err != nil {
		return err
	}

	place := func(r integrity.CRLRow) int { // the issuers' order, which does not depend on their keys
		return slices.IndexFunc(issuers, func(i ca.IssuerRecord) bool { return i.SPKI == r.Issuer })
	}
	slices.SortStableFunc(all, func(a, b integrity.CRLRow) int { return place(a) - place(b) })
	return x.Stream("chancery/crls.bin", func(w io.Writer) error {
		for _, r := range all {
			der, err := e.st.CA().CRLBytes(ctx, r.Issuer, r.Shard, r.Delta)
			if err != nil {
				return err
			}

			if der != nil && e.crls[sha256.Sum256(der)] {
				if err := record(w, nil, der); err != nil {
					return err
				}
			} else if name := nameOfCRL(r.Issuer, r.Shard, r.Delta); e.withCRL[name] {
				e.LeftOut = append(e.LeftOut, name)
			}
		}
		return nil
	})
}

// nameOfCRL returns how export.json names a CRL that was left out.
func nameOfCRL(issuer [32]byte, shard uint64, delta bool) string {
	name := "crl " + hex.EncodeToString(issuer[:])
	if shard > 0 {
		name += fmt.Sprintf(" %d", shard)
	}
	if delta {
		name = "delta " + name
	}
	return name
}

// writeUserList writes all user lists that were ever in force: the first one, and each that followed with the signatures that decided it.
func (e *Snapshot) writeUserList(ctx context.Context, x folder.Tree) error {
	h, err := e.st.Users().UserLists(ctx)
	if err != nil {
		return err
	}

	type signedApproval struct {
		Proposal []byte              `json:"proposal"`
		Votes    []quorum.VoteRecord `json:"votes"`
	}
	type change struct {
		UserList       quorum.UserList `json:"roster"`
		SignedApproval signedApproval  `json:"warrant"`
		Leaf           uint64          `json:"leaf"`
	}

	out := struct {
		Version  uint64           `json:"version,omitzero"`
		Quorum   int              `json:"quorum"`
		Officers []quorum.Officer `json:"officers"`
		Changes  []change         `json:"changes,omitempty"`
	}{Version: h.Base.Version, Quorum: h.Base.Quorum, Officers: append([]quorum.Officer{}, h.Base.Officers...)}
	for _, c := range h.Changes {
		if c.Leaf >= e.Size { // the change decided nothing before the checkpoint
			e.LeftOut = append(e.LeftOut, fmt.Sprintf("version %d of the list of users", c.UserList.Version))
			break
		}
		out.Changes = append(out.Changes, change{c.UserList, signedApproval{c.SignedApproval.Proposal, c.SignedApproval.Votes}, c.Leaf})
	}

	return x.JSON("chancery/roster.json", out)
}

// writeCheckpoints writes the newest checkpoint, and the older checkpoints. There may be one for each second, and a verifier needs only the
// checkpoints that vouch for a new checkpoint key: the first after the entry of each.
func (e *Snapshot) writeCheckpoints(ctx context.Context, x folder.Tree) error {
	unvouched := e.newKeys
	err := x.Stream("chancery/checkpoints", func(w io.Writer) error {
		older := func(size uint64, _, note string) error {
			if note == "" || size >= e.Size {
				return nil
			}

			vouchesFor, _ := slices.BinarySearch(unvouched, size)
			unvouched = unvouched[vouchesFor:]
			if e.forEvidence && vouchesFor == 0 {
				return nil
			}

			_, err := io.WriteString(w, note+"--\n")
			return err
		}

		if e.WithoutArchive {
			return e.st.CheckpointsBetween(ctx, e.skipped+1, e.Size, older)
		}

		return e.st.Checkpoints(ctx, older)
	})
	if err != nil {
		return err
	}

	return x.Put("checkpoint", []byte(e.note))
}

// CheckpointKeys returns the keys that sign checkpoints, according to entry 0 and the key generation entries in a database.
func CheckpointKeys(ctx context.Context, st *tables.Store) (audit.LedgerID, string, [][]byte, error) {
	keys, err := st.Cluster().Keys(ctx)
	if err != nil {
		return audit.LedgerID{}, "", nil, err
	}
	return audit.CheckpointKeys(ctx, st, hsmstore.CheckpointKeyEntries(keys))
}
