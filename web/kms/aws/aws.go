// Package aws speaks the JSON protocol of AWS KMS. Names, limits and errors follow its API reference.
package aws

import (
	"context"
	"encoding/json/jsontext"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"chancery/kms"
	"chancery/web/kms/gateway"
)

const (
	maxMessage = 4096
	symmetric  = "SYMMETRIC_DEFAULT"

	badSignature kms.Reason = "bad-signature"
)

var failures = map[kms.Reason]gateway.Failure{
	kms.Invalid:             {Status: 400, Name: "ValidationException"},
	kms.NotFound:            {Status: 400, Name: "NotFoundException"},
	kms.Denied:              {Status: 400, Name: "AccessDeniedException"},
	kms.WrongUsage:          {Status: 400, Name: "InvalidKeyUsageException"},
	kms.WrongKey:            {Status: 400, Name: "IncorrectKeyException"},
	kms.BadCiphertext:       {Status: 400, Name: "InvalidCiphertextException"},
	kms.Disabled:            {Status: 400, Name: "DisabledException"},
	kms.WrongState:          {Status: 400, Name: "KMSInvalidStateException"},
	kms.QuotaSpent:          {Status: 400, Name: "ThrottlingException"},
	kms.WouldSucceed:        {Status: 400, Name: "DryRunOperationException"},
	badSignature:            {Status: 400, Name: "KMSInvalidSignatureException"},
	gateway.Unauthenticated: {Status: 400, Name: "InvalidSignatureException"},
	gateway.Unsupported:     {Status: 400, Name: "UnsupportedOperationException"},
	gateway.Internal:        {Status: 500, Name: "KMSInternalException"},
	gateway.Unavailable:     {Status: 503, Name: "DependencyTimeoutException"},
}

// input has the members of all operations.
type input struct {
	Key            string `json:"KeyId"`
	SourceKey      string `json:"SourceKeyId"`
	DestinationKey string `json:"DestinationKeyId"`

	Plaintext, CiphertextBlob, Message, Signature                                  []byte
	EncryptionContext, SourceEncryptionContext, DestinationEncryptionContext       map[string]string
	EncryptionAlgorithm, SourceEncryptionAlgorithm, DestinationEncryptionAlgorithm string
	KeySpec, KeyPairSpec, MessageType, SigningAlgorithm, Marker                    string
	NumberOfBytes, Limit                                                           int
	DryRun                                                                         bool
	Recipient                                                                      *jsontext.Value
}

type output = map[string]any

// call is one authenticated request.
type call struct {
	*gateway.Backend
	input
	operation string
	caller    kms.Caller
	region    string
}

var operations = map[string]func(*call, context.Context) (output, error){
	"Encrypt":                             (*call).encrypt,
	"Decrypt":                             (*call).decrypt,
	"ReEncrypt":                           (*call).reEncrypt,
	"GenerateDataKey":                     (*call).dataKey,
	"GenerateDataKeyWithoutPlaintext":     (*call).dataKey,
	"GenerateDataKeyPair":                 (*call).dataKeyPair,
	"GenerateDataKeyPairWithoutPlaintext": (*call).dataKeyPair,
	"GenerateRandom":                      (*call).random,
	"DescribeKey":                         (*call).describeKey,
	"ListKeys":                            (*call).list,
	"ListAliases":                         (*call).list,
	"GetPublicKey":                        (*call).publicKey,
	"Sign":                                (*call).signOrVerify,
	"Verify":                              (*call).signOrVerify,
}

var administrative = regexp.MustCompile(`^(Create|Delete|Update|Put|Schedule|Cancel|Enable|Disable|Import|Rotate|Replicate)`)

// Handler serves the protocol.
func Handler(b *gateway.Backend) http.Handler {
	return b.Handler(gateway.Protocol{
		Name: "aws", ContentType: "application/x-amz-json-1.1", IDHeader: "X-Amzn-Requestid", Failures: failures,
		ErrorBody: func(name, message string) any { return output{"__type": name, "message": message} },
		Answer: func(r *http.Request, body []byte) (any, error) {
			return answer(b, r, body)
		},
	})
}

func answer(b *gateway.Backend, r *http.Request, body []byte) (_ output, err error) {
	c := &call{Backend: b, operation: strings.TrimPrefix(r.Header.Get("X-Amz-Target"), "TrentService.")}
	if c.caller, c.region, err = b.BySignature(r, body, "kms", 15*time.Minute); err != nil {
		return nil, err
	}
	do := operations[c.operation]
	switch {
	case administrative.MatchString(c.operation):
		return nil, kms.Refuse(kms.Denied, "officers manage keys and policies here: chancery key generate NAME --purpose sealing")
	case do == nil:
		return nil, kms.Refuse(gateway.Unsupported, "X-Amz-Target must name one of %v", slices.Sorted(maps.Keys(operations)))
	}
	if err := gateway.Decode(body, &c.input); err != nil {
		return nil, err
	}
	if c.Recipient != nil { // ignoring it would send in the clear what was meant for an enclave
		return nil, kms.Refuse(kms.Invalid, "Recipient is not supported")
	}
	c.caller.DryRun = c.DryRun
	return do(c, r.Context())
}

func checkLength(member string, value []byte, most int) error {
	if len(value) == 0 || len(value) > most {
		return kms.Refuse(kms.Invalid, "%s must have 1 to %d bytes", member, most)
	}
	return nil
}
