package kms

import (
	"context"
	"slices"
	"time"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/feature"
	"chancery/hsmstore"
	"chancery/internal/refusal"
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
	// OpenRefused says why the caller may not open with the key, whatever the context. Only lists have it.
	OpenRefused string `json:"open_refused,omitempty"`
}

// Lost reports whether the current version was lost with its HSMs.
func (d Description) Lost() bool {
	return slices.ContainsFunc(d.Versions, func(v VersionDescription) bool {
		return v.Number == d.Current && v.State == string(hsmstore.KeyLost)
	})
}

// LastUse returns the latest use of any version. Only [Service.Show] reads uses.
func (d Description) LastUse() (last Usage, found bool) {
	for _, v := range d.Versions {
		for _, u := range v.Usage {
			if u.Last.After(last.Last) {
				last = u
			}
		}
	}
	return last, !last.Last.IsZero()
}

// Descriptions is a list of keys, in which the versions of encryption keys are found by their names in the cluster.
type Descriptions []Description

// Find returns the key of which a key of the cluster is a version.
func (all Descriptions) Find(clusterKey string) (Description, VersionDescription, bool) {
	for _, d := range all {
		for _, v := range d.Versions {
			if v.ClusterKey == clusterKey {
				return d, v, true
			}
		}
	}
	return Description{}, VersionDescription{}, false
}

// Standings returns the standings of all versions, by their names in the cluster.
func (all Descriptions) Standings() map[string]feature.Standing {
	standings := map[string]feature.Standing{}
	for _, d := range all {
		for _, v := range d.Versions {
			standings[v.ClusterKey] = feature.Standing{
				Usable: v.State == string(hsmstore.KeyUsable), Retired: v.Retired, NeedsBackup: v.State == NeedsBackup,
			}
		}
	}
	return standings
}

// Retired is the state of a version that the policy of its key has taken out of use.
const Retired = "retired"

// NeedsBackup is the state of a version that encrypts nothing until a backup manifest has it.
const NeedsBackup = "needs-backup"

// Prepared is the state of a version that waits for its turn.
const Prepared = "prepared"

// VersionDescription is one version. Lists omit its times and uses.
type VersionDescription struct {
	Number      int       `json:"version"`
	ClusterKey  string    `json:"cluster_key"`
	State       string    `json:"state"` // the state of the cluster key, or "retired", "prepared" or "needs-backup"
	Retired     bool      `json:"-"`     // whatever its state is
	Entry       uint64    `json:"entry"` // of its generation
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

// List describes the encryption and decryption keys that a principal may use or read.
func (s *Service) List(ctx context.Context, p admin.Principal) ([]Description, error) {
	keys, err := s.Keys(ctx, p)
	if err != nil {
		return nil, err
	}

	var out []Description
	for _, k := range keys {
		if k.Purpose == audit.PurposeDigest {
			continue
		}

		d, err := s.describe(ctx, k)
		if err != nil {
			return nil, err
		}
		if err := k.checkRequester(Caller{Principal: p}, rbac.DecryptData); err != nil {
			d.OpenRefused = err.Error()
		}
		out = append(out, d)
	}

	return out, nil
}

func (s *Service) describe(ctx context.Context, k *Key) (Description, error) {
	current, err := s.Current(ctx, k)
	if err != nil && !refusal.Is(err, refusal.WrongState) { // without a backup the current version is 0
		return Description{}, err
	}
	if k.Purpose != audit.PurposeEncryption { // its public key is in use, with or without a backup
		current = k.Newest()
	}

	d := Description{Name: k.Name, ID: k.ID.String(), Purpose: k.Purpose.String(), Algorithm: k.Newest().Algorithm(), Enabled: k.Enabled(),
		Current: current.Number, Governed: k.policyEntry != 0}
	if k.Purpose == audit.PurposeDecrypt {
		d.PublicKey = k.Newest().SPKI()
	}

	for _, v := range k.Versions() {
		state := v.ShownState()
		if state == hsmstore.KeyUsable && k.retired(v) {
			state = Retired
		} else if state == hsmstore.KeyUsable && k.waits(v) {
			state = Prepared
		} else if state == hsmstore.KeyUsable && v.Number > current.Number {
			state = NeedsBackup
		}

		d.Versions = append(d.Versions,
			VersionDescription{Number: v.Number, ClusterKey: v.Name(), State: string(state), Entry: v.CreationEntry(),
				Retired: k.retired(v)})
	}

	return d, nil
}

// Show describes one key with the last uses of each version. It needs the permission to read the key.
func (s *Service) Show(ctx context.Context, p admin.Principal, name string) (Description, error) {
	if err := p.Require(rbac.ReadKeys, rbac.Resource{Key: name}); err != nil {
		return Description{}, err
	}

	k, err := s.Key(ctx, p, name)
	if err != nil {
		return Description{}, err
	}
	if !k.Allows(p, rbac.ReadKeys) {
		return Description{}, errNoKeyToRead
	}
	return s.Inventory().describeWithUses(ctx, k)
}

var errNoKeyToRead = Refuse(refusal.NoSuchItem, "there is no such encryption key that you may read")

func (s *Service) addTimesAndUses(ctx context.Context, k *Key, d *VersionDescription) (err error) {
	v, _ := k.Version(d.Number) // d was made from it
	if d.Created, err = s.Created(ctx, v); err != nil {
		return err
	}
	if d.Destroyable, err = s.destroyableFrom(ctx, k, v); err != nil {
		return err
	}
	d.Usage, err = s.cfg.Storage.Usage(ctx, v.SPKIHash(), 50)
	return err
}
