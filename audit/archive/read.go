package archive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"chancery/audit"
)

// Present checks that the store has the segment, by its list of files alone.
func (a *Archive) Present(ctx context.Context, r Record) error {
	_, err := a.fetch(ctx, r.file(sumsFile), hasDigest(r.Sums))
	return err
}

// digestOf returns the digest that a segment lists for a file.
func (a *Archive) digestOf(ctx context.Context, r Record, name string) (h Hash, err error) {
	sums, err := a.fetchCached(ctx, r.file(sumsFile), hasDigest(r.Sums))
	if err != nil {
		return h, err
	}
	for line := range bytes.Lines(sums) {
		if digest, ok := bytes.CutSuffix(line, []byte("  "+name+"\n")); ok && h.UnmarshalText(digest) == nil {
			return h, nil
		}
	}
	return h, malformed(r, sumsFile, fmt.Errorf("it does not list %s", name))
}

// malformed returns the error for a file that has the recorded digest and is still invalid. The store is not to blame for that:
// no archiver wrote such a record, so the error wraps audit.ErrTampered.
func malformed(r Record, name string, why error) error {
	return r.file(name).fails(fmt.Errorf("%w: %w", audit.ErrTampered, why))
}

// readListed returns a file of a segment, checked against the digest that SHA256SUMS lists for it.
func (a *Archive) readListed(ctx context.Context, r Record, name string) ([]byte, error) {
	digest, err := a.digestOf(ctx, r, name)
	if err != nil {
		return nil, err
	}
	return a.fetchCached(ctx, r.file(name), hasDigest(digest))
}

// readDecoded is [Archive.readListed] followed by decode.
func readDecoded[T any](ctx context.Context, a *Archive, r Record, name string, decode func([]byte) ([]T, error)) ([]T, error) {
	b, err := a.readListed(ctx, r, name)
	if err != nil {
		return nil, err
	}
	values, err := decode(b)
	if err != nil {
		return nil, malformed(r, name, err)
	}
	return values, nil
}

// Bundle returns the entries of the n-th tile of the audit log.
func (a *Archive) Bundle(ctx context.Context, r Record, n uint64) ([][]byte, error) {
	return readDecoded(ctx, a, r, audit.TilePath("entries", n, audit.TileWidth), decodeBundle)
}

// Tile returns the n-th tile of level 0.
func (a *Archive) Tile(ctx context.Context, r Record, n uint64) ([]byte, error) {
	return a.readListed(ctx, r, audit.TilePath("0", n, audit.TileWidth))
}

// Certificates returns [Contents.Certificates].
func (a *Archive) Certificates(ctx context.Context, r Record) ([]Certificate, error) {
	certs, err := readDecoded(ctx, a, r, inventoryFile, decodeLines[Certificate])
	if err != nil {
		return nil, err
	}

	ders, err := readDecoded(ctx, a, r, certificatesFile, decodeIndexed)
	if err != nil {
		return nil, err
	}
	if !slices.EqualFunc(certs, ders, func(c Certificate, der Indexed) bool { return c.Done == der.Index }) {
		return nil, malformed(r, inventoryFile, errors.New("it lists other certificates than the archive segment has"))
	}

	for i := range certs {
		certs[i].DER = ders[i].Value
	}

	return certs, nil
}

// Evidence returns [Contents.Evidence].
func (a *Archive) Evidence(ctx context.Context, r Record) ([]Indexed, error) {
	return readDecoded(ctx, a, r, evidenceFile, decodeIndexed)
}

// Checkpoints returns [Contents.Checkpoints].
func (a *Archive) Checkpoints(ctx context.Context, r Record) ([]string, error) {
	return readDecoded(ctx, a, r, checkpointsFile, decodeNotes)
}

// IntentsOf returns the intents of a segment that may list a subject, in ascending order.
func (a *Archive) IntentsOf(ctx context.Context, r Record, subject int64) ([]uint64, error) {
	// The summary has the range of the segment's subjects, which can save reading its index.
	span := r.Summary.Subjects
	if len(span) != 2 {
		return nil, nil
	}
	if subject < span[0] || subject > span[1] {
		return nil, nil
	}
	index, err := a.readListed(ctx, r, usesFile)
	if err != nil {
		return nil, err
	}
	return intentsIn(index, subject), nil
}

// Read reads every file of a segment from the store, except its personal values. It also checks the files that can be computed from the
// entries against them.
func (a *Archive) Read(ctx context.Context, r Record) (c *Contents, err error) {
	// Bypass the cache, because the point is to see what the store has now.
	a = a.Fresh()
	c = &Contents{From: r.From}
	if c.Certificates, err = a.Certificates(ctx, r); err != nil {
		return nil, err
	}
	if c.Evidence, err = a.Evidence(ctx, r); err != nil {
		return nil, err
	}

	if c.Checkpoints, err = a.Checkpoints(ctx, r); err != nil {
		return nil, err
	}
	if c.Orders, err = readDecoded(ctx, a, r, ordersFile, decodeLines[Order]); err != nil {
		return nil, err
	}
	if c.Leaves, err = a.leaves(ctx, r); err != nil {
		return nil, err
	}

	derived, err := c.derivedFiles()
	if err != nil {
		return nil, err
	}

	g, each := errgroup.WithContext(ctx)
	g.SetLimit(transfers / 2)

	for name, want := range derived {
		g.Go(func() error {
			have, err := a.readListed(each, r, name)
			if err == nil && !bytes.Equal(have, want) {
				return malformed(r, name, errors.New("it does not follow from the entries"))
			}
			return err
		})
	}

	return c, g.Wait()
}

func (a *Archive) leaves(ctx context.Context, r Record) ([][]byte, error) {
	bundles := make([][][]byte, (r.To-r.From)/audit.TileWidth)
	g, each := errgroup.WithContext(ctx)
	g.SetLimit(transfers / 2)

	for i := range bundles {
		g.Go(func() (err error) {
			bundles[i], err = a.Bundle(each, r, r.From/audit.TileWidth+uint64(i))
			return err
		})
	}

	if err := g.Wait(); err != nil {
		return nil, err
	}

	return slices.Concat(bundles...), nil
}
