package pdf

import (
	"cmp"
	"crypto/x509"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"chancery/formats"
)

// The parts of the default space for a signature, in bytes.
const (
	signerRoom = 4 << 10  // all but the certificates and the time-stamp
	stampRoom  = 32 << 10 // a time-stamp whose chain has three certificates of ML-DSA-87; any other fits beside the signer's
	roomStep   = 16 << 10
)

// defaultReserve returns the space for a signature, and how much of it is known to be needed. The space is rounded up, so that a
// repeated request prepares the same bytes after a certificate was renewed.
func defaultReserve(o formats.Options) (reserve, needed int) {
	size := signerRoom
	if o.Signer != nil {
		size += len(o.Signer.Raw)
	}

	for _, c := range o.Chain {
		size += len(c.Raw)
	}

	// The authority's chain is assumed to be like the signer's chain, if there is one.
	underMLDSA := slices.ContainsFunc(o.Chain, func(c *x509.Certificate) bool { return c.PublicKeyAlgorithm == x509.MLDSA })
	if o.Stamped && (underMLDSA || o.Signer == nil) {
		size += stampRoom
	}

	reserve = (size + roomStep - 1) / roomStep * roomStep
	if o.Signer == nil {
		return reserve, signerRoom
	}
	return reserve, size
}

// maxReserve bounds the memory for an increment.
const maxReserve = 4 << 20

// options holds the user's validated options.
type options struct {
	field    string // the field's name, "" for a new field
	page     int    // from 1; 0: not specified
	box      box    // where the signature is shown; zero: invisible
	look     look
	attached bool // the signature has a font or a picture of the user's
	looks    bool // the user specified an appearance
	certify  int  // 0: an approval signature; else P of DocMDP (ISO 32000-1 Table 254)
	passive  bool // refuse active content
	replace  bool // the user wants earlier signatures removed
	stamp    bool // a document time-stamp, which no signature forbids
	reserve  int  // bytes for the signature
	needed   int  // of those, how many it cannot do without
	dict     dict // what the signature's dictionary says
}

// box is a rectangle on a page, in points: left, bottom, right, top.
type box [4]float64

func (b box) width() float64  { return b[2] - b[0] }
func (b box) height() float64 { return b[3] - b[1] }

// visible reports whether the box is visible.
func (b box) visible() bool { return b.width() > 0 && b.height() > 0 }

func (b box) array() array {
	a := make(array, len(b))
	for i, v := range b {
		a[i] = real(strconv.FormatFloat(v, 'f', -1, 64))
	}
	return a
}

func unsupported(format string, a ...any) error {
	return fmt.Errorf("%w: %s", formats.ErrUnsupported, fmt.Sprintf(format, a...))
}

func readOptions(o formats.Options) (w options, err error) {
	if o.Detached {
		return w, unsupported("a PDF embeds its signature; for a detached one use format cms")
	}

	w = options{reserve: o.Reserve, needed: o.Reserve, replace: o.Replace, dict: dict{}}
	if w.reserve == 0 {
		w.reserve, w.needed = defaultReserve(o)
	}

	if w.reserve < 0 || w.reserve > maxReserve {
		return w, unsupported("the space for a signature must be from 1 to %d bytes, not %d", maxReserve, o.Reserve)
	}
	if !o.Now.IsZero() {
		w.dict["M"] = date(o.Now)
	}

	for _, key := range slices.Sorted(maps.Keys(o.Fields)) {
		if err := w.set(key, o.Fields[key]); err != nil {
			return w, err
		}
	}

	for _, role := range slices.Sorted(maps.Keys(o.Attachments)) {
		if err := w.attach(role, o.Attachments[role]); err != nil {
			return w, err
		}
	}

	if _, ok := o.Fields["text"]; !ok {
		w.look.lines = describe(o)
	}

	return w, nil
}

// describe returns the default text of a visible signature. A key is often shared, so the person comes before its certificate.
func describe(o formats.Options) []string {
	var certified string
	if o.Signer != nil {
		certified = o.Signer.Subject.CommonName
	}

	lines := []string{"Digitally signed"}
	who := cmp.Or(o.Fields["name"], o.Requester, certified)
	if who != "" {
		lines[0] += " by " + who
	}

	// Anyone can state any name, so that never hides the requester.
	if o.Requester != "" && o.Requester != who {
		lines = append(lines, "Requested by "+o.Requester)
	}
	if certified != "" && certified != who {
		lines = append(lines, "Certificate: "+certified)
	}
	if !o.Now.IsZero() {
		lines = append(lines, o.Now.UTC().Format("2006-01-02 15:04:05 UTC"))
	}

	for _, key := range []string{"reason", "location"} {
		if v := o.Fields[key]; v != "" {
			lines = append(lines, v)
		}
	}

	return lines
}
