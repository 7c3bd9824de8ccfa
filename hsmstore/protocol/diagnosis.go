package protocol

import (
	"strings"
	"time"

	"chancery/audit/logformat"
)

// Frames between package doctor and the diagnosis process. After the first frame, only the process sends any.
const (
	OpExamine byte = 64 // ExamineRequest, to the child
	OpBegin   byte = 65 // Announcement: what will be called now
	OpStep    byte = 66 // Step: its result
	OpFacts   byte = 67 // Facts, as far as they are known
	OpEnd     byte = 68 // nothing more comes
)

// ExamineRequest tells the child what to examine.
type ExamineRequest struct {
	DeviceSettings
	Module   string     `json:"module"`
	Reserved string     `json:"reserved,omitempty"`
	Label    string     `json:"label,omitempty"`
	Serial   string     `json:"serial,omitempty"`
	Others   []string   `json:"others,omitempty"`
	Login    bool       `json:"login"`
	Force    bool       `json:"force,omitempty"`
	NoPIN    string     `json:"no_pin,omitempty"` // why there is no PIN
	Weak     bool       `json:"weak,omitempty"`
	Native   bool       `json:"native,omitempty"`
	Device   bool       `json:"device,omitempty"`    // the SO logs in at the device
	Enrolled bool       `json:"enrolled"`            // Keys lists the keys in the database
	NewCA    bool       `json:"new_ca,omitempty"`    // no CA has run on this machine, so the next step may be init
	ListOnly bool       `json:"list_only,omitempty"` // no throwaway key is generated
	Keys     []NamedKey `json:"keys,omitempty"`
	Qualify  bool       `json:"qualify,omitempty"`
	CleanUp  bool       `json:"clean_up,omitempty"` // after the login, only remove throwaway keys: see [StepCleanUp]
	Copies   bool       `json:"copies,omitempty"`   // the HSM's keys are generated so that they can be copied by wrapping

	Algorithms []string `json:"algorithms,omitempty"` // the algorithms that a qualification tries; by default the common algorithms
}

// TokenInUse is the code of the step that finds another CA's keys on the token of a new CA.
const TokenInUse = "IN_USE"

// NamedKey is an enrolled key that the diagnosis looks for on the token.
type NamedKey struct {
	Name     string            `json:"name"`
	Purpose  logformat.Purpose `json:"purpose"`
	Pin      PinnedKey         `json:"pin"`
	Labelled bool              `json:"labelled,omitempty"` // its label must match this name and purpose
}

// Announcement is sent before each call into the module, so that the parent knows which call crashed or hung.
type Announcement struct {
	Step string `json:"step"`
	Call string `json:"call"`
	Slow bool   `json:"slow,omitempty"` // key generation and the like
}

// Step is one item that was inspected.
type Step struct {
	Name    string `json:"name"`
	Call    string `json:"call,omitempty"` // PKCS#11 function that was called last
	Code    string `json:"code,omitempty"` // CKR_… that it returned, or the CKF_… flag that prevents the call
	OK      bool   `json:"ok"`
	Skipped bool   `json:"skipped,omitempty"`
	Detail  string `json:"detail,omitempty"`
	Cause   string `json:"cause,omitempty"` // of a failure: the likely one
	Next    string `json:"next,omitempty"`  // of a failure: the next command

	// Advice is Next with its placeholders, which is the key of its translations.
	Advice string `json:"-"`
}

// StepCleanUp names the last step of a qualification, in which a new process looks for throwaway keys on the token and destroys them.
const StepCleanUp = "throw-away objects"

// Failed reports whether the step shows trouble.
func (s Step) Failed() bool { return !s.OK && !s.Skipped }

// Advice that is given for many return codes. MEMBER and MODULE are placeholders.
const (
	NextDoctor = "chancery doctor --hsm MEMBER"
	NextSlots  = "pkcs11-tool --module MODULE --list-token-slots"
	NextVendor = "check the vendor's log and tools for the state of the HSM, then chancery doctor --hsm MEMBER"
	NextPIN    = "correct the PIN in the source that pin: of HSM MEMBER names, before starting anything that would retry the wrong PIN; " +
		"then chancery doctor --hsm MEMBER"
	NextReport = "save the output of chancery doctor --hsm MEMBER --json and send it to the vendor"
	NextCopy   = "chancery hsm qualify shows what this HSM offers; choose another algorithm or replication method for it"
)

// ShellWord quotes a word so that a shell reads it as a single word.
func ShellWord(s string) string {
	plain := func(r rune) bool {
		lower := r >= 'a' && r <= 'z'
		upper := r >= 'A' && r <= 'Z'
		digit := r >= '0' && r <= '9'
		return lower || upper || digit || strings.ContainsRune("/._-+:=@", r)
	}
	if s != "" && strings.IndexFunc(s, func(r rune) bool { return !plain(r) }) < 0 {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// Facts are what the child found out.
type Facts struct {
	Token        TokenFacts       `json:"token"`
	Mechanisms   []Mechanism      `json:"mechanisms,omitempty"`
	Algorithms   []AlgorithmFacts `json:"algorithms,omitempty"`
	Checks       []Check          `json:"checks,omitempty"`
	Sessions     SessionFacts     `json:"sessions"`
	Latency      time.Duration    `json:"latency_ns,omitempty"` // median of one P-256 signature
	LatencyWorst time.Duration    `json:"latency_worst_ns,omitempty"`
	Rates        []Rate           `json:"rates,omitempty"`
	SpeedNote    string           `json:"speed_note,omitempty"`

	TokenObjectsOnly bool `json:"token_objects_only,omitempty"` // the device has no session objects
}

// TokenFacts is what the token reports about itself.
type TokenFacts struct {
	Label        string `json:"label"`
	Serial       string `json:"serial"`
	Manufacturer string `json:"manufacturer"`
	Model        string `json:"model"`
	Firmware     string `json:"firmware"`
	Flags        string `json:"flags"`
}

// Mechanism is a mechanism that we use.
type Mechanism struct {
	Name    string `json:"name"`
	Number  uint   `json:"number"`
	There   bool   `json:"there"`
	Missing string `json:"missing_means"` // what it means if it is not there
}

// AlgorithmFacts is the result of generating a throwaway key of one algorithm and signing with it.
type AlgorithmFacts struct {
	Name     string        `json:"name"`
	OK       bool          `json:"ok"` // it was generated and signed, and the signature is valid
	Generate time.Duration `json:"generate_ns"`
	Sign     time.Duration `json:"sign_ns"`
	Call     string        `json:"call,omitempty"` // the PKCS#11 function that failed
	Detail   string        `json:"detail,omitempty"`
}

// Check is one test of a protection.
type Check struct {
	Name     string `json:"name"`
	Known    bool   `json:"known"` // false: it could not be tested
	Honoured bool   `json:"honoured"`
	Detail   string `json:"detail"`
}

// Names of the checks.
const (
	CheckWrapTemplate   = "key template for copies by wrapping"
	CheckNativeTemplate = "key template without copies"
	CheckSensitive      = "SENSITIVE keys cannot be read"
	CheckSticky         = "SENSITIVE cannot be cleared"
	CheckUnextractable  = "EXTRACTABLE=false keys cannot be wrapped"
	CheckExtractable    = "EXTRACTABLE=false is for ever"
	CheckModifiable     = "MODIFIABLE=false is honoured"
	CheckCopy           = "a copy of a key is no weaker"
	CheckTrusted        = "the user cannot mark keys TRUSTED"
	CheckWrapTrusted    = "WRAP_WITH_TRUSTED is enforced"
	CheckAllowed        = "ALLOWED_MECHANISMS is enforced"
	CheckHandle         = "wrong key handles are refused"
	CheckSession        = "wrong session handles are refused"
	CheckCloseAll       = "closed sessions are closed"
)

// SessionFacts is how many sessions the token opens.
type SessionFacts struct {
	Opened int    `json:"opened"`
	Limit  string `json:"limit,omitempty"` // the token's refusal of one more; "" if our own cap was reached
}

// Rate is how many signatures a number of sessions makes.
type Rate struct {
	Sessions  int     `json:"sessions"`
	PerSecond float64 `json:"per_second"`
	Refused   int     `json:"refused,omitempty"` // sessions that were refused or failed
}

// KeyUnsupported is the code of a [Step] that looked for a key on a device which lacks its algorithm.
const KeyUnsupported = "KEY_UNSUPPORTED"
