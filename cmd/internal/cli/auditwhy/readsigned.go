package auditwhy

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"

	"chancery/cmd/internal/cli/command"
	"chancery/formats"
	"chancery/formats/cms"
	"chancery/formats/registry"
	"chancery/formats/timestamp"
	"chancery/internal/textfile"
	"chancery/signing/signclient"
)

// ownSignatures reads a file that has signatures in it, or that is a detached signature. Errors: formats.ErrUnsigned if it is neither.
func ownSignatures(f *os.File, head []byte) (*signedFile, error) {
	// A signature is checked against the file that it is named after, if that is there.
	if content := signedBeside(f.Name()); content != "" {
		if signed, err := openWithDetached(content, f.Name()); err == nil {
			return signed, nil
		}
	}

	format, err := registry.Detect(f)
	if err != nil {
		return nil, err
	}
	signed, notEmbedded := signaturesOf(format, f, nil)
	if notEmbedded == nil {
		return signed, nil
	}

	if registry.OfSignature(head) == (cms.Document{}) {
		if signed, err := signaturesOf(cms.Attached{}, f, nil); err == nil {
			return signed, nil
		}
	}

	// Checked against an empty file, a detached signature still gives its value.
	if len(head) < maxHead && formatOfDetached(f.Name(), head) != nil {
		if signed, err := openWithDetached(os.DevNull, f.Name()); err == nil {
			signed.alone = true
			return signed, nil
		}
	}

	return nil, notEmbedded
}

func openWithDetached(content, signature string) (*signedFile, error) {
	f, err := os.Open(content)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	return withDetached(f, signature)
}

// withDetached reads the signatures of a file from another file.
func withDetached(f *os.File, path string) (*signedFile, error) {
	detached, err := command.ReadLargeFile(path)
	if err != nil {
		return nil, err
	}

	format := formatOfDetached(path, detached)
	if format == nil {
		return nil, fmt.Errorf("%s is not a signature in a format that Chancery writes", path)
	}

	signed, err := signaturesOf(format, f, cleaned(detached))
	if err != nil {
		return nil, fmt.Errorf("the signature %s: %w", path, err)
	}
	return signed, nil
}

// cleaned undoes what an editor or a shell does to a signature in ASCII armour. It returns any other as it is.
func cleaned(detached []byte) []byte {
	if text := bytes.TrimLeft(textfile.Text(detached), " \t\r\n"); bytes.HasPrefix(text, []byte("-----BEGIN ")) {
		return text
	}
	return detached
}

// formatOfDetached returns nil if neither the name nor the first bytes are those of a signature.
func formatOfDetached(path string, detached []byte) formats.Format {
	for _, e := range signclient.DetachedExtensions {
		if e.Format != "" && strings.HasSuffix(strings.ToLower(path), e.Ending) {
			return registry.ByName(e.Format)
		}
	}
	return registry.OfSignature(cleaned(detached))
}

// signaturesOf leaves out the time-stamps over a document, which anybody can get, and a signature that a file has twice.
func signaturesOf(format formats.Format, f *os.File, detached []byte) (*signedFile, error) {
	found, err := format.Signatures(f, detached)
	if err != nil {
		return nil, err
	}

	signed := &signedFile{format: format.Name()}
	for _, s := range found {
		frame, isCMS := s.Frame.(*formats.CMS)
		isTimestamp := isCMS && frame != nil && frame.ContentType.Equal(timestamp.ContentType)
		isRepeated := slices.ContainsFunc(signed.signatures, func(o formats.Signature) bool { return bytes.Equal(o.Value, s.Value) })
		if !isTimestamp && !isRepeated {
			signed.signatures = append(signed.signatures, s)
		}
	}

	if len(signed.signatures) == 0 {
		return nil, formats.ErrUnsigned
	}
	return signed, nil
}

// signatureBeside returns the detached signature that is named after a file, or "".
func signatureBeside(path string) string {
	for _, e := range signclient.DetachedExtensions {
		if isRegularFile(path + e.Ending) {
			return path + e.Ending
		}
	}
	return ""
}

// signedBeside returns the file after which a detached signature is named, or "".
func signedBeside(path string) string {
	for _, e := range signclient.DetachedExtensions {
		if content, ok := strings.CutSuffix(path, e.Ending); ok && isRegularFile(content) {
			return content
		}
	}
	return ""
}

func isRegularFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}
