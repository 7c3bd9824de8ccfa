package cas

import (
	"time"

	"chancery/ca/renewal"
	"chancery/internal/phrase"
)

// Sentences about the replacement of a CA.
const (
	StepIssuer   = phrase.Form("new issuer %s under %s")
	StepCross    = phrase.Form("cross-certificate of %s by %s, as %s has one")
	StepNoCross  = phrase.Form("no cross-certificate is needed: who trusts %s trusts %s")
	StepHandOver = phrase.Form("%s signs in place of %s, which issues no more certificates")
	StepOverlap  = phrase.Form("%s signs in place of %s, which goes on issuing only client certificates, for at least a day")
	StepWaves    = phrase.Form("clients are told to renew, in waves")
	StepReplaced = phrase.Form("certificates in use are replaced: %v of %v")
	StepLast     = phrase.Form("the last certificate of %s ends; until then its CRLs and OCSP answers go on")
	StepRevoked  = phrase.Form("the certificate of %s is revoked")

	StepKey           = phrase.Form("new key %s")
	StepImport        = phrase.Form("%s signs the request of chancery ca csr %s, and chancery ca import brings the certificate")
	StepRevokeOutside = phrase.Form("%s revokes the certificate of %s")

	StepRoot       = phrase.Form("new root %s, cross-signed by %s where possible")
	StepRootExists = phrase.Form("the existing root %s is cross-signed by %s where possible, and becomes its successor")
	StepDistribute = phrase.Form("every client trusts %s before %s expires on %s; issuers move to it as they are replaced")
	StepTrustNow   = phrase.Form("every client trusts %s now, as the key of %s was lost; then replace the issuers below it")

	DrillBroken  = "it could not be finished; see the server log"
	DrillCrowded = "too many drills are queued; try again later"
)

// RotationStep is a step on the way from an issuer to its successor.
type RotationStep struct {
	What       phrase.Phrase
	State      string // done, next or later
	When       time.Time
	Waves      bool   // clients are to be told to renew
	Action     string // the action that officers decide on; "": a waiting step
	Parameters any
}

// DrillRequest asks for a report on an issuer.
type DrillRequest struct {
	Issuer string
	By     string // pseudonym, appears in the audit log
	Reason string
	Client string // address of the requester, or ""
}

// Replacement is where the replacement of a compromised issuer stands. It is derived from the current state.
type Replacement struct {
	Successor string
	Steps     []RotationStep
	Left      int            // certificates in use that the issuer has signed
	Replaced  int            // … and the successor
	Window    renewal.Window // in which clients are told to renew; zero: they are not
	Reports   []uint64       // audit log entries, newest first

	Running bool   // a drill is in progress here
	Looked  int    // certificates that the drill has examined
	Failed  string // why the last drill on this node failed
}
