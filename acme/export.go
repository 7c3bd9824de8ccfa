package acme

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"time"

	"chancery/feature"
	"chancery/internal/plaintext"
)

const exportNote = "acme-accounts.jsonl   ACME accounts with their public keys (JWK, RFC 7517)\n"

func (s stored) export() []feature.ExportFile {
	return []feature.ExportFile{
		{Name: "acme-accounts.jsonl", Write: s.exportAccounts},
		{Name: "external-account-keys.jsonl", Write: s.exportBindings},
	}
}

// AccountExport is an ACME account as exported.
type AccountExport struct {
	ID      string          `json:"id"`
	JWK     json.RawMessage `json:"jwk"` // public key (RFC 7517)
	Contact json.RawMessage `json:"contact"`
	Status  string          `json:"status"`
	Created time.Time       `json:"created"`
}

func (s stored) exportAccounts(ctx context.Context, w io.Writer, _ time.Time) error {
	enc := plaintext.NewJSONEncoder(w)
	return s.rows.ExportAccounts(ctx, func(a AccountExport) error { return enc.Encode(a) })
}

// exportedBinding is an external account key without its secret.
type exportedBinding struct {
	ID          string    `json:"kid"`
	Label       string    `json:"label"`
	Provisioner string    `json:"provisioner"`
	Group       string    `json:"group,omitempty"`
	Expires     time.Time `json:"expires"`
	Revoked     time.Time `json:"revoked,omitzero"`
}

func (s stored) exportBindings(ctx context.Context, w io.Writer, _ time.Time) error {
	bindings, err := s.rows.ACMEBindings(ctx, Cursor{}, math.MaxInt32)
	if err != nil {
		return fmt.Errorf("listing external account keys: %w", err)
	}

	var lines []exportedBinding
	for _, b := range bindings {
		lines = append(lines, exportedBinding{
			ID: b.ID, Label: b.Label, Provisioner: b.Provisioner, Group: b.Group, Expires: b.Expires, Revoked: b.Revoked,
		})
	}
	return feature.WriteLines(w, lines)
}
