package apk

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/x509"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"chancery/formats"
	"chancery/formats/cms"
	"chancery/internal/certfile"
	"chancery/internal/signedtext"
)

// hashes are the hashes of the signature algorithms that can be verified here: RSA with PKCS #1 v1.5, and ECDSA.
var hashes = map[uint32]crypto.Hash{
	signedtext.APKWithRSA: crypto.SHA256, 0x0104: crypto.SHA512,
	signedtext.APKWithECDSA: crypto.SHA256, 0x0202: crypto.SHA512,
}

// signer is one signer of one scheme.
type signer struct {
	data       []byte // what is signed
	digests    []pair // by signature algorithm
	signatures []pair // likewise
	chain      []*x509.Certificate
	needsV3    bool
}

// signers reads the signers of all schemes in the signing block.
func (a *archive) signers() ([]signer, error) {
	var all []signer
	var seen []uint32
	for _, p := range a.pairs {
		if !isScheme(p.id) {
			continue
		}
		if slices.Contains(seen, p.id) {
			return nil, malformed("the signing block has the scheme %#x twice", p.id)
		}
		seen = append(seen, p.id)

		ok := true
		block := &reader{p.value, &ok}
		list := block.list()
		if !ok || len(list) == 0 {
			return nil, malformed("the signers of the scheme %#x cannot be read", p.id)
		}

		for _, one := range list {
			s, err := readSigner(one, p.id != idV2)
			if err != nil {
				return nil, err
			}
			all = append(all, s)
		}
	}

	return all, nil
}

func isScheme(id uint32) bool { return id == idV2 || id == idV3 || id == idV31 }

// readSigner reads a signer. From v3 on, it names its API levels both inside and outside the signed data.
func readSigner(r *reader, hasLevels bool) (s signer, err error) {
	data := r.value()
	s.data = data.rest
	s.digests = readPairs(data)
	certificates := data.list()
	if hasLevels {
		signed := [2]uint32{data.number(), data.number()}
		stated := [2]uint32{r.number(), r.number()}
		if signed != stated {
			return s, malformed("a signer's API levels are not those that it signed")
		}
	}
	for _, attribute := range data.list() {
		s.needsV3 = s.needsV3 || attribute.number() == signedtext.APKNewerScheme
	}

	s.signatures = readPairs(r)
	key := r.value().rest
	if !*r.ok || len(certificates) == 0 {
		return s, malformed("a signer cannot be read")
	}

	for _, der := range certificates {
		c, err := certfile.Parse(der.rest)
		if err != nil {
			return s, malformed("a signer's certificate: %w", err)
		}
		s.chain = append(s.chain, c)
	}

	sameAlgorithms := slices.EqualFunc(s.digests, s.signatures, func(x, y pair) bool { return x.id == y.id })
	if !sameAlgorithms || !bytes.Equal(key, s.chain[0].RawSubjectPublicKeyInfo) {
		return s, malformed("a signer's key or algorithms are not those that it signed")
	}
	return s, nil
}

func readPairs(r *reader) (all []pair) {
	for _, one := range r.list() {
		id := one.number()
		all = append(all, pair{id, one.value().rest})
	}
	return all
}

// Signatures finds the signatures of the schemes from v2 on. Two signatures that were made together, as here, are listed as one.
func (Format) Signatures(f *os.File, _ []byte) ([]formats.Signature, error) {
	a, err := open(f)
	if err != nil {
		return nil, err
	}
	signers, err := a.signers()
	if err != nil {
		return nil, err
	}
	if len(signers) == 0 {
		return nil, fmt.Errorf("%w: the package has no signature of scheme v2 or v3", formats.ErrUnsigned)
	}

	var all []formats.Signature
	digests := map[crypto.Hash][]byte{}
	for _, s := range signers {
		for at, signature := range s.signatures {
			h := hashes[signature.id]
			if h == 0 {
				continue
			}
			if digests[h] == nil {
				if digests[h], err = sections(a.asItIs).digest(h); err != nil {
					return nil, err
				}
			}
			all = append(all, a.check(s, at, digests[h]))
		}

		if !slices.ContainsFunc(s.signatures, func(p pair) bool { return hashes[p.id] != 0 }) {
			return nil, fmt.Errorf("%w: APK: a signer uses only RSA-PSS or DSA; verify it with apksigner", formats.ErrUnsupported)
		}
	}

	if len(signers) == 2 && len(all) == 2 && areOnePair(signers[0], signers[1]) {
		all[0].Frame = &formats.Text{Kind: formats.APK, Message: signers[0].data, Second: signers[1].data}
		all[0].Value = formats.Pair(all[0].Value, all[1].Value)
		all[0].Err = cmp.Or(all[0].Err, all[1].Err)
		all = all[:1]
	}

	all[0].Notes = a.unsignedValues()
	all[0].Change = cmp.Or(all[0].Notes...)
	return all, nil
}

// areOnePair reports whether two signers have the same certificates, and each has one signature by the algorithm that is used here.
func areOnePair(first, second signer) bool {
	algorithm, err := algorithmOf(first.chain[0].PublicKey)
	usual := func(s signer) bool { return len(s.signatures) == 1 && s.signatures[0].id == algorithm }
	return err == nil && usual(first) && usual(second) && slices.EqualFunc(first.chain, second.chain, (*x509.Certificate).Equal)
}

// check evaluates one of a signer's signatures, given the package's digest.
func (a *archive) check(s signer, at int, digest []byte) formats.Signature {
	h := hashes[s.signatures[at].id].New()
	h.Write(s.data)
	signed := &formats.Bare{Digest: h.Sum(nil)}
	found := formats.Signature{Frame: signed, Value: s.signatures[at].value, Key: s.chain[0].PublicKey, Chain: s.chain}

	switch {
	case !bytes.Equal(s.digests[at].value, digest):
		found.Err = fmt.Errorf("%w: its digest is %x, the signature is over %x", formats.ErrTampered, digest, s.digests[at].value)
	case s.needsV3 && !slices.ContainsFunc(a.pairs, func(p pair) bool { return p.id == idV3 }):
		found.Err = fmt.Errorf("%w: its signature of scheme v3 was removed", formats.ErrTampered)
	default:
		found.Err = cms.VerifyPlain(found.Key, signed.Digest, found.Value)
	}

	return found
}

// unsignedValues describes data in the signing block that no signature covers.
func (a *archive) unsignedValues() []string {
	size := 0
	for _, p := range a.pairs {
		isPadding := p.id == idPadding && len(bytes.Trim(p.value, "\x00")) == 0
		if !isScheme(p.id) && !isPadding {
			size += len(p.value)
		}
	}

	if size == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%d bytes in the signing block are not signed, and anyone could have added them", size)}
}

// jarSignatureKind returns the extension of a file that belongs to a signature of scheme v1; "" for other files.
func jarSignatureKind(name string) string {
	folder, base := path.Split(name)
	kind := strings.ToUpper(path.Ext(base))
	if folder == "META-INF/" && slices.Contains([]string{".SF", ".RSA", ".EC", ".DSA"}, kind) {
		return kind
	}
	return ""
}

func isOfJARSignature(name string) bool {
	return jarSignatureKind(name) != "" || name == "META-INF/MANIFEST.MF"
}

// Bounds on the signatures of the JAR scheme, which are unpacked into memory.
const (
	maxJARSigners   = 10
	maxJARSignature = 1 << 20 // bytes
)

// holders returns the certificate of each signer of any scheme; nil for a certificate that cannot be read.
func (a *archive) holders() ([]*x509.Certificate, error) {
	var all []*x509.Certificate
	signers, err := a.signers()
	if err != nil {
		all = append(all, nil)
	}
	for _, s := range signers {
		all = append(all, s.chain[0])
	}

	for _, e := range a.Entries {
		if kind := jarSignatureKind(e.Name); kind == "" || kind == ".SF" {
			continue
		}
		if len(all) >= len(signers)+maxJARSigners {
			return nil, malformed("it has more than %d signatures of the JAR scheme", maxJARSigners)
		}

		der, err := a.Read(e, maxJARSignature)
		if err != nil {
			return nil, err
		}
		all = append(all, cms.SignerOf(der))
	}

	return all, nil
}
