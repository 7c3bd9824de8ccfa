package consoletest

import (
	"context"

	"chancery/audit"
	"chancery/hsmstore"
	"chancery/internal/phrase"
	"chancery/kms"
	"chancery/ops/keys"
	"chancery/test/fake/fakeencryption"
)

func (f *Fixture) keyService() keys.Service {
	keyService := fakeencryption.KeyService(f.Cluster.Keys)
	keyService.Policies = f.Policies
	keyService.Now = f.Clock
	keyService.IfDisabled = func(ctx context.Context, key string) []phrase.Phrase { return fakeHealth{f}.Report(ctx).StopsWith(key) }
	return keyService
}

type fakeUsage struct{}

func (fakeUsage) HasSigned(context.Context) (bool, error) { return true, nil }

func (fakeUsage) HasEncrypted(context.Context) (bool, error) { return true, nil }

func (fakeUsage) KeyInUse(name string) string {
	if name == "issuing" {
		return "it is the key of the issuer issuing"
	}
	return ""
}

func (*fakeSigning) OpenPGPKey(context.Context, string, string) ([]byte, error) {
	return []byte("-----BEGIN PGP PUBLIC KEY BLOCK-----"), nil
}

func (c *fakeCluster) BeginImportByID(context.Context, string) (hsmstore.ImportTerms, error) {
	return hsmstore.ImportTerms{Session: "0123456789abcdef", Hash: "SHA-256", WrappingKey: []byte("wrapping key")}, nil
}

func (c *fakeCluster) CloseImport() error { return nil }

// addPlainKeys adds the keys that the fakes of encryption and signing speak of.
func (f *Fixture) addPlainKeys() {
	for _, name := range []string{"contracts", "orders", "orders.v2"} {
		k := f.Keys[1]
		k.Name = name
		k.ID = hsmstore.KeyID{byte(len(f.Keys))}
		k.SPKI = []byte(name)
		k.Purpose = audit.PurposeDocument
		if name != "contracts" {
			k.Purpose = audit.PurposeEncryption
			k.Algorithm = "HMAC-256"
		}
		f.Keys = append(f.Keys, k)
	}
}

type fakeEncryption struct{}

func (fakeEncryption) Show(ctx context.Context, name string) (kms.Description, error) {
	return fakeencryption.Service{}.Describe(ctx, name)
}
