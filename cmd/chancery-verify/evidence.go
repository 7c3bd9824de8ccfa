package main

import (
	"archive/zip"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"chancery/verifier/check"
	"chancery/verifier/evidence"
)

// isEvidence reports whether a path is a zip file, or the folder into which evidence was unpacked.
func isEvidence(path string) bool {
	if _, err := os.Stat(filepath.Join(path, evidence.ManifestFile)); err == nil {
		return true
	}

	// What is read from a pipe would be lost to whoever reads it next.
	if st, err := os.Stat(path); err != nil || !st.Mode().IsRegular() {
		return false
	}

	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()

	// A zip file begins with the header of its first member (PKWARE's APPNOTE §4.3.7).
	magic := make([]byte, 4)
	_, err = io.ReadFull(f, magic)
	return err == nil && bytes.Equal(magic, []byte("PK\x03\x04"))
}

// verifyEvidence verifies a file of chancery audit evidence, packed or not.
func (s settings) verifyEvidence() (result, error) {
	if s.state != "" || s.archive != "" {
		return result{}, errors.New("--archive and --state are for the folder of an export; evidence is always verified in full")
	}

	opt, err := s.options()
	if err != nil {
		return result{}, err
	}

	if err := s.checkIdentified(opt); err != nil {
		return result{}, err
	}

	files, closer, err := openEvidence(s.folder)
	if err != nil {
		return result{}, err
	}
	defer closer.Close()

	summary, report, err := evidence.Verify(files, opt)
	if err != nil {
		return result{Report: report}, err
	}

	return result{Report: report, Period: &summary}, nil
}

// maxCheckpoint is the limit of a signed checkpoint in bytes.
const maxCheckpoint = 64 << 10

// readCheckpoint reads a file that is a signed checkpoint, or evidence with a checkpoint in it.
func readCheckpoint(path string) ([]byte, error) {
	if !isEvidence(path) {
		text, err := readFile(path, maxCheckpoint)
		return asSigned(text), err
	}

	files, closer, err := openEvidence(path)
	if err != nil {
		// The error is not wrapped: this file is not the one being verified.
		return nil, fmt.Errorf("--trusted-checkpoint %s: %v", path, err)
	}
	defer closer.Close()

	f, err := files.Open(evidence.LogFolder + "/checkpoint")
	if err != nil {
		return nil, fmt.Errorf("--trusted-checkpoint %s: %w", path, err)
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, maxCheckpoint))
}

// asSigned undoes what editors, mail and PowerShell do to a note, so that its signatures verify again.
func asSigned(text []byte) []byte {
	text = toUTF8(text)
	text = bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
	return append(bytes.TrimSpace(text), '\n')
}

func openEvidence(path string) (fs.FS, io.Closer, error) {
	if st, err := os.Stat(path); err == nil && st.IsDir() {
		root, err := os.OpenRoot(path)
		if err != nil {
			return nil, nil, err
		}
		return root.FS(), root, nil
	}

	z, err := zip.OpenReader(path)
	if errors.Is(err, zip.ErrFormat) {
		return nil, nil, errors.New("it is not a whole zip file; was its download interrupted?")
	}
	if err != nil {
		return nil, nil, err
	}

	// bsdtar lists the folder itself, which package zip cannot read as a file system.
	z.File = slices.DeleteFunc(z.File, isOwnFolder)

	if err := checkMembers(z.File); err != nil {
		return nil, nil, errors.Join(err, z.Close())
	}
	if _, err := fs.Stat(z, evidence.ManifestFile); err != nil {
		return nil, nil, errors.Join(fmt.Errorf("it is not as chancery audit evidence writes it (%w); if it was packed again, "+
			"unpack it and name the folder", err), z.Close())
	}

	return z, z, nil
}

// isOwnFolder reports whether every program takes a member for the folder into which it unpacks.
func isOwnFolder(m *zip.File) bool {
	return m.Name == "./" && m.UncompressedSize64 == 0 && m.Mode()&fs.ModeSymlink == 0 && !hasSecondName(m.Extra)
}

// checkMembers refuses a zip file in which another program could find other files than this one does.
func checkMembers(members []*zip.File) error {
	seen := map[string]bool{}
	for _, m := range members {
		name := strings.TrimPrefix(strings.TrimSuffix(m.Name, "/"), "./") // bsdtar begins each with "./"
		plainName := fs.ValidPath(name) && !strings.Contains(name, `\`) && !hasSecondName(m.Extra)
		plainFile := m.Mode().IsRegular() || m.Mode().IsDir()

		switch {
		case !plainName || !plainFile:
			return &check.Violation{File: m.Name, What: "it is a link, or its name means different things to different programs"}
		case seen[name]:
			return &check.Violation{File: m.Name, What: "the zip file has it twice"}
		}
		seen[name] = true
	}
	return nil
}

// hasSecondName reports whether the extra fields of a member have a Unicode path, which unzip prefers to its name (APPNOTE §4.6.9).
func hasSecondName(extra []byte) bool {
	const unicodePath = 0x7075
	for len(extra) >= 4 {
		if binary.LittleEndian.Uint16(extra) == unicodePath {
			return true
		}
		size := 4 + int(binary.LittleEndian.Uint16(extra[2:]))
		extra = extra[min(size, len(extra)):]
	}
	return false
}

func showPeriod(out io.Writer, p *evidence.Summary) {
	fmt.Fprintf(out, "period       %s to %s: the report and all tables follow from the log\n", p.From, p.To)
	fmt.Fprintf(out, "             it covers the entries %d to %d\n", p.First, p.Last)
	fmt.Fprintf(out, "signatures   %s\n", p.Verdict())
	for _, k := range p.WithGaps() {
		fmt.Fprintf(out, "             %s: %s\n", printable(k.Name), k.Gaps)
	}

	if p.Incidents > 0 {
		fmt.Fprintf(out, "incidents    %d; the report lists them first\n", p.Incidents)
	}
	fmt.Fprintf(out, "sample       %d of %d certificates, by the seed %q; the server states that %d have lint findings\n",
		p.Sampled, p.Certificates, printable(p.Seed), p.Findings)
	if p.NoSignerReport {
		fmt.Fprintln(out, "note         no signer checked this period, so only the server says that every key use was recorded")
	}
	if p.Misdated > 0 {
		fmt.Fprintf(out, "note         %d entries are counted whose dates are outside the period, as when a clock was wrong\n", p.Misdated)
	}
	if !p.Over {
		fmt.Fprintln(out, "note         the log in this file ends before the period does, and says nothing about the rest of it")
	}
}
