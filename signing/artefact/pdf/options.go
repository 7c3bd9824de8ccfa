package pdf

import (
	"crypto/x509"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"chancery/signing/artefact"
)

// The parts of the default space for a signature, in bytes.
const (
	signerRoom = 4 << 10  // all but the certificates and the time-stamp
	stampRoom  = 32 << 10 // a time-stamp whose chain has three certificates of ML-DSA-87; any other fits beside the signer's
	roomStep   = 16 << 10
)

// defaultReserve is rounded up, so that a repeated request prepares the same bytes after a certificate was renewed.
func defaultReserve(o artefact.Options) int {
	size := signerRoom
	if o.Signer != nil {
		size += len(o.Signer.Raw)
	}

	for _, c := range o.Chain {
		size += len(c.Raw)
	}

	// The authority's chain is taken to be like the signer's, if there is one.
	underMLDSA := slices.ContainsFunc(o.Chain, func(c *x509.Certificate) bool { return c.PublicKeyAlgorithm == x509.MLDSA })
	if o.Stamped && (underMLDSA || o.Signer == nil) {
		size += stampRoom
	}

	return (size + roomStep - 1) / roomStep * roomStep
}

// maxReserve bounds the memory for an increment.
const maxReserve = 4 << 20

// options holds the user's validated options.
type options struct {
	field   string // the field's name, "" for a new one
	page    int    // from 1; 0: not specified
	box     box    // where the signature is shown; zero: invisible
	lines   []string
	looks   bool // the user specified an appearance
	certify int  // 0: an approval signature; else P of DocMDP (ISO 32000-1 Table 254)
	passive bool // refuse active content
	stamp   bool // a document time-stamp, which no signature forbids
	reserve int
	dict    dict // what the signature's dictionary says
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
	return fmt.Errorf("%w: %s", artefact.ErrUnsupported, fmt.Sprintf(format, a...))
}

// inDictionary are the fields that the signature's dictionary takes as text.
var inDictionary = map[string]name{"reason": "Reason", "location": "Location", "contact": "ContactInfo", "name": "Name"}

func readOptions(o artefact.Options) (w options, err error) {
	if o.Detached {
		return w, unsupported("a PDF embeds its signature; for a detached one use format cms")
	}

	w.reserve, w.dict = o.Reserve, dict{}
	if w.reserve == 0 {
		w.reserve = defaultReserve(o)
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

	if _, ok := o.Fields["text"]; !ok {
		w.lines = describe(o)
	}

	return w, nil
}

func (w *options) set(key, v string) (err error) {
	switch key {
	case "field":
		w.field = v
	case "page":
		w.looks = true
		if w.page, err = strconv.Atoi(v); err != nil || w.page < 1 {
			return unsupported("page must be a number from 1, not %.20q", v)
		}
	case "rect":
		w.box, err = readBox(v)
		return err
	case "text":
		w.looks, w.lines = true, strings.Split(v, "\n")
	case "certify":
		if len(v) != 1 || v < "1" || v > "3" {
			return unsupported("certify must be 1 (no changes), 2 (filling in forms) or 3 (annotations too), not %.20q", v)
		}
		w.certify = int(v[0] - '0')
	case "active":
		if v != "refuse" && v != "allow" {
			return unsupported("active must be refuse or allow, not %.20q", v)
		}
		w.passive = v == "refuse"
	default:
		as, ok := inDictionary[key]
		if !ok {
			return unsupported(
				"pdf has no field %.32q; allowed: active, certify, contact, field, location, name, page, reason, rect and text", key)
		}
		w.dict[as] = encodeText(v)
	}

	return nil
}

func readBox(s string) (b box, err error) {
	parts := strings.Split(s, ",")
	for i := range b {
		if len(parts) != len(b) {
			break
		}
		b[i], err = strconv.ParseFloat(strings.TrimSpace(parts[i]), 64)
		if err != nil || math.IsNaN(b[i]) || math.Abs(b[i]) > 14400 { // the largest page (Annex C)
			return b, unsupported("rect must be four numbers, in points, up to 14400, not %.40q", s)
		}
	}

	if !b.visible() {
		return b, unsupported("rect must be x1,y1,x2,y2 with x1 < x2 and y1 < y2, not %.40q", s)
	}

	return b, nil
}

// describe returns the default text of a visible signature.
func describe(o artefact.Options) []string {
	who := o.Fields["name"]
	if who == "" && o.Signer != nil {
		who = o.Signer.Subject.CommonName
	}

	lines := []string{"Digitally signed"}
	if who != "" {
		lines[0] += " by " + who
	}
	if !o.Now.IsZero() {
		lines = append(lines, o.Now.UTC().Format(time.RFC3339))
	}

	for _, key := range []string{"reason", "location"} {
		if v := o.Fields[key]; v != "" {
			lines = append(lines, v)
		}
	}

	return lines
}
