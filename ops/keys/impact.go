package keys

import (
	"context"
	"slices"
	"time"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit/activity"
	"chancery/feature"
	"chancery/hsmstore"
	"chancery/internal/phrase"
)

// Activity reads the uses of keys; *activity.Counter implements it.
type Activity interface {
	Report(ctx context.Context, keys [][32]byte, p activity.Period) (activity.Report, error)
	Totals(ctx context.Context, p activity.Period) (totals map[string]map[activity.Day]uint64, uncounted uint64, err error)
	LastUses(ctx context.Context, keys [][32]byte) (map[[32]byte]time.Time, error)
}

// Stop is a way to take a key or a version out of use.
type Stop string

// The ways.
const (
	Disable Stop = "disable"
	Retire  Stop = "retire"
	Destroy Stop = "destroy"
)

// Impact describes the effects of stopping a key.
type Impact struct {
	Effects []phrase.Phrase `json:"effects"` // in words
	Users   []activity.Use  `json:"users"`   // of the last 30 days, by requester, the most frequent first
}

// Impact says what and whom it would stop to disable, retire or destroy a version. A principal whose role is limited to the key gets no
// names of other objects.
func (s Service) Impact(ctx context.Context, by admin.Principal, k Key, v Version, stop Stop) (Impact, error) {
	out := Impact{Effects: effects(s.Purposes, k, v, stop)}
	if stop != Retire && s.Purposes.Named(k.Purpose).ServesJobs {
		others := s.IfDisabled(ctx, v.ClusterKey)
		if len(others) > 0 && !by.May(rbac.ReadSettings, rbac.Resource{}) {
			others = []phrase.Phrase{phrase.Of("Certificates, CRLs or OCSP responses that depend on the key stop too")}
		}
		out.Effects = append(out.Effects, others...)
	}

	var hashes [][32]byte
	for _, other := range k.Versions {
		if other.Number == v.Number || stop == Disable || stop == Retire && other.Number < v.Number {
			hashes = append(hashes, other.Hash())
		}
	}

	today := activity.DayOf(k.At)
	report, err := s.Activity.Report(ctx, hashes, activity.Period{From: today - 29, To: today})
	if err != nil {
		return Impact{}, err
	}

	if report.Uncounted > 0 {
		out.Effects = append(out.Effects, phrase.Of("Uses are still being counted, so more programs may depend on it"))
	}
	out.Users = report.ByRequester()
	return out, nil
}

func effects(purposes feature.Purposes, k Key, v Version, stop Stop) []phrase.Phrase {
	purpose := purposes.Named(k.Purpose)
	switch {
	case stop == Disable && k.Encrypts():
		return []phrase.Phrase{
			phrase.Of("Programs can neither encrypt nor decrypt with any version of %s until it is enabled again", k.Name),
		}
	case stop == Disable:
		return []phrase.Phrase{phrase.Of("Nothing is signed with %s until it is enabled again. Existing signatures stay valid", k.Name)}
	case stop == Retire && k.Encrypts():
		return []phrase.Phrase{phrase.Of("What version %d of %s or an earlier one encrypted can no longer be decrypted", v.Number, k.Name)}
	case stop == Retire:
		out := Rotation{Name: k.Name, Options: Options{Retire: v.Number}}.Describe(purposes)
		return append(out, purpose.IfRetired...)
	case k.Encrypts():
		out := []phrase.Phrase{
			phrase.Of("What version %d of %s encrypted can never be decrypted again, except after a restore", v.Number, k.Name),
		}
		if k.stoppedOnlyBy(v) {
			out = append(out, phrase.Of("The other versions then work again. To destroy the whole key, destroy this version last"))
		}
		return out
	}

	return append([]phrase.Phrase{phrase.Of("Version %d of %s never signs again", v.Number, k.Name)}, purpose.IfDestroyed...)
}

// stoppedOnlyBy reports whether other versions would work if a disabled one were gone.
func (k Key) stoppedOnlyBy(v Version) bool {
	another := func(state hsmstore.KeyState) bool {
		return slices.ContainsFunc(k.Versions, func(other Version) bool {
			return other.Number != v.Number && other.State == Disabled && other.Info.State == state
		})
	}
	return v.State == Disabled && v.Info.State == hsmstore.KeyDisabled && another(hsmstore.KeyUsable) && !another(hsmstore.KeyDisabled)
}
