package certfile

import "encoding/pem"

// PEM encodes DER certificates as one PEM text, in the given order.
func PEM(certificates ...[]byte) (out []byte) {
	for _, der := range certificates {
		out = append(out, pem.EncodeToMemory(&pem.Block{Type: Certificate, Bytes: der})...)
	}
	return out
}
