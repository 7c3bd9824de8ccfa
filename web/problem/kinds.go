package problem

import (
	"cmp"

	"chancery/ca/clienterror"
)

// Slug is the last part of a problem type's URL.
type Slug string

const (
	MalformedRequest     Slug = "malformed-request"
	BadJSON              Slug = "bad-json"
	BadParameter         Slug = "bad-parameter"
	BadCSR               Slug = "bad-csr"
	badPublicKey         Slug = "bad-public-key"
	RejectedName         Slug = "rejected-name"
	BadProfile           Slug = "bad-profile"
	BadReason            Slug = "bad-revocation-reason"
	BadDigest            Slug = "bad-digest"
	BadPolicy            Slug = "bad-policy"
	BadValidity          Slug = "bad-validity"
	BadProposal          Slug = "bad-proposal"
	Unauthorized         Slug = "unauthorized"
	Forbidden            Slug = "forbidden"
	CrossOrigin          Slug = "cross-origin"
	NeedsOfficers        Slug = "needs-officers"
	voteRefused          Slug = "vote-refused"
	NotFound             Slug = "not-found"
	FeatureOff           Slug = "feature-off"
	MethodNotAllowed     Slug = "method-not-allowed"
	Conflict             Slug = "conflict"
	alreadyRevoked       Slug = "already-revoked"
	notHeld              Slug = "not-on-hold"
	Unpublished          Slug = "unpublished"
	ApprovalClosed       Slug = "approval-closed"
	HSMConflict          Slug = "hsm-conflict"
	HSMFault             Slug = "hsm-fault"
	TooLarge             Slug = "too-large"
	UnsupportedMediaType Slug = "unsupported-media-type"
	Internal             Slug = "internal"
	Busy                 Slug = "busy"
	Unavailable          Slug = "unavailable"
	TimedOut             Slug = "timed-out"
	NotReady             Slug = "not-ready"
	proofPending         Slug = "proof-pending"
	BadStatement         Slug = "bad-statement"
	BadCiphertext        Slug = "bad-ciphertext"
	SigningRefused       Slug = "signing-refused"
	quotaSpent           Slug = "quota-spent"
	TokenRefused         Slug = "token-refused"
	diskFull             Slug = "disk-full"
)

// Kind is what all problems of one type have in common.
type Kind struct {
	Slug    Slug
	Status  int
	Title   string
	Meaning string // for the help page
	Remedy  string
	Retry   int // seconds of Retry-After; 0: none
}

// Kinds is the table of all problem types. The first type with each status is used for echo's own errors of that status.
var Kinds = []Kind{
	{MalformedRequest, 400, "Malformed request", "The request is not a valid HTTP request for this server.",
		"Read the detail; openapi.yaml describes every request.", 0},
	{BadJSON, 400, "Bad JSON", "The body is not a JSON object of the kind that this request expects: " +
		"bad syntax, an unknown or repeated field, a wrong type, or nesting that is too deep.",
		"\"field\" shows where the error is. Send one object with the fields that openapi.yaml lists, each once.", 0},
	{BadParameter, 400, "Bad parameter", "A parameter in the query is unknown, repeated or out of range.",
		"The detail says what is allowed.", 0},
	{BadCSR, 400, "Bad certificate signing request", "The CSR cannot be read, is not signed by its own key, or asks for something that " +
		"the profile does not allow.", "Create a new CSR with the key to be certified and only the names that you need, e.g. " +
		"openssl req -new -key key.pem -subj / -addext subjectAltName=DNS:www.example.org", 0},
	{badPublicKey, 400, "Public key refused", "The key in the CSR is too weak, of a kind that the profile does not allow, " +
		"known to be compromised, or one of the CA's own.",
		"Generate a new key of an allowed kind, e.g. openssl ecparam -name prime256v1 -genkey -noout -out key.pem", 0},
	{RejectedName, 400, "Name refused", "A name in the request is malformed or this CA may not certify it.",
		"Ask for names that the operator's policy allows, in their standard form.", 0},
	{BadProfile, 400, "Profile or issuer refused", "The request names a profile or an issuer that cannot be used for it.",
		"Use a profile or an issuer that the detail allows.", 0},
	{BadReason, 400, "Bad revocation reason", "The reason is not one of the RFC 5280 §5.3.1 reasons that can be requested.",
		"Use one of the reasons that the detail lists.", 0},
	{BadPolicy, 400, "Bad policy",
		"The profile, issuer settings or provisioner cannot be used: an unknown field, a value out of range, or fields that conflict.",
		"The detail names the field and what is allowed.", 0},
	{BadValidity, 400, "Bad validity", "The requested validity is outside what the profile allows.",
		"Omit the lifetime and the times, or keep within the bounds given in the detail.", 0},
	{BadDigest, 400, "Bad digest", "The document's digest is missing or is not a SHA-256.",
		"Hash the document with SHA-256 and send the 64 hex digits, e.g. from sha256sum FILE; chancery sign FILE does this for you.", 0},
	{BadStatement, 400, "Bad statement", "The request's description of the file does not match its format, so nothing can be signed.",
		"chancery sign FILE builds the statement and puts the signature where it belongs. The detail says what is wrong.", 0},
	{BadCiphertext, 400, "Bad ciphertext", "The ciphertext was changed, or belongs to another key or context.",
		"Send the ciphertext unchanged, with the context that was used to encrypt it. " +
			"chancery audit list --ciphertext shows that context.", 0},
	{BadProposal, 400, "Request not accepted", "The approval request is unknown, incomplete or could not be carried out.",
		"The detail says what is allowed; chancery key create and chancery approve build the request for you.", 0},
	{TokenRefused, 400, "Token refused", "The ID token of the build gives no access: it is malformed, has expired, " +
		"is for another audience, or its claims match nothing in the configuration.",
		"The detail names the claim. Ask the CI system for a token for the audience of this CA, in the job that signs.", 0},
	{Unauthorized, 401, "Not authorized",
		"The request is not authenticated: it has no token, or its token (on the admin listener, its certificate) gives no access.",
		"Send Authorization: Bearer followed by an API token, over HTTPS only; in dev the content of admin.token. " +
			"Or use a client certificate on the admin listener.", 0},
	{CrossOrigin, 403, "Cross-origin request refused", "A browser sent this request on behalf of a page from another site.",
		"Use this server's own pages, or a program that is not a browser.", 0},
	{Forbidden, 403, "Not permitted",
		"The caller is authenticated, but has no role that allows this, or not for this issuer, profile or key.",
		"GET /api/v1/whoami lists your roles. An administrator can replace a service account; the officers can change a user's roles.", 0},
	{SigningRefused, 403, "Not signed", "The key's policy forbids this signature because of its format, size, requester or time.",
		"GET /api/v1/sign/keys/NAME shows the policy. Officers can change it.", 0},
	{NeedsOfficers, 403, "Officers must approve this", "This operation is too sensitive for the admin token alone: " +
		"several officers must approve it.", "Request it with the command line tool (chancery approve --help) and have it approved.", 0},
	{voteRefused, 403, "Vote refused",
		"The vote does not count: it is not signed by an officer of this CA over exactly this request, or this officer may not vote on it.",
		"The detail says why. Review the request with chancery approve show, then vote with chancery approve sign.", 0},
	{NotFound, 404, "Not found", "There is nothing at this URL, or nothing with this name or serial.",
		"Check the spelling, or search: GET /api/v1/certificates?q= finds certificates by their names too.", 0},
	{FeatureOff, 404, "Feature is off", "The request needs a feature that is not enabled in this server's \"features\" setting.",
		"Ask the operator to add the feature to that setting and to restart the server.", 0},
	{MethodNotAllowed, 405, "Method not allowed", "The URL exists, but does not support this method.",
		"Use a method listed in the Allow header.", 0},
	{Conflict, 409, "State changed meanwhile",
		"Another request changed the same object at the same time, or an Idempotency-Key was used for another request.",
		"Fetch the object and decide again, or use a new Idempotency-Key.", 0},
	{alreadyRevoked, 409, "Already revoked", "The certificate is already revoked; its original date and reason are unchanged.",
		"Nothing needs to be done.", 0},
	{notHeld, 409, "Not on hold", "Only a certificate that is on hold can be released; a revocation for any other reason is permanent.",
		"Get a new certificate.", 0},
	{Unpublished, 409, "Recorded, but not published", "The key of the certificate's issuer is lost, so no CRL can show the change.",
		"Have the officers revoke the issuer.", 0},
	{ApprovalClosed, 409, "Closed or already taken",
		"The request was decided, carried out, cancelled or has expired; too many are waiting; or a service account's name is taken.",
		"The detail gives the cause. If a closed request is still needed, submit it again.", 0},
	{HSMConflict, 409, "Not possible now", "The HSM or key is in a state that does not allow this operation.",
		"The detail gives the current state and what is possible; chancery hsm list and chancery key list show all HSMs and keys.", 0},
	{HSMFault, 409, "HSM cannot be used", "The HSM or its module failed: for example, the token is missing, the PIN is wrong, or the " +
		"module does not load.", "Operators: chancery doctor names the cause.", 0},
	{TooLarge, 413, "Request too large", "The body is larger than this server accepts.",
		"Send a smaller body: a CSR has about 1,000 bytes.", 0},
	{UnsupportedMediaType, 415, "Unsupported media type", "The body is not of the type that this request expects.",
		"Send JSON and the header Content-Type: application/json.", 0},
	{quotaSpent, 429, "Used as often as allowed", "The key has been used as often as its policy allows, in this hour or in total.",
		"Wait for the next hour, or have the officers change the policy of the key.", 600},
	{Internal, 500, "Internal error", "The server failed unexpectedly. Its log has an entry with the \"instance\" ID of this error.",
		"Give that ID to the operator. Repeating the request may help; a certificate that was not delivered is revoked automatically.",
		0},
	{Unavailable, 503, "Temporarily unavailable", "The server cannot sign or record anything at the moment: " +
		"no HSM or no database is available, or a key has reached its hourly signing limit. No certificate was delivered.",
		"Repeat the request later; that is safe. Hourly limits reset at the next full hour.",
		clienterror.Unavailable.RetryAfter()},
	{Busy, 503, "Too busy", "More requests are waiting than the server can queue. Nothing was changed.",
		"Repeat the request after the time in Retry-After.", clienterror.Busy.RetryAfter()},
	{TimedOut, 503, "Took too long", "The request timed out. The operation may still have been carried out.",
		"Check the state of the object before you repeat the request.", clienterror.TimedOut.RetryAfter()},
	{NotReady, 503, "Not ready", "The server is running, but one of its components is unavailable at the moment.",
		"Operators: chancery doctor names the cause. Clients: wait.", 5},
	{diskFull, 507, "No room for the file", "The disk that holds files while they are signed or examined is full. Nothing was signed.",
		"Operators: free up space in signing.spool. Clients: chancery-sign signs files locally.", clienterror.NoRoom.RetryAfter()},
	{proofPending, 503, "Proof not made yet", "The entry is in the audit log, but no signed checkpoint covers it yet.",
		"Ask again after the time in Retry-After.", 2},
}

// manualPages has the page of the manual that helps with a problem type, where that is not the page about the API.
var manualPages = map[Slug]string{
	BadCSR:         "docs/certificates/issuing.md",
	badPublicKey:   "docs/certificates/profiles.md",
	RejectedName:   "docs/certificates/profiles.md",
	BadProfile:     "docs/certificates/profiles.md",
	BadValidity:    "docs/certificates/issuing.md",
	BadReason:      "docs/certificates/revocation.md",
	notHeld:        "docs/certificates/revocation.md",
	BadPolicy:      "docs/reference/policies.md",
	BadCiphertext:  "docs/tutorials/encrypting-data.md",
	TokenRefused:   "docs/tutorials/signing-in-ci.md",
	SigningRefused: "docs/signing/keys.md",
	Unauthorized:   "docs/operating/service-accounts.md",
	Forbidden:      "docs/operating/users.md",
	NeedsOfficers:  "docs/operating/users.md",
	voteRefused:    "docs/operating/users.md",
	FeatureOff:     "docs/reference/settings.md#features",
	HSMConflict:    "docs/operating/hsms.md",
	HSMFault:       "docs/operating/troubleshooting.md",
	Unavailable:    "docs/operating/troubleshooting.md",
	NotReady:       "docs/operating/troubleshooting.md",
	Busy:           "docs/reference/performance.md",
}

// Manual returns the citation of the manual for this problem type.
func (k Kind) Manual() string { return cmp.Or(manualPages[k.Slug], "docs/reference/api.md") }

// KindOf looks up a problem type. An unknown type is [Internal].
func KindOf(s Slug) Kind {
	for _, k := range Kinds {
		if k.Slug == s {
			return k
		}
	}
	return KindOf(Internal)
}

// URL returns the URL that names a problem type, below the base URL of the server.
func URL(base string, k Slug) string { return base + "/problems/" + string(k) }
