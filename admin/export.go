package admin

// ExportKey is the action by which a key is wrapped to a public key outside the cluster: [ExportParameters].
const ExportKey = "export-key"

// ExportParameters are the parameters of [ExportKey].
type ExportParameters struct {
	Why
	Name        string `json:"name"`
	SPKI        string `json:"spki_sha256"`    // of the key, hex
	WrappingKey []byte `json:"wrapping_key"`   // RSA, SPKI DER
	Mechanism   string `json:"mechanism"`      // RSA-AES or RSA-OAEP
	Hash        string `json:"hash,omitempty"` // of OAEP and MGF1; "": the best that the device has
}
