package c14n_test

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"chancery/formats/text/c14n"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// writer generates random documents, in all the ways in which the same content can be written.
type writer struct {
	strings.Builder
	*rand.Rand
}

func (w *writer) any(of ...string) string { return of[w.IntN(len(of))] }

func (w *writer) text() (out string) {
	for range w.IntN(5) {
		out += w.any("a", "é", "愛", " ",
			"\n", "\t", "\r\n", "\r", "&amp;", "&lt;", "&gt;", "&quot;", "&apos;", "&#9;", "&#10;", "&#13;", "&#x20;", ">")
	}
	return out
}

// element writes one; prefixes are those that mean something around it.
func (w *writer) element(depth int, prefixes []string) {
	declared := ""
	for _, p := range []string{"", "p", "q", "xs"} {
		switch {
		case w.IntN(3) > 0:
		case p == "":
			declared += " xmlns='" + w.any("", "urn:a", "urn:b") + "'"
		default:
			declared += w.any(" ", "\n") + "xmlns:" + p + w.any("=", " = ") + `"` + w.any("urn:a", "urn:"+p, "http://example.org/x#y") + `"`
			prefixes = append(prefixes[:len(prefixes):len(prefixes)], p)
		}
	}

	prefix := func() string {
		if len(prefixes) == 0 || w.IntN(2) == 0 {
			return ""
		}
		return w.any(prefixes...) + ":"
	}

	name, attributes := prefix()+w.any("e", "f"), ""
	for _, a := range []string{"z", "y", "x"} { // each once: two prefixes may mean the same
		if w.IntN(2) == 0 {
			attributes += fmt.Sprintf(" %s%s='%s'", prefix(), a, w.text())
		}
	}

	w.WriteString("<" + name + attributes + declared + w.any("", " xml:lang='en'"))
	if w.IntN(5) == 0 {
		w.WriteString(w.any("/>", " />"))
		return
	}

	w.WriteString(">")
	for range w.IntN(5) {
		switch w.IntN(5) {
		case 0:
			w.WriteString(w.any("<?pi?>", "<?pi  d ?x ?>", "<e><!-- c --></e>", "<e><!---a b--></e>"))
		case 1:
			w.WriteString("<e>" + w.any("<![CDATA[]]>", "<![CDATA[<&>]]>", "<![CDATA[a]]]]>", "\n<![CDATA[a\r\nb]]> ") + "</e>")
		case 2:
			w.WriteString(w.text())
		default:
			if depth > 0 {
				w.element(depth-1, prefixes)
			}
		}
	}

	w.WriteString("</" + name + w.any("", " ", "\n") + ">")
}

var comments = regexp.MustCompile(`(?s)<!--.*?-->`)

// The canonical form is that of libxml2, but for comments, which signatures leave out.
func TestSameAsLibxml2(t *testing.T) {
	tier.Real(t)

	for seed := range uint64(100) {
		w := writer{Rand: rand.New(rand.NewPCG(seed, 0))}
		w.WriteString(w.any("", "<?xml version='1.0'?>", "\ufeff<?xml version=\"1.0\" encoding='utf-8' ?>\n") + w.any("", "<?a b?>\r\n"))
		w.element(4, nil)
		w.WriteString(w.any("", "\n<?a b?>\n"))

		document := w.String()
		xmllint := exec.Command("xmllint", "--nonet", "--c14n", "-")
		xmllint.Stdin = strings.NewReader(document)
		want, err := xmllint.Output()
		if err != nil {
			t.Fatalf("%v (apt-get install libxml2-utils): %q", err, document)
		}

		var got bytes.Buffer
		if _, err := c14n.Write(&got, strings.NewReader(document), c14n.Name{}); err != nil {
			t.Errorf("Write of %q: %v", document, err)
		} else if want := comments.ReplaceAllString(string(want), ""); strings.TrimSuffix(want, "\n") != got.String() {
			t.Errorf("%q\nlibxml2 %q\nhere    %q", document, want, got.String())
		}
	}
}

// A tag with a great many namespaces, and a signature without end, are refused before they cost much.
func TestBounds(t *testing.T) {
	var many, empty strings.Builder
	for i := range 10_000 {
		fmt.Fprintf(&many, " xmlns:p%d='urn:x'", i)
	}
	for i := range 200_000 {
		fmt.Fprintf(&empty, " a%d=''", i)
	}

	for name, c := range map[string]struct{ document, reason string }{
		"namespaces": {"<a" + many.String() + "/>", "a tag has more than 256 namespaces"},
		"attributes": {"<a" + empty.String() + "/>", "a tag is longer than"},
		"signature":  {"<a><s xmlns='urn:s'>" + strings.Repeat("x", 3<<20) + "</s></a>", "the signature is longer than"},
		"tag":        {"<a b='" + strings.Repeat("x", 3<<20) + "'/>", "a tag is longer than"},
		"name":       {"<" + strings.Repeat("x", 3000) + "/>", "a name is longer than"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := c14n.Write(io.Discard, strings.NewReader(c.document), c14n.Name{Space: "urn:s", Local: "s"})
			expect.Error(t, "Write", err, c.reason)
		})
	}
}

type reader func([]byte) (int, error)

func (r reader) Read(b []byte) (int, error) { return r(b) }

// Prefixes whose elements have ended take no memory, however many a document has.
func TestForgetsPrefixes(t *testing.T) {
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}

	var before, after int64
	n := 0
	elements := reader(func(b []byte) (int, error) {
		switch n++; n {
		case 1:
			before = heap()
		case 200_000:
			after = heap()
			return 0, io.EOF
		}
		return copy(b, fmt.Sprintf("<b xmlns:p%d='urn:x'/>", n)), nil
	})

	if _, err := c14n.Write(io.Discard, io.MultiReader(strings.NewReader("<a>"), elements, strings.NewReader("</a>")),
		c14n.Name{}); err != nil {
		t.Fatal(err)
	}
	if after-before > 4<<20 {
		t.Errorf("%d bytes are kept of elements that have ended", after-before)
	}
}

// FuzzWrite reads arbitrary bytes. Canonicalization is idempotent.
func FuzzWrite(f *testing.F) {
	f.Add([]byte("<?xml version='1.0'?><a x='1' xmlns:p='urn:p'>b&#13;<e><![CDATA[c]]></e><?d e?><!-- f --><p:g/></a>"))
	f.Fuzz(func(t *testing.T, document []byte) {
		var once, twice bytes.Buffer
		if _, err := c14n.Write(&once, bytes.NewReader(document), c14n.Name{}); err != nil {
			return
		}
		if _, err := c14n.Write(&twice, bytes.NewReader(once.Bytes()), c14n.Name{}); err != nil ||
			!bytes.Equal(once.Bytes(), twice.Bytes()) {
			t.Errorf("%q, and then %q: %v", &once, &twice, err)
		}
	})
}
