package auditwhy

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/asn1"
	"math/big"

	"github.com/ProtonMail/go-crypto/openpgp/packet"

	"chancery/api/whyapi"
	"chancery/formats"
	"chancery/formats/cms"
	"chancery/formats/text"
	"chancery/internal/pgptrailer"
)

// signer is a key of this CA that has made a signature. Only the mathematics decides that: certificates, their validity and the state of
// the key do not matter, because every signature of the key needs an entry.
type signer struct {
	name     string
	spkiHash [32]byte
	public   crypto.PublicKey
	plain    [][]byte // the signatures as the HSM returned them
}

// signerOf returns the key among some that has made a signature, or nil.
func signerOf(s formats.Signature, keys []whyapi.Key) *signer {
	for _, k := range keys {
		public, err := x509.ParsePKIXPublicKey(k.SPKI)
		if err != nil {
			continue // no format is read with a key that Go cannot parse
		}

		if plain := plainSignatures(s, public, k.SPKI); plain != nil {
			return &signer{name: k.Name, spkiHash: sha256.Sum256(k.SPKI), public: public, plain: plain}
		}
	}
	return nil
}

// plainSignatures verifies a signature with a key, and takes it out of its format. It returns nil if the key did not make it.
func plainSignatures(s formats.Signature, public crypto.PublicKey, spki []byte) [][]byte {
	switch frame := s.Frame.(type) {
	case *formats.CMS:
		return plainOfCMS(frame, s.Value, spki)
	case *formats.OpenPGP:
		return plainOfOpenPGP(frame, s.Value, public)
	case *formats.Text:
		return plainOfText(frame, s.Value, public)
	case *formats.Bare:
		if frame != nil && cms.VerifyPlain(public, frame.Digest, s.Value) == nil {
			return [][]byte{s.Value}
		}
	}
	return nil
}

func plainOfCMS(frame *formats.CMS, value, spki []byte) [][]byte {
	signed, err := cms.Parse(value)
	if err != nil || frame == nil {
		return nil
	}
	if !bytes.Equal(signed.Chain[0].RawSubjectPublicKeyInfo, spki) {
		return nil
	}

	if _, err := signed.Verify(frame); err != nil {
		return nil
	}
	return [][]byte{signed.Value}
}

func plainOfText(frame *formats.Text, value []byte, public crypto.PublicKey) [][]byte {
	if frame == nil || text.Verify(frame, value, public) != nil {
		return nil
	}
	if frame.Second == nil {
		return [][]byte{value}
	}

	first, second := formats.SplitPair(value)
	return [][]byte{first, second}
}

// ecdsaSignature is the Ecdsa-Sig-Value of RFC 3279 §2.2.3.
type ecdsaSignature struct{ R, S *big.Int }

// plainOfOpenPGP ignores the key ID in the packet (RFC 9580 §5.2.3), because whoever has a key sign can write any.
func plainOfOpenPGP(frame *formats.OpenPGP, value []byte, public crypto.PublicKey) [][]byte {
	parsed, err := packet.Read(bytes.NewReader(value))
	signature, ok := parsed.(*packet.Signature)
	if err != nil || !ok || frame == nil {
		return nil
	}

	hash, err := pgptrailer.Resume(frame.State)
	if err != nil {
		return nil
	}
	hash.Write(signature.HashSuffix)

	var plain []byte
	rsaKey, isRSA := public.(*rsa.PublicKey)
	switch {
	case isRSA && signature.RSASignature != nil:
		// OpenPGP drops the leading zeros that PKCS #1 keeps.
		number := signature.RSASignature.Bytes()
		plain = append(make([]byte, max(0, rsaKey.Size()-len(number))), number...)
	case signature.ECDSASigR != nil && signature.ECDSASigS != nil:
		r := new(big.Int).SetBytes(signature.ECDSASigR.Bytes())
		s := new(big.Int).SetBytes(signature.ECDSASigS.Bytes())
		plain, _ = asn1.Marshal(ecdsaSignature{r, s}) // two integers can always be encoded
	}

	if cms.VerifyPlain(public, hash.Sum(nil), plain) != nil {
		return nil
	}
	return [][]byte{plain}
}

// hashes returns what the log may have of one of the plain signatures. Anybody can turn an ECDSA signature (r, s) into the valid
// (r, n − s), and some programs do, so that must not look like a second use of the key.
func (by *signer) hashes(part int) [][]byte {
	own := sha256.Sum256(by.plain[part])
	key, isECDSA := by.public.(*ecdsa.PublicKey)
	if !isECDSA {
		return [][]byte{own[:]}
	}

	var twin ecdsaSignature
	if _, err := asn1.Unmarshal(by.plain[part], &twin); err != nil {
		return [][]byte{own[:]}
	}
	twin.S.Sub(key.Params().N, twin.S)

	der, _ := asn1.Marshal(twin) // two integers can always be encoded
	other := sha256.Sum256(der)
	return [][]byte{own[:], other[:]}
}

// storedForm returns a signature as the signing service returned it: without the padding or the content that were added afterwards.
func storedForm(format string, s formats.Signature) []byte {
	if _, isCMS := s.Frame.(*formats.CMS); !isCMS {
		return s.Value
	}

	signed, err := cms.Parse(s.Value)
	if err != nil {
		return nil
	}

	// Authenticode and NuGet have a digest of the file as their content. The content of these two formats is the file itself.
	holdsFile := signed.Content != nil && (format == cms.Attached{}.Name() || format == cms.Document{}.Name())
	if !holdsFile {
		return signed.Raw
	}

	detached, _ := cms.Detach(signed.Raw) // without it, the plain signature is searched for
	return detached
}

// statedSigner returns the subject of the certificate in a signature, or "".
func statedSigner(s formats.Signature) string {
	if len(s.Chain) > 0 {
		return s.Chain[0].Subject.String()
	}
	if cert := cms.SignerOf(s.Value); cert != nil {
		return cert.Subject.String()
	}
	return ""
}
