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
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/kms"
	"chancery/kms/blob"
	"chancery/web/kms/gateway"
	"chancery/web/problem"
)

// Prefix is where the key stores are served.
const Prefix = "/xks/"

const (
	badPath   kms.Reason = "bad-path"
	badMethod kms.Reason = "bad-method"

	format       = 1 // the first byte of ciphertextMetadata
	metadataSize = 1 + 2 + 8
	ivSize       = 12
)

var failures = map[kms.Reason]gateway.Failure{
	kms.Invalid:             {Status: 400, Name: "ValidationException"},
	kms.Disabled:            {Status: 400, Name: "InvalidStateException"},
	kms.WrongState:          {Status: 400, Name: "InvalidStateException"},
	kms.BadCiphertext:       {Status: 400, Name: "InvalidCiphertextException"},
	kms.WrongUsage:          {Status: 400, Name: "InvalidKeyUsageException"},
	gateway.Unauthenticated: {Status: 401, Name: "AuthenticationFailedException"},
	kms.Denied:              {Status: 403, Name: "AccessDeniedException"},
	kms.NotFound:            {Status: 404, Name: "KeyNotFoundException"},
	badPath:                 {Status: 404, Name: "InvalidUriPathException"},
	badMethod:               {Status: 405, Name: "UnsupportedOperationException"},
	kms.QuotaSpent:          {Status: 429, Name: "ThrottlingException"},
	gateway.Internal:        {Status: 500, Name: "InternalException"},
	gateway.Unavailable:     {Status: 503, Name: "DependencyTimeoutException"},
}

type input struct {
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

type output = map[string]any

type proxy struct {
	*gateway.Backend
	members func() []hsmstore.MemberStatus
}

// Handler serves all key stores.
func Handler(b *gateway.Backend, members func() []hsmstore.MemberStatus) http.Handler {
	return b.Handler(gateway.Protocol{
		Name: "xks", ContentType: "application/json", Failures: failures, Answer: proxy{b, members}.answer,
		ErrorBody: func(name, message string) any {
			return output{"errorName": name, "errorMessage": message[:min(len(message), 511)]}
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
	stores, err := p.Sealing.Stores(r.Context())
	if err != nil {
		return caller, nil, err
	}
	err = gateway.ErrCredentials
	for _, s := range stores {
		if !slices.Contains(s.Machines, caller.Name) {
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
	ctx, key, operation := r.Context(), path[2], path[3]
	caller, store, err := p.authenticate(r, body, path[1])
	if err != nil {
		return nil, err
	}
	var in input
	if err := cmp.Or(gateway.Decode(body, &in), in.check(store, operation)); err != nil {
		return nil, err
	}
	if operation == "" {
		return p.health(), nil
	}
	k, err := p.Sealing.Key(ctx, caller.Principal, key)
	if kms.ReasonOf(err) != "" || err == nil && (!slices.Contains(store.Keys, key) || k.Purpose != audit.PurposeSealing) {
		err = kms.Refuse(kms.NotFound, "the key store has no such key, or its machine has no role for it")
	}
	if err != nil {
		return nil, err
	}
	caller.InStore = true
	caller.Note = caller.Note.With("aws.principal", in.Request.Principal).With("aws.key", in.Request.Key)
	if in.Request.Service != "" {
		caller.Note = caller.Note.With("aws.service", in.Request.Service)
	}
	switch usage := usageOf(k, caller); {
	case operation == "metadata":
		return output{
			"keySpec":   "AES_256",
			"keyUsage":  usage,
			"keyStatus": map[bool]string{true: "ENABLED", false: "DISABLED"}[k.Enabled()],
		}, nil
	case !slices.Contains(usage, strings.ToUpper(operation)):
		return nil, kms.Refuse(kms.WrongUsage, "the machine of this key store has no role to %s with key %s", operation, key)
	case operation == "encrypt":
		return p.encrypt(ctx, caller, k, &in)
	}
	return p.decrypt(ctx, caller, k, &in)
}

func usageOf(k *kms.Key, c kms.Caller) (usage []string) {
	if k.Allows(c.Principal, admin.SealData) {
		usage = append(usage, "ENCRYPT")
	}
	if k.Allows(c.Principal, admin.OpenData) {
		usage = append(usage, "DECRYPT")
	}
	return usage
}

// check checks the form of a request, and what AWS says about its caller against the store's policy.
func (in *input) check(store *kms.Store, operation string) error {
	switch m, usesKey := in.Request, operation != "metadata"; {
	case m.ID == "" || m.Operation == "":
		return kms.Refuse(kms.Invalid, "requestMetadata needs kmsRequestId and kmsOperation")
	case operation == "":
	case m.Principal == "" || usesKey && m.Key == "" || max(len(m.Principal), len(m.Key), len(m.Service)) > 2048:
		return kms.Refuse(kms.Invalid, "requestMetadata needs awsPrincipalArn and kmsKeyArn, of at most 2048 characters")
	case usesKey && in.Algorithm != "AES_GCM":
		return kms.Refuse(kms.Invalid, "encryptionAlgorithm must be AES_GCM")
	case !store.Principals.Match(m.Principal), usesKey && (!store.KeyARNs.Match(m.Key) || !store.Services.Match(m.Service)):
		return kms.Refuse(kms.Denied, "the policy of the key store does not allow this principal, KMS key or service")
	}
	return nil
}

// logUse links a request in CloudTrail to a ciphertext in the ledger.
func (p proxy) logUse(in *input, h blob.Header) {
	p.Log.Info("xks", "kmsRequestId", problem.Clip(in.Request.ID), "kmsOperation", problem.Clip(in.Request.Operation), "ciphertext", h.ID())
}

func (p proxy) encrypt(ctx context.Context, c kms.Caller, k *kms.Key, in *input) (output, error) {
	if in.Plaintext == nil || cmp.Or(in.Integrity, "SHA_256") != "SHA_256" {
		return nil, kms.Refuse(kms.Invalid, "plaintext is required, and the only ciphertextDataIntegrityValueAlgorithm is SHA_256")
	}
	r, err := p.Sealing.Seal(ctx, c, k.Name, in.Plaintext, blob.Binding{AAD: in.AAD}) // which also opens it once
	if err != nil {
		return nil, err
	}
	h, _ := blob.Parse(r.Ciphertext)
	p.logUse(in, h)
	metadata, iv := append(binary.BigEndian.AppendUint16([]byte{format}, h.Version), h.Nonce[:8]...), h.Nonce[8:]
	sealed, n := r.Ciphertext[blob.HeaderSize:], len(in.Plaintext)
	out := output{"ciphertext": sealed[:n], "authenticationTag": sealed[n:], "initializationVector": iv, "ciphertextMetadata": metadata}
	if in.Integrity != "" {
		out["ciphertextDataIntegrityValue"] = sha256.Sum256(slices.Concat(in.AAD, metadata, iv, sealed))
	}
	return out, nil
}

func (p proxy) decrypt(ctx context.Context, c kms.Caller, k *kms.Key, in *input) (output, error) {
	if in.Ciphertext == nil || in.IV == nil || in.Tag == nil {
		return nil, kms.Refuse(kms.Invalid, "ciphertext, initializationVector and authenticationTag are required")
	}
	if len(in.Metadata) != metadataSize || in.Metadata[0] != format || len(in.IV) != ivSize || len(in.Tag) != blob.TagSize {
		return nil, kms.Refuse(kms.BadCiphertext, "ciphertextMetadata, initializationVector or authenticationTag is not from here")
	}
	h := blob.Header{Key: k.ID, Version: binary.BigEndian.Uint16(in.Metadata[1:]), Nonce: [20]byte(slices.Concat(in.Metadata[3:], in.IV))}
	p.logUse(in, h)
	r, err := p.Sealing.Open(ctx, c,
		kms.Sealed{Blob: slices.Concat(h.Bytes(), in.Ciphertext, in.Tag), Binding: blob.Binding{AAD: in.AAD}})
	return output{"plaintext": r.Plaintext}, err
}

// health reports the members' states, which rest on their probe keys. It uses no key of a customer.
func (p proxy) health() output {
	var fleet []output
	for _, m := range p.members() {
		if m.Role == hsmstore.RoleAll && len(fleet) < 10 {
			fleet = append(fleet, output{"id": m.Name, "model": cmp.Or(m.Model, "PKCS #11"),
				"healthStatus": map[bool]string{true: "ACTIVE", false: "UNAVAILABLE"}[m.State == hsmstore.Up]})
		}
	}
	return output{"xksProxyFleetSize": 1, "xksProxyVendor": "Chancery", "xksProxyModel": "Chancery XKS 1.0.3", "ekmVendor": "Chancery",
		"ekmFleetDetails": fleet}
}
