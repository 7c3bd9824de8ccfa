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

	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/web/compat/gateway"
)

const (
	maxMessage     = 4096
	maxCiphertext  = 6144
	maxGrantTokens = 10
	maxGrantToken  = 8192
	symmetric      = "SYMMETRIC_DEFAULT"

	badSignature refusal.Code = "bad-signature"
	badMarker    refusal.Code = "bad-marker"
	badMAC       refusal.Code = "bad-mac"
	noKeyStore   refusal.Code = "no-key-store"
)

var failures = map[refusal.Code]gateway.Failure{
	refusal.Invalid:         {Status: 400, Name: "ValidationException"},
	refusal.NoSuchItem:      {Status: 400, Name: "NotFoundException"},
	refusal.Denied:          {Status: 400, Name: "AccessDeniedException"},
	refusal.WrongUsage:      {Status: 400, Name: "InvalidKeyUsageException"},
	refusal.WrongKey:        {Status: 400, Name: "IncorrectKeyException"},
	refusal.BadCiphertext:   {Status: 400, Name: "InvalidCiphertextException"},
	refusal.KeyDisabled:     {Status: 400, Name: "DisabledException"},
	refusal.WrongState:      {Status: 400, Name: "KMSInvalidStateException"},
	refusal.QuotaSpent:      {Status: 400, Name: "ThrottlingException"},
	refusal.DryRun:          {Status: 400, Name: "DryRunOperationException"},
	badSignature:            {Status: 400, Name: "KMSInvalidSignatureException"},
	badMAC:                  {Status: 400, Name: "KMSInvalidMacException"},
	refusal.NameTaken:       {Status: 400, Name: "AlreadyExistsException"},
	badMarker:               {Status: 400, Name: "InvalidMarkerException"},
	noKeyStore:              {Status: 400, Name: "CustomKeyStoreNotFoundException"},
	gateway.Unauthenticated: {Status: 400, Name: "InvalidSignatureException"},
	gateway.Unsupported:     {Status: 400, Name: "UnsupportedOperationException"},
	gateway.Internal:        {Status: 500, Name: "KMSInternalException"},
	gateway.Unavailable:     {Status: 503, Name: "DependencyTimeoutException"},
}

type errorAnswer struct {
	Type    string `json:"__type"`
	Message string `json:"message"`
}

// call is one authenticated request.
type call struct {
	*gateway.Backend
	caller kms.Caller
	region string
	// ignoresCiphertext is set in a dry run that asks only whether the caller may decrypt with a key.
	ignoresCiphertext bool
}

// common is part of every request, so that no operation can overlook these members.
type common struct {
	DryRun          bool
	DryRunModifiers []string
	Recipient       *jsontext.Value
	GrantTokens     []string // only their form is checked: a grant can only add permissions, and there are none
}

func (c common) check() error {
	if c.Recipient != nil { // ignoring it would send in the clear what was meant for an enclave
		return kms.Refuse(refusal.Invalid, "Recipient is not supported")
	}
	tooLong := func(token string) bool { return len(token) > maxGrantToken }
	if len(c.GrantTokens) > maxGrantTokens || slices.ContainsFunc(c.GrantTokens, tooLong) {
		return kms.Refuse(refusal.Invalid, "GrantTokens can have %d tokens of up to %d characters", maxGrantTokens, maxGrantToken)
	}
	return nil
}

func (c common) commonMembers() common { return c }

type request interface{ commonMembers() common }

// operation answers the body of a request.
type operation func(ctx context.Context, c *call, body []byte) (any, error)

// typed makes an operation of a method that takes its own request.
func typed[Request request, Answer any](do func(*call, context.Context, Request) (*Answer, error)) operation {
	return func(ctx context.Context, c *call, body []byte) (any, error) {
		var in Request
		if err := gateway.Decode(body, &in); err != nil {
			return nil, err
		}
		if err := in.commonMembers().check(); err != nil {
			return nil, err
		}

		c.caller.DryRun = in.commonMembers().DryRun
		for _, modifier := range in.commonMembers().DryRunModifiers {
			if modifier != "IGNORE_CIPHERTEXT" {
				return nil, kms.Refuse(refusal.Invalid, "DryRunModifiers can only have IGNORE_CIPHERTEXT")
			}
			c.ignoresCiphertext = c.caller.DryRun // AWS applies modifiers only to dry runs
		}

		return do(c, ctx, in)
	}
}

var operations = map[string]operation{
	"Encrypt":                             typed((*call).encrypt),
	"Decrypt":                             typed((*call).decrypt),
	"ReEncrypt":                           typed((*call).reEncrypt),
	"GenerateDataKey":                     typed((*call).dataKey),
	"GenerateDataKeyWithoutPlaintext":     typed((*call).dataKeyWithoutPlaintext),
	"GenerateDataKeyPair":                 typed((*call).dataKeyPair),
	"GenerateDataKeyPairWithoutPlaintext": typed((*call).dataKeyPairWithoutPlaintext),
	"GenerateRandom":                      typed((*call).random),
	"DescribeKey":                         typed((*call).describeKey),
	"ListKeys":                            typed((*call).listKeys),
	"ListAliases":                         typed((*call).listAliases),
	"ListResourceTags":                    typed((*call).listTags),
	"ListGrants":                          typed((*call).listGrants),
	"GetKeyRotationStatus":                typed((*call).rotationStatus),
	"GetPublicKey":                        typed((*call).publicKey),
	"Sign":                                typed((*call).sign),
	"Verify":                              typed((*call).verify),
	"GenerateMac":                         typed((*call).generateMAC),
	"VerifyMac":                           typed((*call).verifyMAC),
	"GetKeyPolicy":                        typed((*call).keyPolicy),

	"CreateKey":            typed((*call).createKey),
	"CreateAlias":          typed((*call).createAlias),
	"UpdateAlias":          typed((*call).updateAlias),
	"DeleteAlias":          typed((*call).deleteAlias),
	"DisableKey":           typed((*call).disableKey),
	"EnableKey":            typed((*call).enableKey),
	"RotateKeyOnDemand":    typed((*call).rotateKey),
	"ScheduleKeyDeletion":  typed((*call).scheduleDeletion),
	"CancelKeyDeletion":    typed((*call).cancelDeletion),
	"UpdateKeyDescription": configuring(setDescription),
	"TagResource":          configuring(addTags),
	"UntagResource":        configuring(removeTags),
	"EnableKeyRotation":    configuring(startRotation),
	"DisableKeyRotation":   configuring(stopRotation),
}

var administrative = regexp.MustCompile(`^(Create|Delete|Update|Put|Import|Replicate|Retire|Revoke|Connect|Disconnect|GetParametersFor)`)

// Handler serves the protocol.
func Handler(b *gateway.Backend) http.Handler {
	return b.Handler(gateway.Protocol{
		Name: "aws", ContentType: "application/x-amz-json-1.1", IDHeader: "X-Amzn-Requestid", Failures: failures,
		ErrorBody: func(name, message string) any { return errorAnswer{Type: name, Message: message} },
		Answer: b.WithBody(func(r *http.Request, body []byte) (any, error) {
			return answer(b, r, body)
		}),
	})
}

func answer(b *gateway.Backend, r *http.Request, body []byte) (any, error) {
	caller, region, err := b.BySignature(r, body, "kms", 15*time.Minute)
	if err != nil {
		return nil, err
	}

	name := strings.TrimPrefix(r.Header.Get("X-Amz-Target"), "TrentService.")
	do, ok := operations[name]
	if !ok && administrative.MatchString(name) {
		return nil, kms.Refuse(refusal.Denied, "officers manage keys and policies here: chancery key create NAME --purpose encryption")
	}
	if !ok {
		return nil, kms.Refuse(gateway.Unsupported, "X-Amz-Target must name one of %v", slices.Sorted(maps.Keys(operations)))
	}

	return do(r.Context(), &call{Backend: b, caller: caller, region: region}, body)
}

func checkLength(member string, value []byte, limit int) error {
	if len(value) == 0 || len(value) > limit {
		return kms.Refuse(refusal.Invalid, "%s must have 1 to %d bytes", member, limit)
	}
	return nil
}
