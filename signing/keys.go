package signing

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery/audit"
	"chancery/formats"
	"chancery/formats/registry"
	"chancery/hsmstore"
	"chancery/hsmstore/versions"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

// KeyView holds what a signer needs to know about a key.
type KeyView struct {
	Name      string
	Purpose   audit.Purpose
	Algorithm string
	SPKI      []byte   // its public key, DER
	Hash      string   // by which files are hashed for it
	Formats   []string // the formats that the key signs, as its algorithm and its policy allow
	Policy    *Policy
	// Timestamps lists the formats that get a timestamp by default. NoTimestamps says why others that could carry one do not.
	Timestamps   []string
	NoTimestamps phrase.Phrase
	// DER, its own certificate first; none for OpenPGP. For digests the certificate to sign programs with, if there is one
	Chain [][]byte
	// Witnessed says that each signature waits for witnesses. Only [Signer.Show] sets it.
	Witnessed bool
	// MaxUpload is the size of the largest file that the server accepts, in bytes. Only [Signer.Show] sets it.
	MaxUpload int64

	versions versions.Signing
}

// List describes all keys that sign files, without their certificates. A key whose policy cannot be read signs nothing, and is left out and
// logged.
func (s *Signer) List(ctx context.Context) ([]KeyView, error) {
	var out []KeyView
	working, err := s.cfg.Schedules.working(ctx, s.cfg.Keys, s.cfg.Now(), func(p audit.Purpose) bool { return signs[p] != nil })
	if err != nil {
		return nil, err
	}

	for _, k := range working {
		v, err := s.view(ctx, k.name)
		if isTransient(ctx, err) {
			return nil, err
		}
		if err != nil {
			s.cfg.Log.Warn("a signing key is left out of the list", "key", k.name, "err", err)
			continue
		}
		out = append(out, *v)
	}

	return out, nil
}

// Newest lists signatures of the keys for which may is true, newest first, below a done leaf (0: all). next is where the next page begins,
// 0 after the last. A page can be empty and yet have a next page.
func (s *Signer) Newest(ctx context.Context, before uint64, limit int, may func(key string) bool) (out []Made, next uint64, err error) {
	found, err := s.cfg.Storage.Signatures(ctx, before, limit)
	if err != nil {
		return nil, 0, fmt.Errorf("listing signatures: %w", err)
	}
	if len(found) == limit {
		next = found[limit-1].Done
	}
	return slices.DeleteFunc(found, func(m Made) bool { return !may(m.Key) }), next, nil
}

// Show describes one key. Errors: ErrNoKey.
func (s *Signer) Show(ctx context.Context, name string) (*KeyView, error) {
	v, err := s.view(ctx, name)
	if err != nil {
		return nil, err
	}

	if s.cfg.Spool != nil {
		v.MaxUpload = s.cfg.Spool.limit(v.Policy.MaxSize)
	}
	v.Witnessed = slices.ContainsFunc(s.cfg.Keys.Keys(), func(k hsmstore.KeyInfo) bool {
		return k.Name == v.versions.Current.Name() && k.Witnesses != nil
	})
	if v.Purpose == audit.PurposeOpenPGP {
		return v, nil
	}

	p := &plan{key: v.versions.Current, versions: v.versions, policy: v.Policy, order: Order{Key: name}, at: s.cfg.Now()}
	chain, err := s.certificate(ctx, p)
	v.Chain = raw(chain)
	return v, err
}

func (s *Signer) view(ctx context.Context, name string) (*KeyView, error) {
	all, err := s.find(ctx, name, time.Time{})
	if errors.Is(err, hsmstore.ErrNoKey) && refusal.As(err) == nil {
		return nil, s.noKey(name, err)
	}
	if err != nil {
		return nil, err
	}

	key := all.Current
	v := &KeyView{Name: name, Purpose: key.Purpose(), Algorithm: key.Algorithm(), SPKI: key.SPKI(), versions: all}
	v.Hash = formats.HashName(contentHash(key))
	if v.Policy, err = s.policy(ctx, name); err != nil {
		return nil, err
	}

	for _, f := range signs[key.Purpose()] {
		allowed := len(v.Policy.Formats) == 0 || slices.Contains(v.Policy.Formats, f)
		if allowed && registry.CheckKey(f, key.Public()) == nil {
			v.Formats = append(v.Formats, f)
		}
	}

	v.Timestamps, v.NoTimestamps = s.stampsByDefault(ctx, key, v.Policy, v.Formats)
	return v, nil
}

// signs says which formats keys of a purpose sign. The worker process decides independently, from the bytes that it gets.
var signs = map[audit.Purpose][]string{
	audit.PurposeDocument: {"pdf", "cms", "cms-attached", "xml"},
	audit.PurposeCode: {"pe", "msi", "cab", "powershell", "jar", "pdf", "cms", "cms-attached", "dsse", "sigstore", "jws",
		"cose", "ssh", "xml", "msix", "msixbundle", "vbscript", "jscript", "wsf", "nuget", "apk"},
	audit.PurposeOpenPGP: {"rpm", "deb", "inrelease", "openpgp", "dsc", "buildinfo", "changes"},
	audit.PurposeDigest:  {Digest, "kmod"},
}

// ByOpenPGP reports whether a format's signatures are by keys for OpenPGP.
func ByOpenPGP(format string) bool { return slices.Contains(signs[audit.PurposeOpenPGP], format) }
