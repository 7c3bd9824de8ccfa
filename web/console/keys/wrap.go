package keys

import (
	"bytes"
	"encoding/pem"
	"fmt"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/certfile"
)

// A key is imported only wrapped, so neither the browser nor the server ever has it. This file has the script that wraps it on its
// owner's computer, as docs/operating/keys.md#import-a-key does step by step, and reads what that script prints.

const (
	wrappedBlock = "WRAPPED KEY"
	checkBlock   = "CHECK VALUE"
)

// source is the form in which users have a kind of key.
type source struct {
	text     string // names the files
	read     string // writes the bytes to wrap to $d/key
	identify string // prints what tells the key from others
}

const (
	// OpenSSL 3 would wrap more than 4,096 bytes in pieces. Only ML-DSA keys are that long, and their seed is enough.
	readPrivate = `openssl pkcs8 -topk8 -nocrypt -in key.pem -outform DER -out "$d/key"
[ $(wc -c < "$d/key") -le 4096 ] || { mv "$d/key" "$d/long"
  openssl pkcs8 -topk8 -nocrypt -inform DER -in "$d/long" -outform DER -out "$d/key" -provparam ml-dsa.output_formats=seed-only; }`
	printPublic = `openssl pkey -inform DER -in "$d/key" -pubout`
	readSecret  = `cp key.bin "$d/key"
[ $(wc -c < "$d/key") -eq 32 ] || { echo 'key.bin must have 32 bytes; decode hex or base64 first' >&2; exit 1; }`
	printCheck = `printf 'chancery/key-check/v1\n' | openssl dgst -sha256 -binary -mac HMAC -macopt "hexkey:$(hex "$d/key")" > "$d/check"
echo '-----BEGIN ` + checkBlock + `-----'; head -c 16 "$d/check" | openssl base64; echo '-----END ` + checkBlock + `-----'`
)

func isSymmetric(p audit.Purpose) bool {
	return p == audit.PurposeEncryption || p == audit.PurposeSecret
}

func sourceOf(purpose audit.Purpose) source {
	switch {
	case isSymmetric(purpose):
		return source{"import.runSecret", readSecret, printCheck}
	case purpose == audit.PurposeIssuer:
		return source{"import.runCA", readPrivate, printPublic + "\nopenssl x509 -in ca.pem"}
	}
	return source{"import.run", readPrivate, printPublic}
}

func wrapScript(purpose audit.Purpose, terms hsmstore.ImportTerms) string {
	const script = `( set -e; umask 077; d=$(mktemp -d); trap 'rm -r "$d"' EXIT
hex() { od -An -v -tx1 "$1" | tr -d ' \n'; }
echo '%s' > "$d/wrap.pem"
%s
openssl rand -out "$d/aes" 32
openssl pkeyutl -encrypt -pubin -inkey "$d/wrap.pem" -in "$d/aes" -out "$d/blob" \
  -pkeyopt rsa_padding_mode:oaep -pkeyopt rsa_oaep_md:%[3]s -pkeyopt rsa_mgf1_md:%[3]s
openssl enc -id-aes256-wrap-pad -iv A65959A6 -K "$(hex "$d/aes")" -in "$d/key" >> "$d/blob"
echo '-----BEGIN ` + wrappedBlock + `-----'; openssl base64 -in "$d/blob"; echo '-----END ` + wrappedBlock + `-----'
%[4]s )`

	hash := "sha256"
	if terms.Hash == "SHA-1" {
		hash = "sha1"
	}

	wrapping := bytes.TrimSpace(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: terms.WrappingKey}))
	from := sourceOf(purpose)
	return fmt.Sprintf(script, wrapping, from.read, hash, from.identify)
}

// readWrapped fills a request from what the script printed. It returns the key of the text that says what is wrong, or "".
func readWrapped(output string, purpose audit.Purpose, p *admin.ImportParameters) (problem string) {
	blocks, _ := certfile.Blocks([]byte(output)) // what is missing is reported below
	found := map[string][]byte{}
	for _, b := range blocks {
		found[b.Type] = b.Bytes
	}

	p.Blob = found[wrappedBlock]
	if isSymmetric(purpose) {
		if p.Blob == nil || len(found[checkBlock]) != keyalg.MACSize {
			return "import.badSecret"
		}
		p.Algorithm = keyalg.HMAC256
		p.SPKI, _ = keyalg.MarshalPublic(keyalg.HMACCheck(found[checkBlock])) // it knows this type
		return ""
	}

	p.SPKI = found["PUBLIC KEY"]
	p.Algorithm = keyalg.UsualName(p.SPKI, purpose == audit.PurposeDecrypt || purpose == audit.PurposeEnvelope)
	if p.Blob == nil || p.Algorithm == "" {
		return "import.badOutput"
	}
	if purpose != audit.PurposeIssuer {
		return ""
	}

	cert, err := certfile.Parse(found["CERTIFICATE"])
	if err != nil || !bytes.Equal(cert.RawSubjectPublicKeyInfo, p.SPKI) {
		return "import.badCertificate"
	}
	p.Subject = cert.RawSubject
	return ""
}
