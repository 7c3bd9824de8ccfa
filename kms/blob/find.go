package blob

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"chancery/audit"
	"chancery/hsmstore/protocol/keyuse"
)

// SearchLimit is how many bytes at the start of a file are worth searching: envelope formats put their keys first.
const SearchLimit = 1 << 20

const maxFound = 100

var base64Run = regexp.MustCompile(`[A-Za-z0-9+/]{56,}`)

// Find returns the IDs of up to 100 blobs in data. It knows no container formats. It looks for headers, also under three layers of base64,
// which finds them in encrypted files, Vault ciphertexts, AWS Encryption SDK messages, OpenTofu states and etcd values. An ID stands for
// itself.
func Find(data []byte) (ids []string) {
	if id := strings.ToLower(string(bytes.TrimSpace(data))); IsID(id) {
		return []string{id}
	}

	for _, h := range FindHeaders(data) {
		if !slices.Contains(ids, h.ID()) {
			ids = append(ids, h.ID())
		}
	}

	if len(ids) == 0 && slices.Contains([]int{256, 384, 512}, len(data)) { // the data may be a bare RSA ciphertext
		return []string{hex.EncodeToString(keyuse.Subject(audit.PurposeDecrypt, keyuse.DecryptMessage(data)))}
	}

	return ids
}

// FindHeaders returns the headers that [Find] looks for.
func FindHeaders(data []byte) (headers []Header) {
	var search func(data []byte, layers int)
	search = func(data []byte, layers int) {
		for rest := data; len(headers) < maxFound; rest = rest[1:] {
			at := bytes.Index(rest, []byte(magic))
			if at < 0 {
				break
			}
			rest = rest[at:]
			if h, ok := Parse(rest); ok && !slices.Contains(headers, h) {
				headers = append(headers, h)
			}
		}

		if layers == 0 {
			return
		}

		for _, run := range base64Run.FindAll(data, -1) {
			if decoded, err := base64.StdEncoding.AppendDecode(nil, run[:len(run)&^3]); err == nil {
				search(decoded, layers-1)
			}
		}
	}

	search(data, 3)
	return headers
}

// IsID reports whether text has the form of the ID of a blob or of an RSA ciphertext.
func IsID(text string) bool {
	return (len(text) == 32 || len(text) == 64) && strings.Trim(text, "0123456789abcdef") == ""
}

// VaultText writes a blob as Vault's transit engine writes ciphertexts.
func VaultText(blob []byte) string {
	h, _ := Parse(blob)
	return "vault:v" + strconv.Itoa(int(h.Version)) + ":" + base64.StdEncoding.EncodeToString(blob)
}

// FromText reads a blob in base64, or as [VaultText] writes it.
func FromText(text string) (blob []byte, ok bool) {
	at := strings.LastIndexByte(text, ':') + 1
	blob, err := base64.StdEncoding.DecodeString(text[at:])
	if err != nil {
		return nil, false
	}
	_, ok = Parse(blob)
	return blob, ok && (at == 0 || VaultText(blob) == text)
}

// VaultBinding returns the binding for the two members of a transit request.
func VaultBinding(context, associatedData []byte) Binding {
	b := Binding{AAD: associatedData}
	if utf8.Valid(context) && len(context) > 0 {
		b.Context = map[string]string{"vault": string(context)}
	} else if len(context) > 0 {
		b.Context = map[string]string{"vault-base64": base64.StdEncoding.EncodeToString(context)}
	}
	return b
}
