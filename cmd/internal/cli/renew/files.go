package renew

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"chancery/internal/exit"
	"chancery/internal/safefile/userfile"
)

// companionName matches what follows the prefix www in the names of files that may belong to www.pem, such as www-chain.crt.
var companionName = regexp.MustCompile(`^([._-](chain|fullchain|combined|bundle))?\.(pem|crt|cer|der|p7b|p7c|p12|pfx|jks|keystore)$`)

// certbotNames are the companions of cert.pem in the layout of certbot.
var certbotNames = []string{"chain.pem", "fullchain.pem"}

// companions returns the files that may have the certificate or its chain, to judge by their names.
func (h *Holder) companions() ([]string, error) {
	folder, name := filepath.Split(h.certFile)
	entries, err := os.ReadDir(filepath.Join(folder, "."))
	if err != nil {
		return nil, err
	}

	paths := []string{h.keyFile}
	for _, entry := range entries {
		rest, hasPrefix := strings.CutPrefix(entry.Name(), withExtension(name, ""))
		isOfCertbot := name == "cert.pem" && slices.Contains(certbotNames, entry.Name())
		if !entry.IsDir() && (hasPrefix && companionName.MatchString(strings.ToLower(rest)) || isOfCertbot) {
			paths = append(paths, filepath.Join(folder, entry.Name()))
		}
	}
	return paths, nil
}

// readFiles reads all files that belong to the certificate, and refuses any that could not be updated. The certificate's own file
// comes last, so that a run that is cut off leaves it due.
func (h *Holder) readFiles() ([]*file, error) {
	companions, err := h.companions()
	if err != nil {
		return nil, err
	}

	var files []*file
	named := append([]string{h.certFile}, h.Also...)
	for i, path := range slices.Concat(named, companions) {
		f, err := h.readFile(path)
		isAbsent := errors.Is(err, errUnrelated) || errors.Is(err, fs.ErrNotExist)
		if isAbsent && i >= len(named) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}

		if !slices.ContainsFunc(files, func(other *file) bool { return os.SameFile(other.output.Original, f.output.Original) }) {
			files = append(files, f)
		}
	}

	if h.Password != "" && !slices.ContainsFunc(files, func(f *file) bool { return isPKCS12(f.output.Path) }) {
		return nil, exit.Errorf(exit.Usage, "there is no %s; specify the PKCS #12 file with --also", withExtension(h.certFile, ".p12"))
	}

	// A file that cannot be written is reported long before it is due, and does not cost a certificate at every attempt.
	for _, f := range files {
		if err := f.output.Check(); err != nil {
			return nil, err
		}
	}

	slices.Reverse(files)
	return files, nil
}

func withExtension(file, extension string) string {
	return strings.TrimSuffix(file, filepath.Ext(file)) + extension
}

// errNotSaved means that a certificate was issued, and that some of the files may have it.
var errNotSaved = errors.New("was issued but not saved")

// save puts a certificate, with its chain, into the files. It replaces none of them until all are ready.
func save(files []*file, chain []*x509.Certificate) error {
	hasChainFile := slices.ContainsFunc(files, func(f *file) bool { return f.leaf == nil })

	var drafts []*userfile.Draft
	for _, f := range files {
		content, err := f.encode(f.nextCertificates(chain, hasChainFile))
		if err != nil {
			return err
		}

		draft, err := f.output.Create()
		if err != nil {
			return err
		}
		defer draft.Discard()

		if _, err := draft.Write(content); err != nil {
			return err
		}
		drafts = append(drafts, draft)
	}

	// Another timer may serve a copy of the certificate. It will find nothing due, and must still run its reload command.
	for _, f := range files[:len(files)-1] {
		if f.leaf == nil || isPKCS12(f.output.Path) {
			continue
		}

		marker := userfile.Output{Path: pendingReload(f.output.Path)}
		if err := marker.Write(nil); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}

	for _, draft := range drafts {
		if err := draft.Commit(); err != nil {
			return err
		}
	}
	return nil
}
