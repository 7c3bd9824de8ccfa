package cas

import (
	"time"

	"chancery/ca/renewal"
)

// Sentences about the replacement of a CA. The server, its API and its reports, whose bytes the audit log covers, have them in English;
// pages translate them.
const (
	StepIssuer   = "new issuer %s under %s"
	StepCross    = "cross-certificate of %s by %s, as %s has one"
	StepNoCross  = "no cross-certificate is needed: who trusts %s trusts %s"
	StepHandOver = "%s signs in place of %s, which issues no more certificates"
	StepOverlap  = "%s signs in place of %s, which goes on issuing only client certificates, for at least a day"
	StepWaves    = "clients are told to renew, in waves"
	StepReplaced = "certificates in use are replaced: %v of %v"
	StepLast     = "the last certificate of %s ends; until then its CRLs and OCSP answers go on"
	StepRevoked  = "the certificate of %s is revoked"

	StepKey           = "new key %s"
	StepImport        = "%s signs the request of chancery ca csr %s, and chancery ca import brings the certificate"
	StepRevokeOutside = "%s revokes the certificate of %s"

	StepRoot       = "new root %s, cross-signed by %s where possible"
	StepRootExists = "the existing root %s is cross-signed by %s where possible, and becomes its successor"
	StepDistribute = "every client trusts %s before %s expires on %s; issuers move to it as they are replaced"
	StepTrustNow   = "every client trusts %s now, as the key of %s was lost; then replace the issuers below it"

	DrillBroken  = "it could not be finished; see the server log"
	DrillCrowded = "too many drills are queued; try again later"
)

// RotationStep is a step on the way from an issuer to its successor.
type RotationStep struct {
	What       string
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
