package vault

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"strconv"
	"strings"

	"golang.org/x/sync/errgroup"

	"chancery/audit"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/kms"
	"chancery/kms/blob"
	"chancery/web/kms/gateway"
)

// scalar is a number or boolean as text. Vault's command line sends them as strings.
type scalar string

func (s *scalar) UnmarshalJSON(b []byte) error {
	if string(b) != "null" {
		*s = scalar(bytes.Trim(b, `"`))
	}
	return nil
}

// input has the members of all requests to the transit engine.
type input struct {
	Plaintext      []byte  `json:"plaintext"`
	Ciphertext     string  `json:"ciphertext"`
	Context        []byte  `json:"context"`
	AssociatedData []byte  `json:"associated_data"`
	Nonce          string  `json:"nonce"`
	Version        scalar  `json:"key_version"`
	Bits           scalar  `json:"bits"`
	Reference      string  `json:"reference"`
	Batch          []input `json:"batch_input"`
	Input          []byte  `json:"input"`
	Prehashed      scalar  `json:"prehashed"`
	Hash           string  `json:"hash_algorithm"`
	Padding        string  `json:"signature_algorithm"`
	Marshaling     string  `json:"marshaling_algorithm"`
	Signature      string  `json:"signature"`
}

func (in *input) binding() blob.Binding { return blob.VaultBinding(in.Context, in.AssociatedData) }

// each does an operation for a request, or for each item of its batch. A batch succeeds or fails as a whole.
func each(ctx context.Context, body []byte, do func(context.Context, *input) (object, error)) (object, error) {
	var in input
	if err := gateway.Decode(body, &in); err != nil {
		return nil, err
	}
	if in.Batch == nil {
		return do(ctx, &in)
	}
	if len(in.Batch) > 1000 {
		return nil, kms.Refuse(kms.Invalid, "batch_input has more than 1000 items")
	}
	results := make([]object, len(in.Batch))
	var g errgroup.Group
	g.SetLimit(audit.MaxUses)
	for i := range in.Batch {
		g.Go(func() (err error) {
			if results[i], err = do(ctx, &in.Batch[i]); err == nil {
				results[i]["reference"] = in.Batch[i].Reference
			} else if reason := kms.ReasonOf(err); reason != "" {
				err = kms.Refuse(reason, "batch_input[%d]: %v", i, err)
			}
			return err
		})
	}
	return object{"batch_results": results}, g.Wait()
}

// sealed answers with a new ciphertext.
func (in *input) sealed(r kms.Result, err error) (object, error) {
	if err == nil && in.Version != "" && in.Version != "0" && string(in.Version) != strconv.Itoa(r.Version) {
		err = kms.Refuse(kms.Invalid, "key_version: only the current version, %d, encrypts", r.Version)
	}
	return object{"ciphertext": blob.VaultText(r.Ciphertext), "key_version": r.Version}, err
}

func (c *call) encrypt(ctx context.Context, in *input) (object, error) {
	if in.Plaintext == nil || in.Nonce != "" {
		return nil, kms.Refuse(kms.Invalid, "give plaintext in base64, and no nonce")
	}
	return in.sealed(c.Sealing.Seal(ctx, c.caller, c.key, in.Plaintext, in.binding()))
}

func (c *call) toOpen(in *input) kms.Sealed {
	sealed, ok := blob.FromText(in.Ciphertext)
	if !ok {
		sealed = nil // package sealing words the refusal
	}
	return kms.Sealed{Key: c.key, Blob: sealed, Binding: in.binding()}
}

func (c *call) decrypt(ctx context.Context, in *input) (object, error) {
	r, err := c.Sealing.Open(ctx, c.caller, c.toOpen(in))
	return object{"plaintext": r.Plaintext}, err
}

func (c *call) rewrap(ctx context.Context, in *input) (object, error) {
	return in.sealed(c.Sealing.Reseal(ctx, c.caller, c.toOpen(in), c.key, in.binding()))
}

func (c *call) dataKey(ctx context.Context, in *input, reveal bool) (object, error) {
	size, ok := map[scalar]int{"": 32, "128": 16, "256": 32, "512": 64}[in.Bits]
	if !ok {
		return nil, kms.Refuse(kms.Invalid, "bits must be 128, 256 or 512")
	}
	r, err := c.Sealing.DataKey(ctx, c.caller, c.key, kms.RandomKey(size), reveal, in.binding())
	out, err := in.sealed(r, err)
	if reveal {
		out["plaintext"] = r.Plaintext
	}
	return out, err
}

func (c *call) signOrVerify(ctx context.Context, body []byte, sign bool, hash string) (object, error) {
	const prefix = "vault:v1:"
	var in input
	k, err := c.Sealing.Key(ctx, c.caller.Principal, c.key)
	if err = cmp.Or(err, gateway.Decode(body, &in)); err != nil {
		return nil, err
	}
	alg, digest, err := gateway.Digest(k, in.Input, in.Prehashed == "true")
	if err != nil {
		return nil, err
	}
	own := "sha2-" + strconv.Itoa(8*alg.Hash.Size())
	padding := map[keyalg.Scheme]string{keyalg.SchemePKCS1: "pkcs1v15", keyalg.SchemePSS: "pss"}[alg.Scheme]
	switch {
	case in.Input == nil || cmp.Or(in.Marshaling, "asn1") != "asn1":
		return nil, kms.Refuse(kms.Invalid, "give one input in base64; the only marshaling_algorithm is asn1")
	case cmp.Or(hash, in.Hash, "sha2-256") != own:
		return nil, kms.Refuse(kms.Invalid, "the hash_algorithm of key %s is %s", k.Name, own)
	case padding != "" && cmp.Or(in.Padding, "pss") != padding:
		return nil, kms.Refuse(kms.Invalid, "the signature_algorithm of key %s is %s", k.Name, padding)
	case sign:
		sig, err := c.Sign(ctx, c.caller, k, digest)
		return object{"signature": prefix + base64.StdEncoding.EncodeToString(sig), "key_version": 1}, err
	}
	sig, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(in.Signature, prefix))
	return object{"valid": err == nil && alg.Verify(k.Newest().Public(), digest, sig)}, nil
}
