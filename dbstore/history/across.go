package history

import (
	"bytes"
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"chancery/audit"
	"chancery/audit/archive"
)

// Leaves calls fn for the archived entries from an index up to the end of its tile, but below to, and returns where it ended.
func (r Reader) Leaves(ctx context.Context, from, to uint64, fn func(uint64, []byte) error) (next uint64, err error) {
	s, err := r.StretchAt(ctx, from)
	if errors.Is(err, audit.ErrNotFound) {
		return 0, fmt.Errorf("%w: leaf %d is missing", audit.ErrTampered, from)
	}
	if err != nil {
		return 0, err
	}
	n := from / audit.TileWidth
	leaves, err := r.Files.Bundle(ctx, s.Record, n)
	if err != nil {
		return 0, err
	}
	to = min(to, (n+1)*audit.TileWidth)
	for index := from; index < to; index++ {
		if err := fn(index, bytes.Clone(leaves[index%audit.TileWidth])); err != nil {
			return 0, err
		}
	}
	return to, nil
}

// Tile returns an archived tile of level 0. Errors: audit.ErrNotFound.
func (r Reader) Tile(ctx context.Context, n uint64) ([]byte, error) {
	s, err := r.StretchAt(ctx, n*audit.TileWidth)
	if err != nil {
		return nil, err
	}
	data, err := r.Files.Tile(ctx, s.Record, n)
	return bytes.Clone(data), err
}

// Closing returns the archived entry that closes an intent. If it were in a later stretch, it would have stayed in the database.
// Errors: audit.ErrNotFound.
func (r Reader) Closing(ctx context.Context, intent uint64) (uint64, error) {
	s, err := r.StretchAt(ctx, intent)
	if err != nil {
		return 0, err
	}
	for n := intent / audit.TileWidth; n*audit.TileWidth < s.To; n++ {
		leaves, err := r.Files.Bundle(ctx, s.Record, n)
		if err != nil {
			return 0, err
		}
		for index := max(intent+1, n*audit.TileWidth); index < (n+1)*audit.TileWidth; index++ {
			if l, err := audit.DecodeLeaf(leaves[index%audit.TileWidth]); err == nil && l.Closes == intent {
				return index, nil
			}
		}
	}
	return 0, audit.ErrNotFound
}

// IntentsOf implements [kms.Storage].
func (r Reader) IntentsOf(ctx context.Context, subject int64, below uint64, limit int) ([]uint64, error) {
	out, err := r.numbers(ctx, "SELECT intent FROM key_use WHERE subject = ? AND intent < ? ORDER BY intent DESC LIMIT ?",
		subject, int64(below), limit)
	if err != nil {
		return nil, err
	}
	archived, err := r.Size(ctx)
	if err != nil {
		return nil, err
	}
	out = slices.DeleteFunc(out, func(intent uint64) bool { return intent < archived })
	for next := min(below, archived); next > 0 && len(out) < limit; {
		s, err := r.StretchAt(ctx, next-1)
		if err != nil {
			return nil, err
		}
		found, err := r.Files.IntentsOf(ctx, s.Record, subject)
		if err != nil {
			return nil, err
		}
		for _, intent := range slices.Backward(found) {
			if intent < below && len(out) < limit {
				out = append(out, intent)
			}
		}
		next = s.From
	}
	return out, nil
}

// traceOf returns the number by which something that has left is remembered.
func traceOf(parts ...[]byte) int64 {
	sum := sha256.Sum256(slices.Concat(parts...))
	return int64(binary.BigEndian.Uint64(sum[:]))
}

// keyTrace is the stretch in the trace of a key.
const keyTrace = -1

// KeyCertified reports whether a certificate that has left had a key.
func (r Reader) KeyCertified(ctx context.Context, spki [32]byte) (bool, error) {
	if r.Older {
		return false, nil
	}
	found, err := r.numbers(ctx, "SELECT 1 FROM archive_trace WHERE hash = ? AND begins = ?", traceOf(spki[:]), keyTrace)
	return len(found) > 0, err
}

// decoding lets one lookup at a time decode the certificates of a stretch: anyone who knows a serial can ask for one.
var decoding = make(chan struct{}, 1)

// Certificate returns a certificate that has left the database, and its stretch. Errors: audit.ErrNotFound.
func (r Reader) Certificate(ctx context.Context, issuer [32]byte, serial []byte) (archive.Certificate, archive.Record, error) {
	traced, err := r.stretches(ctx, "WHERE s.begins IN (SELECT begins FROM archive_trace WHERE hash = ?)", traceOf(issuer[:], serial))
	if err != nil {
		return archive.Certificate{}, archive.Record{}, err
	}
	if len(traced) > 0 {
		select {
		case decoding <- struct{}{}:
			defer func() { <-decoding }()
		case <-ctx.Done():
			return archive.Certificate{}, archive.Record{}, ctx.Err()
		}
	}
	text := hex.EncodeToString(serial)
	for _, s := range traced {
		certs, err := r.Files.Certificates(ctx, s.Record)
		if err != nil {
			return archive.Certificate{}, archive.Record{}, err
		}
		for _, c := range certs {
			if c.Issuer == issuer && c.Serial == text {
				c.DER = bytes.Clone(c.DER)
				return c, s.Record, nil
			}
		}
	}
	return archive.Certificate{}, archive.Record{}, audit.ErrNotFound
}

// CertificatesAfter returns the first archived certificates whose done entry is above after, at most limit.
func (r Reader) CertificatesAfter(ctx context.Context, after uint64, limit int) (out []archive.Certificate, err error) {
	for next := after + 1; len(out) < limit; {
		s, err := r.StretchAt(ctx, next)
		if errors.Is(err, audit.ErrNotFound) {
			break
		}
		if err != nil {
			return nil, err
		}
		certs, err := r.Files.Certificates(ctx, s.Record)
		if err != nil {
			return nil, err
		}
		out = append(out, slices.DeleteFunc(certs, func(c archive.Certificate) bool { return c.Done <= after })...)
		next = s.To
	}
	return out[:min(limit, len(out))], nil
}

// Evidence returns the evidence of a certificate that has left the database. Errors: audit.ErrNotFound.
func (r Reader) Evidence(ctx context.Context, issuer [32]byte, serial []byte) ([]byte, error) {
	c, s, err := r.Certificate(ctx, issuer, serial)
	if err != nil {
		return nil, err
	}
	all, err := r.Files.Evidence(ctx, s)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(all, func(e archive.Indexed) bool { return e.Index == c.Intent })
	if i < 0 {
		return nil, audit.ErrNotFound
	}
	return bytes.Clone(all[i].Value), nil
}

// EachCheckpoint calls fn for every archived checkpoint, and returns the size up to which they are archived.
func (r Reader) EachCheckpoint(ctx context.Context, fn func(size uint64, body, note string) error) (size uint64, err error) {
	return r.EachStretch(ctx, func(s archive.Stretch) error {
		notes, err := r.Files.Checkpoints(ctx, s.Record)
		if err != nil {
			return err
		}
		for _, note := range notes {
			body, _, _ := strings.Cut(note, "\n\n")
			c, err := audit.ParseCheckpoint(body + "\n")
			if err != nil {
				return fmt.Errorf("%w: a checkpoint of the archived %s: %w", audit.ErrTampered, s, err)
			}
			if err := fn(c.Size, body+"\n", note); err != nil {
				return err
			}
		}
		return nil
	})
}

// EachCertificate calls fn for each certificate whose done entry is in from..size-1, in that order. from is where a stretch begins
// or the archive ends. fn must not query the database.
func (r Reader) EachCertificate(ctx context.Context, from, size uint64, fn func(done uint64, der []byte) error) error {
	archived, err := r.eachStretchFrom(ctx, from, func(s archive.Stretch) error {
		certs, err := r.Files.Certificates(ctx, s.Record)
		if err != nil {
			return err
		}
		for _, c := range certs {
			if err := fn(c.Done, c.DER); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return r.eachIndexed(ctx, fn, "SELECT done, der FROM certificate WHERE done >= ? AND done < ? ORDER BY done", archived, size)
}

// EachEvidence is [Reader.EachCertificate] for the evidence of intents.
func (r Reader) EachEvidence(ctx context.Context, from, size uint64, fn func(intent uint64, record []byte) error) error {
	archived, err := r.eachStretchFrom(ctx, from, func(s archive.Stretch) error {
		all, err := r.Files.Evidence(ctx, s.Record)
		if err != nil {
			return err
		}
		for _, e := range all {
			if err := fn(e.Index, e.Value); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return r.eachIndexed(ctx, fn,
		"SELECT intent, evidence FROM serial WHERE intent >= ? AND intent < ? AND evidence IS NOT NULL ORDER BY intent", archived, size)
}

func (r Reader) eachIndexed(ctx context.Context, fn func(uint64, []byte) error, query string, from, to uint64) error {
	return r.Each(ctx, func(rows *sql.Rows) error {
		var v archive.Indexed
		if err := rows.Scan(&v.Index, &v.Value); err != nil {
			return err
		}
		return fn(v.Index, v.Value)
	}, query, int64(from), int64(to))
}
