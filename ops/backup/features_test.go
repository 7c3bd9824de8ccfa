package backup

import (
	"bytes"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"strings"
	"testing"
	"time"

	"chancery/acme"
	"chancery/audit"
	"chancery/cmd/features"
	"chancery/feature"
	"chancery/kms"
	"chancery/kms/blob"
	"chancery/kms/tenant"
	"chancery/sshca"
	"chancery/test/kit/expect"
)

// releasedDocument is a manifest as release 0.3.0 declared it, when the lists of the features were fields of [Document].
type releasedDocument struct {
	Document
	Accounts   []releasedAccount  `json:"acme_accounts,omitempty"`
	Tenants    []tenant.Key       `json:"tenant_keys,omitempty"`
	SSHRevoked []sshca.Revocation `json:"ssh_revocations,omitempty"`
}

type releasedAccount struct {
	ID          string      `json:"id"`
	Provisioner string      `json:"provisioner"`
	Group       string      `json:"group,omitempty"`
	Thumbprint  string      `json:"thumbprint"`
	JWK         string      `json:"jwk"`
	Status      acme.Status `json:"status"`
	TermsAgreed bool        `json:"terms_agreed,omitzero"`
	Created     time.Time   `json:"created"`
}

// featureRows is a database with the lists of a released manifest.
type featureRows struct {
	acme.StoredRows
	tenant.Reader
	of releasedDocument
}

func (db featureRows) ACMEAccounts(context.Context, acme.Cursor, int) (all []acme.Account, _ error) {
	for _, a := range db.of.Accounts {
		all = append(all, acme.Account{
			ID: a.ID, Provisioner: a.Provisioner, Group: a.Group, Thumbprint: a.Thumbprint, JWK: []byte(a.JWK), Status: a.Status,
			TermsAgreed: a.TermsAgreed, Created: a.Created, Contact: []string{"mailto:personal@example.org"},
		})
	}
	return all, nil
}

func (db featureRows) TenantKeys(context.Context, string) ([]tenant.Key, error) {
	return db.of.Tenants, nil
}

func (db featureRows) events(context.Context, uint64, int) (page []audit.StoredLeaf, _ error) {
	for _, r := range db.of.SSHRevoked {
		leaf := audit.Leaf{Kind: audit.KindEvent, Op: audit.OpSSHRevoke, ID: audit.NewOpID(), Time: r.At, Closes: audit.NoIndex}
		leaf.Fields = r.Entry().Fields.Sorted()
		page = append(page, audit.StoredLeaf{Bytes: must(leaf.Encode())})
	}
	return page, nil
}

func (db featureRows) stored() []feature.Stored {
	return []feature.Stored{sshca.Stored(nil, sshca.RevocationsIn(db.events)), kms.Stored(db), acme.Stored(db)}
}

// withEveryList has texts that encoders escape differently, a map that they may order differently, and empty lists.
func withEveryList() releasedDocument {
	const odd = "<a & \"b\">\u2028\t日本"
	made := time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)
	key, issuer := rootOf()
	tags := map[string]string{"z": odd, "a": "", "m": "1", "b": "2", "y": "3"}

	return releasedDocument{
		Version: manifestVersion, Made: made, Keys: []manifestKey{key}, Issuers: []manifestIssuer{issuer},
		Blocked:         []manifestBlocked{{Key: strings.Repeat("01", 32), Reason: odd, At: made}},
		Policies:        []manifestPolicy{{Kind: "profile", Name: "web", JSON: "{}"}},
		ServiceAccounts: []manifestServiceAccount{{ID: "1", Name: "app"}},
		Accounts: []releasedAccount{
			{ID: "1", Provisioner: "p", Group: odd, Thumbprint: "t", JWK: `{"kty":"EC"}`, Status: acme.Valid, TermsAgreed: true},
			{ID: "2", Created: made.Add(time.Microsecond)},
		},
		Tenants: []tenant.Key{{
			ID: blob.NewTenantID(), Family: "customers", Versions: []tenant.Version{{Family: 1}},
			Object: &tenant.Object{Encrypted: []byte{1}}, Tags: tags,
		}},
		SSHRevoked: []sshca.Revocation{{Key: "SHA256:" + strings.Repeat("A", 43), At: made, By: "officer:ada", Reason: "<stolen>"}},
	}
}

func (d releasedDocument) text() []byte {
	return must(json.Marshal(d, json.Deterministic(true), jsontext.WithIndent("  ")))
}

func TestAManifestIsEncodedAsReleased(t *testing.T) {
	full := withEveryList()
	for name, released := range map[string]releasedDocument{
		"every list": full,
		"one list":   {Document: full.Document, Tenants: full.Tenants},
		"no list":    {Document: full.Document},
	} {
		t.Run(name, func(t *testing.T) {
			m := released.Document
			m.Features = must(encodeFeatures(t.Context(), features.All(), featureRows{of: released}.stored(), m.Made))
			if got, want := must(m.encode()), released.text(); !bytes.Equal(got, want) {
				t.Errorf("got %s\nwant %s", got, want)
			}

			read := must(decode(features.All(), released.text()))
			counts := [...]int{read.Count(feature.ACME), read.Count(feature.Encryption), read.Count(feature.SSH)}
			if want := [...]int{len(released.Accounts), len(released.Tenants), len(released.SSHRevoked)}; counts != want {
				t.Errorf("the lists are read with %v items, want %v", counts, want)
			}
		})
	}
}

func TestAManifestWithAnUnknownMemberIsRefused(t *testing.T) {
	for _, text := range []string{
		`{"version":2,"newer":[]}`,
		`{"version":2,"ACME_accounts":[]}`,
		`{"version":2,"acme_accounts":[{"newer":1}]}`,
		`{"version":2,"policies":[{"newer":1}]}`,
	} {
		if _, err := decode(features.All(), []byte(text)); !errors.Is(err, json.ErrUnknownName) {
			t.Errorf("decode(%s) = %v, want an unknown member", text, err)
		}
	}

	if _, err := decode(features.All(), []byte(`{"tenant_keys":[],"tenant_keys":[]}`)); !errors.Is(err, jsontext.ErrDuplicateName) {
		t.Errorf("a list that is there twice: %v", err)
	}
}

func TestNoManifestIsMadeWithoutTheRowsOfAFeature(t *testing.T) {
	_, err := encodeFeatures(t.Context(), features.All(), featureRows{}.stored()[1:], time.Now())
	expect.Error(t, "encodeFeatures without the rows of one feature", err, "nothing reads ")
}

func TestAFeatureCanRefuseItsList(t *testing.T) {
	m := must(decode(features.All(), []byte(`{"version":2,"tenant_keys":[{}]}`)))
	if err := m.decodeContents(); err == nil || !strings.Contains(err.Error(), "incomplete") {
		t.Errorf("got %v, want that the tenant key is incomplete", err)
	}
}
