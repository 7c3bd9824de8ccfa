package renew

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"chancery/ca/certpath"
	"chancery/ca/pkcs7"
	"chancery/cmd/internal/cli/internal/p12"
	"chancery/internal/certfile"
	"chancery/internal/exit"
	"chancery/internal/safefile/userfile"
)

// file is a file that has the certificate, its chain, or both.
type file struct {
	output userfile.Output
	leaf   *x509.Certificate   // nil in a file of only the chain
	cas    []*x509.Certificate // the certificates that follow it

	// encode returns the file's content with other certificates in place of these.
	encode func([]*x509.Certificate) ([]byte, error)
}

var errUnrelated = errors.New("it has neither this certificate nor its chain")

// maxFile bounds the file of a certificate with its chain and key, in bytes.
const maxFile = 4 << 20

func isPKCS12(path string) bool {
	return slices.Contains([]string{".p12", ".pfx"}, strings.ToLower(filepath.Ext(path)))
}

func (h *Holder) readFile(path string) (*file, error) {
	// Content and identity come from one open file, so that swapping the file cannot put one user's key into another's file.
	old, err := os.Open(path)
	if err != nil {
		return nil, errors.Unwrap(err)
	}
	defer old.Close()

	info, err := old.Stat()
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() || info.Size() > maxFile {
		return nil, errUnrelated
	}
	content, err := io.ReadAll(io.LimitReader(old, maxFile))
	if err != nil {
		return nil, err
	}

	f := &file{output: userfile.Output{Path: path, Original: info}}
	if isPKCS12(path) {
		return f, h.readPKCS12(f, content)
	}

	blocks, err := certfile.Blocks(content)
	if err != nil {
		return nil, err
	}
	if len(blocks) > 0 && blocks[0].Type != "PKCS7" {
		return f, h.readPEM(f, blocks)
	}
	return f, h.readBinary(f, content, len(blocks) > 0)
}

// isVersion reports whether a certificate is the holder's, or one of its predecessors or successors.
func (h *Holder) isVersion(c *x509.Certificate) bool {
	own := h.Certificate
	hasSameKey := c != nil && bytes.Equal(c.RawSubjectPublicKeyInfo, own.RawSubjectPublicKeyInfo)
	return hasSameKey && bytes.Equal(namesOf(c).Value, namesOf(own).Value) && slices.Equal(c.ExtKeyUsage, own.ExtKeyUsage)
}

func signs(ca, c *x509.Certificate) bool { return c.CheckSignatureFrom(ca) == nil }

// isBesideIssuer reports whether a CA has the same parent as the holder's issuer, as its predecessor has. Only a chain shows that parent.
func (h *Holder) isBesideIssuer(c *x509.Certificate) bool {
	if len(h.pair.Certificate) < 2 {
		return false
	}

	issuer, err := certfile.Parse(h.pair.Certificate[1])
	return err == nil && bytes.Equal(c.RawIssuer, issuer.RawIssuer) && bytes.Equal(c.AuthorityKeyId, issuer.AuthorityKeyId)
}

// assign divides certificates into the leaf and its CAs. Without a leaf, they must be the holder's chain.
func (h *Holder) assign(f *file, all []*x509.Certificate) error {
	if at := slices.IndexFunc(all, h.isVersion); at >= 0 {
		f.leaf = all[at]
		f.cas = slices.Delete(slices.Clone(all), at, at+1)
		return nil
	}

	hasOnlyCAs := len(all) > 0 && !slices.ContainsFunc(all, func(c *x509.Certificate) bool { return !c.IsCA })
	hasIssuer := slices.ContainsFunc(all, func(c *x509.Certificate) bool { return signs(c, h.Certificate) })
	isOldChain := strings.Contains(filepath.Base(f.output.Path), "chain") && slices.ContainsFunc(all, h.isBesideIssuer)
	if !hasOnlyCAs || !hasIssuer && !isOldChain {
		return errUnrelated
	}
	f.cas = all
	return nil
}

// readPEM takes the certificate and the CAs that follow it. The other blocks stay in their places, since some programs need the key first.
func (h *Holder) readPEM(f *file, blocks []certfile.Block) error {
	certs := make([]*x509.Certificate, len(blocks)) // nil for other blocks
	texts := make([][]byte, len(blocks))
	for i, block := range blocks {
		texts[i] = pem.EncodeToMemory(&block.Block)
		if ders, err := certfile.Certificates(texts[i]); err == nil {
			certs[i], _ = certfile.Parse(ders[0]) // what cannot be read stays as it is
		}
	}

	first := slices.IndexFunc(certs, h.isVersion)
	if first < 0 {
		first = slices.IndexFunc(certs, func(c *x509.Certificate) bool { return c != nil })
	}
	if first < 0 {
		return errUnrelated
	}

	taken := []*x509.Certificate{certs[first]}
	var after []byte
	isOfAnother := false // a file may have a second certificate with its own chain, as for RSA and ECDSA
	for i := first + 1; i < len(blocks); i++ {
		isOfAnother = isOfAnother || certs[i] != nil && !certs[i].IsCA
		if certs[i] == nil || isOfAnother {
			after = append(after, texts[i]...)
		} else {
			taken = append(taken, certs[i])
		}
	}

	f.encode = func(next []*x509.Certificate) ([]byte, error) {
		return slices.Concat(slices.Concat(texts[:first]...), certfile.PEM(rawOf(next)...), after), nil
	}
	return h.assign(f, taken)
}

// readBinary reads one certificate in DER, or PKCS #7.
func (h *Holder) readBinary(f *file, content []byte, inPEM bool) error {
	objects, errObjects := certfile.Objects(content)
	ders, errDERs := certfile.Certificates(content)
	all, errParse := certfile.ParseAll(bytes.Join(ders, nil))
	if errors.Join(errObjects, errDERs, errParse) != nil {
		if bytes.Contains(content, h.Certificate.RawSubjectPublicKeyInfo) { // as in a Java KeyStore
			return exit.Errorf(exit.Usage, "it has this certificate in a format that cannot be updated; use PKCS #12 instead, "+
				"or give it another name and create it in the --reload command")
		}
		return errUnrelated
	}

	f.encode = func(next []*x509.Certificate) ([]byte, error) {
		if objects[0].Kind == "" {
			return next[0].Raw, nil
		}

		der, err := pkcs7.CertsOnly(rawOf(next)...)
		if err != nil || !inPEM {
			return der, err
		}
		return pem.EncodeToMemory(&pem.Block{Type: "PKCS7", Bytes: der}), nil
	}
	return h.assign(f, all)
}

// readPKCS12 keeps the file's password, encryption and alias.
func (h *Holder) readPKCS12(f *file, content []byte) error {
	if h.Password == "" {
		return exit.Errorf(exit.Usage, "it would keep the old certificate; add --p12-password-file, or remove the file if it is not used")
	}
	old, err := p12.Decode(content, h.Password, h.Certificate.PublicKey)
	if err != nil {
		return fmt.Errorf("it cannot be updated: %w", err)
	}
	if err := h.assign(f, old.Chain); err != nil || f.leaf == nil {
		return errors.New("it has the key, but another certificate")
	}

	// Java would no longer trust them, because the attribute that says so cannot be copied.
	if len(certpath.Above(f.leaf, f.cas)) < len(f.cas) {
		return errors.New("it has certificates besides the chain; keep those in a trust store of their own")
	}

	f.encode = func(next []*x509.Certificate) ([]byte, error) {
		return old.Scheme.Encode(h.pair.PrivateKey, next, h.Password, old.Alias)
	}
	return nil
}

// isStale reports whether an earlier renewal has left the file behind.
func (f *file) isStale(current *x509.Certificate) bool {
	if f.leaf == nil {
		return !slices.ContainsFunc(f.cas, func(c *x509.Certificate) bool { return signs(c, current) })
	}
	return !f.leaf.Equal(current) && !f.leaf.NotBefore.After(current.NotBefore)
}

// nextCertificates returns what the file must have after a renewal. chain begins with the new certificate, and has no root.
func (f *file) nextCertificates(chain []*x509.Certificate, hasChainFile bool) []*x509.Certificate {
	// A program that reads only the certificate here has the old issuer from elsewhere. It can get a new issuer only from this file.
	if f.leaf != nil && len(f.cas) == 0 {
		hasSameIssuer := bytes.Equal(f.leaf.AuthorityKeyId, chain[0].AuthorityKeyId) && bytes.Equal(f.leaf.RawIssuer, chain[0].RawIssuer)
		if hasSameIssuer || hasChainFile && !isPKCS12(f.output.Path) {
			return chain[:1]
		}
	}

	next := slices.Clone(chain)
	lowest := f.leaf
	if lowest == nil {
		next = next[1:]
		lowest = certpath.Lowest(f.cas)
	}

	// The old chain goes. Its root stays if the new chain ends there too, and so do certificates that were not part of it.
	oldChain := append(certpath.Above(lowest, f.cas), lowest)
	for _, c := range f.cas {
		isStillRoot := certpath.IsRoot(c) && signs(c, chain[len(chain)-1])
		if !slices.ContainsFunc(next, c.Equal) && (isStillRoot || !slices.ContainsFunc(oldChain, c.Equal)) {
			next = append(next, c)
		}
	}
	return next
}

func rawOf(certs []*x509.Certificate) (ders [][]byte) {
	for _, c := range certs {
		ders = append(ders, c.Raw)
	}
	return ders
}
