package jar

import (
	"bytes"
	"crypto"
	"encoding/base64"
	"strings"
)

const (
	metaInf      = "META-INF/"
	manifestName = metaInf + "MANIFEST.MF"
)

// manifest is a text of sections (JAR File Specification, "JAR Manifest"): the first section is about the archive, each other section about
// a file. The same form serves signature files.
type manifest struct {
	sections []*section
	byName   map[string]*section
}

// section is a block of attributes.
type section struct {
	name       string            // "" for the first section
	lines      []byte            // as they appear there
	end        string            // the empty line after them; "" at the end of a sloppy file
	surplus    string            // further empty lines, covered only by the digest of the whole manifest
	attributes map[string]string // by lower-case name
}

// text returns the bytes that digests cover.
func (s *section) text() []byte { return append(bytes.Clone(s.lines), s.end...) }

func parseManifest(text []byte) (*manifest, error) {
	m := &manifest{byName: map[string]*section{}}
	var s *section
	last := "" // the attribute that a line may continue
	for raw := range bytes.Lines(text) {
		line := string(bytes.TrimSuffix(bytes.TrimSuffix(raw, []byte("\n")), []byte("\r")))
		if strings.ContainsAny(line, "\r\x00") || !bytes.HasSuffix(raw, []byte("\n")) {
			return nil, malformed("manifest: lines must end in CR LF or LF, the last one too")
		}

		if line == "" {
			switch {
			case s != nil:
				s.end, s = string(raw), nil
			case len(m.sections) == 0:
				return nil, malformed("manifest: it begins with an empty line")
			default:
				m.sections[len(m.sections)-1].surplus += string(raw)
			}
			continue
		}

		if s == nil {
			s, last = &section{attributes: map[string]string{}}, ""
			m.sections = append(m.sections, s)
		}
		s.lines = append(s.lines, raw...)
		if rest, ok := strings.CutPrefix(line, " "); ok && last != "" {
			s.attributes[last] += rest
			continue
		}

		key, value, ok := strings.Cut(line, ": ")
		last = strings.ToLower(key)
		if _, twice := s.attributes[last]; !ok || twice || strings.ContainsFunc(key, notInKey) {
			return nil, malformed("manifest: line %.80q is not an attribute, or is listed twice", line)
		}
		if isFirst := len(s.attributes) == 0 && len(m.sections) > 1; isFirst != (last == "name") {
			return nil, malformed("manifest: each section but the first must begin with Name, which may appear nowhere else; see %.80q",
				line)
		}
		s.attributes[last] = value
	}

	if len(m.sections) == 0 {
		return nil, malformed("manifest: it is empty")
	}

	for _, s := range m.sections {
		s.name = s.attributes["name"]
		if m.byName[s.name] != nil {
			return nil, malformed("manifest: two sections are for %q", s.name)
		}
		m.byName[s.name] = s
	}

	return m, nil
}

// notInKey matches characters that are not allowed in attribute names.
func notInKey(r rune) bool {
	return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && r != '-' && r != '_'
}

func (m *manifest) text() []byte {
	var b bytes.Buffer
	for _, s := range m.sections {
		b.Write(s.text())
		b.WriteString(s.surplus)
	}
	return b.Bytes()
}

// section returns the section for a file, and creates it if there is none.
func (m *manifest) section(name string) *section {
	s := m.byName[name]
	if s == nil {
		s = &section{name: name, attributes: map[string]string{}}
		s.set("Name", name)
		m.sections = append(m.sections, s)
		m.byName[name] = s
	}
	return s
}

func (s *section) set(attribute, value string) {
	s.lines = appendAttribute(s.lines, attribute, value)
	s.attributes[strings.ToLower(attribute)] = value
}

// dropDigests removes the digests of a file, including those by functions that are not checked here.
func (s *section) dropDigests() {
	var kept []byte
	isDigest := false
	for line := range bytes.Lines(s.lines) {
		if continues := line[0] == ' '; !continues {
			name, _, _ := strings.Cut(strings.ToLower(string(line)), ": ")
			isDigest = strings.HasSuffix(name, "-digest")
			if isDigest {
				delete(s.attributes, name)
			}
		}
		if !isDigest {
			kept = append(kept, line...)
		}
	}
	s.lines = kept
}

// maxLine is the maximum line length in bytes, including the line ending; longer ones continue after a space.
const maxLine = 72

func appendAttribute(b []byte, name, value string) []byte {
	line := name + ": " + value
	for len(line) > maxLine-2 {
		b = append(append(b, line[:maxLine-2]...), "\r\n"...)
		line = " " + line[maxLine-2:]
	}
	return append(append(b, line...), "\r\n"...)
}

// hashNames are the functions as manifests call them.
var hashNames = map[crypto.Hash]string{crypto.SHA256: "SHA-256", crypto.SHA384: "SHA-384", crypto.SHA512: "SHA-512"}

func digest(h crypto.Hash, b []byte) string {
	d := h.New()
	d.Write(b)
	return base64.StdEncoding.EncodeToString(d.Sum(nil))
}
