// Package drift finds differences between what the tokens hold, what the database says and what the audit log has recorded, and gives the
// remedy for each. evaluate.go has the rules. hsmstore.DriftChecker collects the facts, and takes keys out of use.
package drift

import "time"

// Report is what differs between tokens, database and audit log.
type Report struct {
	At       time.Time `json:"at"`
	Findings []Finding `json:"findings"`          // by kind, key, HSM; empty: nothing differs
	Asked    []string  `json:"asked"`             // HSMs that were inspected
	Unasked  []string  `json:"unasked,omitempty"` // HSMs that are not up
	// Unreachable are the HSMs in Unasked that nobody has taken out of service.
	Unreachable []string `json:"unreachable,omitempty"`
}

// Finding is one difference. With [Absent], [Changed] and [Unproved] the key is out of use on that HSM, and with [NoOrigin] on every HSM
// that was checked.
//
// The other kinds are only reported. In particular, an HSM with a [Wrapping] key keeps signing until somebody fences it. A [Duplicate]
// stops a key only if the worker's search for it finds both objects, and then there is a finding of Changed too.
type Finding struct {
	Kind   Kind   `json:"kind"`
	Key    string `json:"key,omitempty"` // name
	HSM    string `json:"member,omitempty"`
	Detail string `json:"detail"`
	Remedy string `json:"cure"`
}

func (f Finding) String() string {
	s := string(f.Kind)
	if f.Key != "" {
		s += " key " + f.Key
	} else if f.HSM != "" && f.Kind != PIN && f.Kind != Warning {
		s += " object on"
	}
	if f.HSM != "" {
		s += " HSM " + f.HSM
	}
	return s + ": " + f.Detail
}

// Kind says what a finding is.
type Kind string

// The kinds of findings.
const (
	Absent    Kind = "absent"    // the token does not hold the key
	Changed   Kind = "changed"   // attributes, public half or binding are not what they should be
	Unproved  Kind = "unproved"  // a copy of a usable key failed its proof; not the state record.KeyUnproved of a new key
	NoOrigin  Kind = "no-birth"  // the audit log has no entry for its generation, adoption or import
	Returned  Kind = "returned"  // a destroyed key is on the token again
	Misplaced Kind = "misplaced" // a copy on an HSM that should have none
	Unknown   Kind = "unknown"   // an object with a label of ours that no key explains
	Duplicate Kind = "duplicate" // one CKA_ID for several private keys
	Wrapping  Kind = "wrapping"  // a stored key that could extract others: TRUSTED, or wrapping and decrypting
	PIN       Kind = "pin"       // the worker is logged in, but the next worker could not
	Warning   Kind = "warning"   // the module reports a problem, such as a replica that is unreachable
)

// Remedies gives the remedy for each kind of finding. None advises destroying a key unless officers have destroyed it: it may hold data.
var Remedies = map[Kind]string{
	Absent:   "repair the key on this HSM; on a native HSM, restore it with the vendor's tools and then restart the server",
	Changed:  "find out who changed it, then repair the key on this HSM",
	Unproved: "repair the key on this HSM; if that does not help, remove the HSM",
	NoOrigin: "someone wrote to the database, or the audit log does not belong to it: disable the key and restore the database",
	Returned: "a backup of the token was restored, and officers had already destroyed this key: destroy the object with the vendor's " +
		"tool, and revoke what the key signed if anyone could have used it",
	Misplaced: "an interrupted ceremony left it: repeat that ceremony, and keep the object until then",
	Unknown: "keep it: if an older database was restored, this key may protect data, and a newer database backup contains its record. " +
		"Otherwise a ceremony was interrupted, or someone created it",
	PIN:       "make the PIN in the configuration match the token's PIN before the server restarts, then run chancery hsm check",
	Warning:   "fix it with the vendor's tools; the next check follows automatically",
	Duplicate: "keep both: change the CKA_ID of the object that is not Chancery's with the vendor's tool, then repair the key on this HSM",
	Wrapping:  "find out who created it and what it protects; it does not belong on this token, so fence the HSM until it has moved",
}
