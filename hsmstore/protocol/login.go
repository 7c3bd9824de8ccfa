package protocol

// Commands of a ceremony process that only tries a PIN. It is given that PIN alone.
const (
	CmdPINCount byte = 48 // Account -> PINCount
	CmdLogin    byte = 49 // Account -> nothing
)

// Account selects the user or the SO of a token. It is unrelated to the file that package statelog keeps.
type Account struct {
	SO bool `json:"so"`
}

// PINCount is what a token says about wrong PINs of a login account (PKCS#11 v2.40 §3.2, CK_TOKEN_INFO). Some tokens say nothing.
type PINCount struct {
	Low   bool `json:"low"`   // a wrong PIN was tried since the last login
	Final bool `json:"final"` // the next wrong PIN locks the account, or it is locked
}
