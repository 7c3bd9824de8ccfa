package authenticode

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"chancery/formats"
	"chancery/formats/cms"
)

// group is a signature followed by the signatures that are nested in it. Only a PE file can have several groups.
type group []*cms.Outline

// maxSignatures bounds how many signatures a file may have.
const maxSignatures = 8

// readGroups reads the signatures of a file, and takes the nested ones out, so that each is as its signer made it.
func readGroups(s subject) ([]group, error) {
	found, err := s.signatures()
	if err != nil {
		return nil, err
	}

	var groups []group
	count := 0
	for _, first := range found {
		var g group
		for waiting := [][]byte{first}; len(waiting) > 0; waiting = waiting[1:] {
			count++
			if count > maxSignatures {
				return nil, malformed("there are more than %d signatures", maxSignatures)
			}

			one, err := cms.ReadOutline(waiting[0])
			if err != nil {
				return nil, fmt.Errorf("signature %d: %w", count, err)
			}
			nested, err := one.Take(oidNested)
			if err != nil {
				return nil, fmt.Errorf("signature %d: %w", count, err)
			}

			g = append(g, one)
			waiting = append(waiting, nested...)
		}
		groups = append(groups, g)
	}

	return groups, nil
}

// layout is the signatures that a file has once it is signed. The new signature's place is nil.
type layout struct {
	groups []group
	others int // how many signatures of others stay
	advice []string
}

// arrange decides which signatures stay, and where the new signature goes: in the place of an earlier signature by the same key, or last.
func arrange(s subject, o formats.Options) (*layout, error) {
	if o.Replace {
		return &layout{groups: []group{{nil}}}, nil
	}

	found, err := readGroups(s)
	if errors.Is(err, formats.ErrMalformed) {
		return nil, formats.SignedByOther("", fmt.Sprintf("its signature cannot be kept (%v)", err))
	}
	if err != nil {
		return nil, err
	}

	l := &layout{}
	placed := false
	digests := newDigests(s)
	for _, g := range found {
		var kept group
		for _, one := range g {
			if o.IsOwn(one.Signer) {
				if !placed {
					kept = append(kept, nil)
				}
				placed = true
				continue
			}

			// Windows evaluates a file by its first signature, so a signature that no longer fits would spoil the new signature.
			if stale, err := digests.outdated(one); err != nil {
				return nil, err
			} else if stale {
				l.advice = append(l.advice, fmt.Sprintf("the signature of %s is removed, because the file was changed after it",
					formats.QuoteName(formats.NameOf(one.Signer))))
				continue
			}

			if s.room() == roomForOne {
				return nil, formats.SignedByOther(formats.NameOf(one.Signer), "the format has room for one signature")
			}
			kept = append(kept, one)
			l.others++
		}

		if len(kept) > 0 {
			l.groups = append(l.groups, kept)
		}
	}

	if l.others >= maxSignatures {
		return nil, formats.SignedByOther("", fmt.Sprintf("at most %d signatures are allowed", maxSignatures))
	}
	if !placed {
		l.placeLast(s.room())
	}
	return l, nil
}

func (l *layout) placeLast(r room) {
	if len(l.groups) == 0 || r == roomBeside {
		l.groups = append(l.groups, group{nil})
		return
	}

	l.groups[0] = append(l.groups[0], nil)
	l.advice = append(l.advice, fmt.Sprintf("the signature of %s stays, and Windows shows it first; --replace removes it",
		formats.QuoteName(formats.NameOf(l.groups[0][0].Signer))))
}

// encode returns the outer signatures, with the new signature in its place.
func (l *layout) encode(signature []byte) ([][]byte, error) {
	if l.others == 0 {
		return [][]byte{signature}, nil
	}

	own, err := cms.ReadOutline(signature)
	if err != nil {
		return nil, err
	}

	var outer [][]byte
	for _, g := range l.groups {
		g = slices.Clone(g)
		if at := slices.Index(g, nil); at >= 0 {
			g[at] = own
		}

		var nested [][]byte
		for _, one := range g[1:] {
			nested = append(nested, one.Bytes())
		}
		outer = append(outer, g[0].With(oidNested, nested))
	}

	return outer, nil
}

// outdated reports whether a signature is certainly for other content than the file has now.
func (d *digests) outdated(signature *cms.Outline) (bool, error) {
	content, _, oid, err := parseIndirect(signature.Content)
	h := anyHashOf(oid)
	if err != nil || h == 0 {
		return false, nil // the signature cannot be evaluated here, so it stays
	}

	digest, err := d.by(h)
	if errors.Is(err, formats.ErrTampered) {
		return true, nil
	}
	return !bytes.Equal(digest, content.digest), err
}
