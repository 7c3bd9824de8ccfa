package kms

import (
	"cmp"
	"context"
	"errors"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore"
)

// Description is a key as the API and the console show it.
type Description struct {
	Name      string               `json:"name"`
	ID        string               `json:"id"`
	Purpose   string               `json:"purpose"`
	Algorithm string               `json:"algorithm"`
	Enabled   bool                 `json:"enabled"`
	Current   int                  `json:"current_version"`      // 0: none is backed up
	PublicKey []byte               `json:"public_key,omitempty"` // SPKI DER of a decryption key
	Governed  bool                 `json:"has_policy"`
	Versions  []VersionDescription `json:"versions"`
}

// VersionDescription is one version. Lists omit its times and uses.
type VersionDescription struct {
	Number      int       `json:"version"`
	ClusterKey  string    `json:"cluster_key"`
	State       string    `json:"state"` // that of the cluster key, or "retired" or "needs-backup"
	Birth       uint64    `json:"entry"`
	Created     time.Time `json:"created,omitzero"`
	Destroyable time.Time `json:"destroyable_from,omitzero"`
	Usage       []Usage   `json:"uses,omitempty"`
}

// Usage is how often a requester asked for an action.
type Usage struct {
	Action    string    `json:"action"`
	Requester string    `json:"requester"`
	Count     uint64    `json:"count"`
	Last      time.Time `json:"last"`
}

// List describes the sealing and decryption keys that a principal may use or read.
func (s *Service) List(ctx context.Context, p admin.Principal) ([]Description, error) {
	keys, err := s.Keys(ctx, p)
	var out []Description
	for _, k := range keys {
		if k.Purpose != audit.PurposeDigest {
			d, err := s.describe(ctx, k)
			if err != nil {
				return nil, err
			}
			out = append(out, d)
		}
	}
	return out, err
}

func (s *Service) describe(ctx context.Context, k *Key) (Description, error) {
	current, err := s.Current(ctx, k)
	if err != nil && ReasonOf(err) == "" {
		return Description{}, err
	}
	d := Description{Name: k.Name, ID: k.ID.String(), Purpose: k.Purpose.String(), Algorithm: k.Newest().Algorithm(), Enabled: k.Enabled(),
		Current: current.Number, Governed: k.governed != 0}
	if k.Purpose == audit.PurposeDecrypt {
		d.PublicKey = k.Newest().SPKI()
	}
	for _, v := range k.Versions() {
		state := v.State()
		if state == hsmstore.KeyUsable && k.retired(v) {
			state = "retired"
		} else if state == hsmstore.KeyUsable && v.Number > current.Number {
			state = "needs-backup"
		}
		d.Versions = append(d.Versions,
			VersionDescription{Number: v.Number, ClusterKey: v.Name(), State: string(state), Birth: v.CreationEntry()})
	}
	return d, nil
}

// Show describes one key with the last uses of each version. It needs the permission to read the key.
func (s *Service) Show(ctx context.Context, p admin.Principal, name string) (Description, error) {
	k, err := s.Key(ctx, p, name)
	if err != nil || k.Purpose == audit.PurposeDigest || !k.Allows(p, admin.ReadKeys) {
		return Description{}, cmp.Or(err, Refuse(NotFound, "there is no such sealing key that you may read"))
	}
	d, err := s.describe(ctx, k)
	for i := 0; err == nil && i < len(d.Versions); i++ {
		one := &d.Versions[i]
		v, _ := k.Version(one.Number)
		var errs [3]error
		one.Created, errs[0] = s.Created(ctx, v)
		one.Destroyable, errs[1] = s.destroyableFrom(ctx, k, v)
		one.Usage, errs[2] = s.cfg.Storage.Usage(ctx, v.SPKIHash(), 50)
		err = errors.Join(errs[:]...)
	}
	return d, err
}
