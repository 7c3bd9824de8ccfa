// Package xks is the proxy of an AWS KMS external key store, after version 1.0.3 of AWS's XKS Proxy API specification.
//
// Its ciphertexts are ordinary blobs in pieces. AWS names the key in the URL; the version and the first 8 bytes of the nonce
// travel as ciphertextMetadata, and the other 12 as initializationVector. All of them are authenticated.
package xks

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"chancery/api/rbac"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/kms/blob"
	"chancery/web/compat/gateway"
)

// Prefix is where the key stores are served.
const Prefix = "/xks/"

const (
	badPath   refusal.Code = "bad-path"
	badMethod refusal.Code = "bad-method"

	format       = 1 // the first byte of ciphertextMetadata
	metadataSize = 1 + 2 + 8
	ivSize       = 12
)

var failures = map[refusal.Code]gateway.Failure{
	refusal.Invalid:         {Status: 400, Name: "ValidationException"},
	refusal.KeyDisabled:     {Status: 400, Name: "InvalidStateException"},
	refusal.WrongState:      {Status: 400, Name: "InvalidStateException"},
	refusal.BadCiphertext:   {Status: 400, Name: "InvalidCiphertextException"},
	refusal.WrongUsage:      {Status: 400, Name: "InvalidKeyUsageException"},
	gateway.Unauthenticated: {Status: 401, Name: "AuthenticationFailedException"},
	refusal.Denied:          {Status: 403, Name: "AccessDeniedException"},
	refusal.NoSuchItem:      {Status: 404, Name: "KeyNotFoundException"},
	badPath:                 {Status: 404, Name: "InvalidUriPathException"},
	badMethod:               {Status: 405, Name: "UnsupportedOperationException"},
	refusal.QuotaSpent:      {Status: 429, Name: "ThrottlingException"},
	gateway.Internal:        {Status: 500, Name: "InternalException"},
	gateway.Unavailable:     {Status: 503, Name: "DependencyTimeoutException"},
}

// request has the members of the four operations, which share most of them.
type request struct {
	Request struct {
		ID        string `json:"kmsRequestId"`
		Operation string `json:"kmsOperation"`
		Principal string `json:"awsPrincipalArn"`
		Key       string `json:"kmsKeyArn"`
		Service   string `json:"kmsViaService"`
	} `json:"requestMetadata"`
	Algorithm  string `json:"encryptionAlgorithm"`
	Integrity  string `json:"ciphertextDataIntegrityValueAlgorithm"`
	Plaintext  []byte `json:"plaintext"`
	AAD        []byte `json:"additionalAuthenticatedData"`
	Ciphertext []byte `json:"ciphertext"`
	IV         []byte `json:"initializationVector"`
	Tag        []byte `json:"authenticationTag"`
	Metadata   []byte `json:"ciphertextMetadata"`
}

type errorAnswer struct {
	Name    string `json:"errorName"`
	Message string `json:"errorMessage"`
}

type proxy struct {
	*gateway.Backend
	members func() []hsmstore.HSMStatus
}

// Handler serves all key stores.
func Handler(b *gateway.Backend, members func() []hsmstore.HSMStatus) http.Handler {
	return b.Handler(gateway.Protocol{
		Name: "xks", ContentType: "application/json", Failures: failures, Answer: b.WithBody(proxy{b, members}.answer),
		ErrorBody: func(name, message string) any {
			return errorAnswer{Name: name, Message: message[:min(len(message), 511)]} // it is ASCII
		},
	})
}

var route = regexp.MustCompile(`^/xks/([\w-]+)/kms/xks/v1/(?:health|keys/([\w.-]{1,128})/(metadata|encrypt|decrypt))$`)

// authenticate comes before anything that could show which stores exist.
func (p proxy) authenticate(r *http.Request, body []byte, name string) (kms.Caller, *kms.Store, error) {
	caller, _, err := p.BySignature(r, body, "kms-xks-proxy", 5*time.Minute)
	if err != nil {
		return caller, nil, err
	}

	stores, err := p.Encryption.Stores(r.Context())
	if err != nil {
		return caller, nil, err
	}

	err = gateway.ErrCredentials
	for _, s := range stores {
		if !slices.Contains(s.ServiceAccounts, caller.Name) {
			continue
		}
		if s.Name == name {
			return caller, s, nil
		}
		err = kms.Refuse(badPath, "the path of this credential's key store is %s", kms.StorePath(s.Name))
	}

	return caller, nil, err
}

func (p proxy) answer(r *http.Request, body []byte) (any, error) {
	path := route.FindStringSubmatch(r.URL.Path)
	if path == nil {
		return nil, kms.Refuse(badPath, "the path must be %s, followed by /health or /keys/NAME/OPERATION", kms.StorePath("STORE"))
	}
	if r.Method != http.MethodPost {
		return nil, kms.Refuse(badMethod, "use POST; load balancers can GET /readyz")
	}

	storeName, key, operation := path[1], path[2], path[3]
	caller, store, err := p.authenticate(r, body, storeName)
	if err != nil {
		return nil, err
	}

	var in request
	if err := gateway.Decode(body, &in); err != nil {
		return nil, err
	}

	answer, err := p.serve(r.Context(), caller, store, key, operation, &in)
	if refusal.Is(err, refusal.Denied, refusal.WrongUsage) { // the specification's section Logging asks for this
		m := in.Request
		p.Log.Warn("xks denied", "kmsRequestId", refusal.Clip(m.ID), "store", store.Name, "key", key, "why", err,
			"awsPrincipalArn", m.Principal, "kmsKeyArn", m.Key, "kmsViaService", m.Service) // check has bounded them
	}

	return answer, err
}

// serve does an operation for an authenticated request. The operation of a health check is "".
func (p proxy) serve(ctx context.Context, caller kms.Caller, store *kms.Store, key, operation string, in *request) (any, error) {
	if err := in.check(store, operation); err != nil {
		return nil, err
	}
	if operation == "" {
		return p.health(ctx)
	}

	k, err := p.storeKey(ctx, caller, store, key)
	if err != nil {
		return nil, err
	}

	caller.InStore = true
	caller.Note = caller.Note.With("aws.principal", in.Request.Principal).With("aws.key", in.Request.Key)
	if in.Request.Service != "" {
		caller.Note = caller.Note.With("aws.service", in.Request.Service)
	}

	usage := usageOf(k, caller)
	switch {
	case operation == "metadata":
		return describe(k, usage), nil
	case !slices.Contains(usage, strings.ToUpper(operation)):
		return nil, kms.Refuse(refusal.WrongUsage, "the service account of this key store has no role to %s with key %s", operation, key)
	case operation == "encrypt":
		return p.encrypt(ctx, caller, k, in)
	}

	return p.decrypt(ctx, caller, k, in)
}

var errNoKey = kms.Refuse(refusal.NoSuchItem, "the key store has no such key, or its service account has no role for it")

// storeKey finds an encryption key of a store.
func (p proxy) storeKey(ctx context.Context, c kms.Caller, store *kms.Store, name string) (*kms.Key, error) {
	k, err := p.Encryption.Key(ctx, c.Principal, name)
	if refusal.Is(err, refusal.NoSuchItem) {
		return nil, errNoKey
	}
	if err != nil {
		return nil, err
	}
	if !slices.Contains(store.Keys, name) || k.Purpose != audit.PurposeEncryption || k.Tenant != nil {
		return nil, errNoKey
	}

	return k, nil
}

type metadataAnswer struct {
	Spec   string   `json:"keySpec"`
	Usage  []string `json:"keyUsage"`
	Status string   `json:"keyStatus"`
}

func describe(k *kms.Key, usage []string) metadataAnswer {
	status := "DISABLED"
	if k.Enabled() {
		status = "ENABLED"
	}
	return metadataAnswer{Spec: "AES_256", Usage: usage, Status: status}
}

func usageOf(k *kms.Key, c kms.Caller) (usage []string) {
	if k.Allows(c.Principal, rbac.EncryptData) {
		usage = append(usage, "ENCRYPT")
	}
	if k.Allows(c.Principal, rbac.DecryptData) {
		usage = append(usage, "DECRYPT")
	}
	return usage
}

// check checks the form of a request, and what AWS says about its caller against the store's policy.
func (in *request) check(store *kms.Store, operation string) error {
	m := in.Request
	usesKey := operation != "metadata"
	switch {
	case m.ID == "" || m.Operation == "":
		return kms.Refuse(refusal.Invalid, "requestMetadata needs kmsRequestId and kmsOperation")
	case operation == "": // a health check has no caller
		return nil
	case m.Principal == "" || usesKey && m.Key == "" || max(len(m.Principal), len(m.Key), len(m.Service)) > 2048:
		return kms.Refuse(refusal.Invalid, "requestMetadata needs awsPrincipalArn and kmsKeyArn, of at most 2048 characters")
	case usesKey && in.Algorithm != "AES_GCM":
		return kms.Refuse(refusal.Invalid, "encryptionAlgorithm must be AES_GCM")
	case !store.Allows(store.Principals, m.Principal):
		return notListed("principals", m.Principal)
	case usesKey && !store.Allows(store.KeyARNs, m.Key):
		return notListed("key_arns", m.Key)
	case usesKey && !store.Allows(store.Services, m.Service):
		return notListed("via_services", m.Service)
	}

	return nil
}

func notListed(list, value string) error {
	return kms.Refuse(refusal.Denied, "the list %s in the policy of the key store does not allow %s", list,
		cmp.Or(value, "a call that comes through no service"))
}

// logUse links a request in CloudTrail to a ciphertext in the audit log.
func (p proxy) logUse(in *request, h blob.Header) {
	p.Log.Info("xks", "kmsRequestId", refusal.Clip(in.Request.ID), "kmsOperation", refusal.Clip(in.Request.Operation), "ciphertext", h.ID())
}

type encryptAnswer struct {
	Ciphertext []byte `json:"ciphertext"`
	Tag        []byte `json:"authenticationTag"`
	IV         []byte `json:"initializationVector"`
	Metadata   []byte `json:"ciphertextMetadata"`
	Integrity  []byte `json:"ciphertextDataIntegrityValue,omitzero"`
}

func (p proxy) encrypt(ctx context.Context, c kms.Caller, k *kms.Key, in *request) (*encryptAnswer, error) {
	if in.Plaintext == nil || cmp.Or(in.Integrity, "SHA_256") != "SHA_256" {
		return nil, kms.Refuse(refusal.Invalid, "plaintext is required, and the only ciphertextDataIntegrityValueAlgorithm is SHA_256")
	}

	r, err := p.Encryption.Encrypt(ctx, c, k.Name, in.Plaintext, blob.Binding{AAD: in.AAD}) // which also opens it once
	if err != nil {
		return nil, err
	}

	h, _ := blob.Parse(r.Ciphertext)
	p.logUse(in, h)

	sealed := r.Ciphertext[blob.HeaderSize:]
	out := &encryptAnswer{
		Ciphertext: sealed[:len(in.Plaintext)],
		Tag:        sealed[len(in.Plaintext):],
		IV:         h.Nonce[8:],
		Metadata:   append(binary.BigEndian.AppendUint16([]byte{format}, h.Version), h.Nonce[:8]...),
	}
	if in.Integrity != "" {
		sum := sha256.Sum256(slices.Concat(in.AAD, out.Metadata, out.IV, sealed))
		out.Integrity = sum[:]
	}

	return out, nil
}

type decryptAnswer struct {
	Plaintext []byte `json:"plaintext"`
}

func (p proxy) decrypt(ctx context.Context, c kms.Caller, k *kms.Key, in *request) (*decryptAnswer, error) {
	if in.Ciphertext == nil || in.IV == nil || in.Tag == nil {
		return nil, kms.Refuse(refusal.Invalid, "ciphertext, initializationVector and authenticationTag are required")
	}
	if len(in.Metadata) != metadataSize || in.Metadata[0] != format || len(in.IV) != ivSize || len(in.Tag) != blob.TagSize {
		return nil, kms.Refuse(refusal.BadCiphertext, "ciphertextMetadata, initializationVector or authenticationTag is not from here")
	}

	h := blob.Header{Key: k.ID, Version: binary.BigEndian.Uint16(in.Metadata[1:]), Nonce: [20]byte(slices.Concat(in.Metadata[3:], in.IV))}
	p.logUse(in, h)
	r, err := p.Encryption.Open(ctx, c,
		kms.Ciphertext{Blob: slices.Concat(h.Bytes(), in.Ciphertext, in.Tag), AAD: in.AAD})
	if err != nil {
		return nil, err
	}

	return &decryptAnswer{Plaintext: r.Plaintext}, nil
}

type healthAnswer struct {
	FleetSize int            `json:"xksProxyFleetSize"`
	Vendor    string         `json:"xksProxyVendor"`
	Model     string         `json:"xksProxyModel"`
	EKMVendor string         `json:"ekmVendor"`
	Members   []memberHealth `json:"ekmFleetDetails"`
}

type memberHealth struct {
	ID     string `json:"id"`
	Model  string `json:"model"`
	Status string `json:"healthStatus"`
}

// health fails unless the server could encrypt now. The HSMs' states rest on their probe keys; it uses no key of a customer.
func (p proxy) health(ctx context.Context) (*healthAnswer, error) {
	if err := p.Ready(ctx); err != nil {
		return nil, fmt.Errorf("%w: the server is not ready: %w", hsmstore.ErrUnavailable, err)
	}

	var members []memberHealth
	for _, m := range p.members() {
		if m.Role != hsmstore.RoleAll || len(members) == 10 {
			continue
		}
		status := "UNAVAILABLE"
		if m.State == hsmstore.Up {
			status = "ACTIVE"
		}
		members = append(members, memberHealth{ID: m.Name, Model: cmp.Or(m.Model, "PKCS #11"), Status: status})
	}

	return &healthAnswer{FleetSize: 1, Vendor: "Chancery", Model: "Chancery XKS 1.0.3", EKMVendor: "Chancery", Members: members}, nil
}
