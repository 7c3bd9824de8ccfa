package pdf

import (
	"cmp"
	"crypto"
	"encoding/asn1"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"chancery/formats"
	"chancery/formats/cms"
)

// maxSignatures bounds the time: each is hashed and compared separately.
const maxSignatures = 256

// signature is a signature that was found.
type signature struct {
	field    field
	ref      ref
	dict     dict
	contents span // where /Contents appears
	end      int64
}

// Signatures implements [formats.Format]. What was changed after a signature is in its Notes, with the numbers of the objects; changes that
// the signer did not allow, or that touch what readers see, are in its Err.
func (Format) Signatures(f *os.File, _ []byte) ([]formats.Signature, error) {
	doc, err := openFile(f)
	if errors.Is(err, errLocked) {
		return nil, fmt.Errorf("%w; readers that ask for the password, such as Acrobat, check its signatures", err)
	}
	if err != nil {
		return nil, err
	}

	found, err := doc.signatures()
	if err != nil {
		return nil, err
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("%w: the PDF has no field with a signature", formats.ErrUnsigned)
	}

	// One pass through the file is enough to know what all changed objects are for.
	nums := map[int]bool{}
	revisions := make([]*file, len(found))
	for i, s := range found {
		if s.end > 0 && s.end <= doc.size {
			if revisions[i], err = doc.revision(s.end); err == nil {
				for num := range touched(revisions[i], doc) {
					nums[num] = true
				}
			} else if !errors.Is(err, formats.ErrMalformed) {
				return nil, err
			}
		}
	}

	uses := map[int][]use{}
	if len(nums) > 0 {
		if uses, err = doc.uses(nums); err != nil {
			return nil, err
		}
	}

	all := make([]formats.Signature, len(found))
	for i, s := range found {
		all[i], err = doc.check(s, revisions[i], uses)
		if err != nil {
			return nil, err
		}

		// A signer vouches for what was changed before. A time-stamp does not, because anyone can get one.
		if s.dict["SubFilter"] != name("ETSI.RFC3161") {
			for earlier := range i {
				all[earlier].Change = ""
			}
		}
	}

	return all, nil
}

// signatures finds the values of signature fields, the oldest first.
func (f *file) signatures() ([]signature, error) {
	fields, err := f.fields()
	if err != nil {
		return nil, err
	}

	var all []signature
	for _, one := range fields {
		if one.kind != "Sig" || one.dict["V"] == nil {
			continue
		}

		s := signature{field: one}
		var ok bool
		if s.ref, ok = one.dict["V"].(ref); !ok || f.entry(s.ref.num).kind != plain {
			return nil, fmt.Errorf("%w: PDF: the signature in field %q must be an indirect object", formats.ErrMalformed, one.name)
		}
		if len(all) == maxSignatures {
			return nil, fmt.Errorf("%w: the PDF has more than %d signatures", formats.ErrUnsupported, maxSignatures)
		}

		scanner := scan(f.src, f.entry(s.ref.num).at, f.size)
		scanner.spans = map[name]span{}
		_, o, err := f.readObject(scanner)
		if err != nil {
			return nil, err
		}
		if s.dict, ok = o.(dict); !ok {
			return nil, fmt.Errorf("%w: PDF, object %d: a signature must be a dictionary", formats.ErrMalformed, s.ref.num)
		}

		s.contents = scanner.spans["Contents"]
		if r, ok := s.dict["ByteRange"].(array); ok && len(r) == 4 {
			from, _ := r[2].(int64)
			length, _ := r[3].(int64)
			s.end = from + length
		}

		all = append(all, s)
	}

	slices.SortStableFunc(all, func(a, b signature) int { return cmp.Compare(a.end, b.end) })
	return all, nil
}

func tampered(format string, a ...any) error {
	return fmt.Errorf("%w: %s", formats.ErrTampered, fmt.Sprintf(format, a...))
}

// check checks a signature against the file. A returned error means that no verdict is possible.
func (f *file) check(s signature, signed *file, uses map[int][]use) (formats.Signature, error) {
	value, _ := s.dict["Contents"].(text)
	out := formats.Signature{Value: []byte(value)}
	if out.Err = f.covers(s, signed); out.Err != nil {
		return out, nil
	}

	var err error
	if out.Frame, out.Err, err = f.frame(s, out.Value); err != nil || out.Err != nil {
		return out, err
	}

	found, err := changes(signed, f, uses)
	if err != nil {
		return out, err
	}

	from := f.end
	if signed.sections[0] == f.sections[0] {
		from = s.end
	}
	if found, err = f.checkTrailingData(from, found); err != nil {
		return out, err
	}

	if i := slices.IndexFunc(found, func(c change) bool { return c.level > signing }); i >= 0 {
		out.Change = fmt.Sprintf("%s (object %d)", found[i].what, found[i].num)
	}

	out.Notes, out.Err, err = f.verdict(s.field, found)
	return out, err
}

// covers checks that a signature covers everything but itself, up to the end of the file or of an earlier revision (ISO
// 32000-1 §12.8.1; ETSI EN 319 142-1 §6.3).
func (f *file) covers(s signature, signed *file) error {
	want := array{int64(0), s.contents.from, s.contents.to, s.end - s.contents.to}
	value, _ := s.dict["Contents"].(text)
	first := make([]byte, 1)
	if s.contents != (span{}) {
		if _, err := f.src.ReadAt(first, s.contents.from); err != nil && !errors.Is(err, io.EOF) {
			return err
		}
	}

	r, _ := s.dict["ByteRange"].(array)
	switch {
	case first[0] != '<' || s.contents.to-s.contents.from != int64(2*len(value)+2):
		return tampered("/Contents of signature %q is not made of hexadecimal digits alone", s.field.name)
	case s.end > f.size:
		return tampered("signature %q covers %d bytes, and the file has %d: its end was cut off", s.field.name, s.end, f.size)
	case !equal(r, want) || s.end < s.contents.to:
		return tampered("/ByteRange of signature %q is %.80s; to cover all but the signature it must be %s",
			s.field.name, appendObject(nil, r), appendObject(nil, want))
	case signed == nil:
		return tampered("signature %q ends at byte %d, where no revision of the file ends", s.field.name, s.end)
	case signed.place(s.ref.num) != f.place(s.ref.num):
		return tampered("signature %q is not in the revision that it signs", s.field.name)
	}

	old, err := signed.dictOf(s.field.ref)
	if err == nil && old["V"] != s.ref {
		err = tampered("signature %q was put into its field later", s.field.name)
	}

	return err
}

// oidStamp is id-ct-TSTInfo (RFC 3161 §2.4.2).
var oidStamp = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 16, 1, 4}

// frame hashes what is signed and verifies the signature over it. wrong indicates that it is not valid.
func (f *file) frame(s signature, value []byte) (frame *formats.CMS, wrong, err error) {
	signed, wrong := cms.Parse(value)
	if wrong != nil {
		return nil, wrong, nil
	}

	digest := func(h crypto.Hash) ([]byte, error) {
		d := h.New()
		for _, part := range []span{{0, s.contents.from}, {s.contents.to, s.end}} {
			if _, err := io.Copy(d, io.NewSectionReader(f.src, part.from, part.to-part.from)); err != nil {
				return nil, fmt.Errorf("reading the PDF: %w", err)
			}
		}
		return d.Sum(nil), nil
	}

	switch s.dict["SubFilter"] {
	case name("ETSI.CAdES.detached"), name("adbe.pkcs7.detached"):
		frame = &formats.CMS{ContentType: cms.OIDData, NoSigningTime: s.dict["SubFilter"] == name("ETSI.CAdES.detached")}
		if frame.Digest, err = digest(signed.Hash); err != nil {
			return nil, nil, err
		}
	case name("ETSI.RFC3161"):
		frame = &formats.CMS{ContentType: oidStamp, Content: signed.Content}
		if frame.Digest, wrong, err = checkStamp(signed, digest); wrong != nil || err != nil {
			return nil, wrong, err
		}
	default:
		return nil, unsupported("signature %q is of kind %.40v; ETSI.CAdES.detached, adbe.pkcs7.detached and ETSI.RFC3161 are supported",
			s.field.name, s.dict["SubFilter"]), nil
	}

	_, wrong = signed.Verify(frame)
	return frame, wrong, nil
}

// checkTrailingData checks what follows the last signature or revision: white space at most. Programs
// that repair files would find objects there.
func (f *file) checkTrailingData(end int64, found []change) ([]change, error) {
	filled, err := f.paddingStart()
	if err != nil {
		return nil, err
	}
	if filled > end {
		found = append(found, change{level: rewriting, what: "there is trailing data that no cross-reference points to"})
	}
	return found, nil
}

// allowed is what may change after a signature, by its permission.
var allowed = map[int64]level{0: annotating, 1: proving, 2: filling, 3: annotating}

// verdict sorts changes into what readers should know and what breaks the signature.
func (f *file) verdict(one field, found []change) (notes []string, wrong, err error) {
	p, err := f.permission(one)
	if err != nil {
		return nil, nil, err
	}

	locked, err := f.locks(one)
	if err != nil {
		return nil, nil, err
	}

	for _, c := range found {
		note := fmt.Sprintf("after signature %q: %s (object %d)", one.name, c.what, c.num)
		if c.level > signing {
			note = "modifiedAfterSigning: " + note
		}
		if !slices.Contains(notes, note) {
			notes = append(notes, note)
		}
		if wrong == nil && (c.level > allowed[p] || c.field != "" && locked(c.field)) {
			wrong = tampered("modifiedAfterSigning: %s (object %d), which signature %q does not allow", c.what, c.num, one.name)
		}
	}

	return notes, wrong, nil
}
