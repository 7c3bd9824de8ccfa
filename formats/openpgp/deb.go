package openpgp

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"chancery/formats"
	"chancery/internal/pgptrailer"
)

// Deb signs Debian packages as debsigs does and debsig-verify checks: a further member of the archive signs the three that
// make the package. Its option "role" names the signer's role: "origin" (the default), "maint" or "archive".
type Deb struct{}

// Name returns "deb".
func (Deb) Name() string { return "deb" }

// Detect recognizes the first member, which is always the same.
func (Deb) Detect(head []byte, _ string) bool {
	return bytes.HasPrefix(head, []byte(arMagic+"debian-binary"))
}

var roles = []string{"origin", "maint", "archive"}

// signerMember returns the name of the member that has a role's signature.
func signerMember(role string) string { return "_gpg" + role }

type preparedDeb struct {
	prepared
	parts []member // the members that stay
	role  string
	now   time.Time
}

// Prepare hashes the package's three members, one after the other.
func (d Deb) Prepare(f *os.File, o formats.Options) (formats.Prepared, error) {
	of, err := checkOptions(o, d.Name(), "role")
	if err != nil {
		return nil, err
	}
	if o.Detached {
		return nil, fmt.Errorf("%w: deb embeds the signature in the package; for a detached one use the format openpgp",
			formats.ErrUnsupported)
	}

	role := o.Fields["role"]
	if role == "" {
		role = roles[0]
	}
	if !slices.Contains(roles, role) {
		return nil, fmt.Errorf("%w: role is %q; use one of %q", formats.ErrUnsupported, role, roles)
	}

	size, err := sizeOf(f)
	if err != nil {
		return nil, err
	}
	parts, err := readDeb(f, size)
	if err != nil {
		return nil, err
	}

	var earlier displaced
	if at := slices.IndexFunc(parts, func(m member) bool { return m.name == signerMember(role) }); at >= 0 {
		found, err := memberSignatures(f, parts[at])
		if earlier, err = displace(o, found, err, "the role "+role+" has room for one signature, so choose another role"); err != nil {
			return nil, err
		}
	}
	parts = slices.DeleteFunc(parts, func(m member) bool {
		return m.name == signerMember(role) || o.Replace && strings.HasPrefix(m.name, signerMember(""))
	})

	h := newHashing(of)
	if err := writeMembers(h.signed, f, parts[:3]); err != nil {
		return nil, err
	}
	if _, err := io.Copy(h.whole, section(f, 0, size)); err != nil {
		return nil, err
	}

	s, err := h.statement(d.Name(), size)
	return &preparedDeb{prepared{f, s, pgptrailer.Binary, earlier}, parts, role, o.Now}, err
}

// Frame returns a signature over bytes.
func (d Deb) Frame(s formats.Statement) (formats.Frame, error) {
	return frame(s, d.Name(), pgptrailer.Binary)
}

// Embed puts the new member last.
func (p *preparedDeb) Embed(w io.Writer, signature []byte) error {
	if err := p.check(signature); err != nil {
		return err
	}
	if _, err := io.WriteString(w, arMagic); err != nil {
		return err
	}

	for _, m := range p.parts {
		if err := writeMember(w, m.header, section(p.file, m.from, m.to)); err != nil {
			return err
		}
	}

	seconds := int64(0)
	if !p.now.IsZero() {
		seconds = p.now.Unix()
	}

	header := arHeader(signerMember(p.role), seconds, len(signature))
	return writeMember(w, header, io.NewSectionReader(bytes.NewReader(signature), 0, int64(len(signature))))
}

func (p *preparedDeb) Detached() (string, bool) { return "", false }

// memberSignatures reads the member of a role.
func memberSignatures(f *os.File, m member) ([]signature, error) {
	if m.to-m.from > maxSigned {
		return nil, fmt.Errorf("%w: member %s has more than %d bytes", formats.ErrMalformed, m.name, maxSigned)
	}

	b := make([]byte, m.to-m.from)
	if _, err := f.ReadAt(b, m.from); err != nil {
		return nil, err
	}

	found, err := readSignatures(b)
	if err != nil {
		return nil, fmt.Errorf("member %s: %w", m.name, err)
	}
	return found, nil
}

// Signatures finds the signatures of the three roles.
func (Deb) Signatures(f *os.File, detached []byte) ([]formats.Signature, error) {
	if len(detached) > 0 {
		return nil, fmt.Errorf("%w: deb embeds the signature in the package; for a detached one use the format openpgp",
			formats.ErrUnsupported)
	}

	size, err := sizeOf(f)
	if err != nil {
		return nil, err
	}
	parts, err := readDeb(f, size)
	if err != nil {
		return nil, err
	}

	var found []signature
	var notes []string
	for _, m := range parts[3:] {
		role, ok := strings.CutPrefix(m.name, signerMember(""))
		if !ok || !slices.Contains(roles, role) {
			continue
		}

		these, err := memberSignatures(f, m)
		if err != nil {
			return nil, err
		}

		for _, s := range these {
			found, notes = append(found, s), append(notes, "signed as "+role)
		}
	}

	if len(found) == 0 {
		return nil, fmt.Errorf("%w: the package has no member _gpgorigin, _gpgmaint or _gpgarchive", formats.ErrUnsigned)
	}

	all, err := checkSignatures(found, pgptrailer.Binary, func(w io.Writer) error { return writeMembers(w, f, parts[:3]) })
	for i := range all {
		all[i].Notes = []string{notes[i]}
	}

	return all, err
}
