package rollback

import (
	"context"
	"fmt"
	"slices"

	"chancery/hsmstore/doctor"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/record"
)

// Presence is what the HSMs say about a key that the database lost.
type Presence uint8

// The answers, from the weakest to the strongest.
const (
	Unasked Presence = iota // none of its HSMs could be asked
	Absent                  // the HSMs that were asked do not have the key with this name and public half
	Present                 // an HSM has the key
)

// FindKeys looks for keys on their HSMs, and returns the answers by name. It changes nothing.
//
// It stops at a wrong PIN. That HSM is not unavailable, and every further attempt would bring its token closer to being locked.
func FindKeys(ctx context.Context, hsms []hsmconfig.HSM, keys []record.KeyRecord) (map[string]Presence, error) {
	found := map[string]Presence{}

	// An HSM that lacks a key's algorithm says nothing about the other HSMs. The key is absent only if all its HSMs lack it.
	unable := map[string]int{}
	for _, m := range hsms {
		o := doctor.Options{Labels: true, Keys: slices.DeleteFunc(slices.Clone(keys), func(k record.KeyRecord) bool {
			return found[k.Name] == Present || !slices.Contains(k.Members, m.Name)
		})}
		if len(o.Keys) == 0 {
			continue
		}

		for _, other := range hsms {
			if other.Name != m.Name {
				o.Others = append(o.Others, other.TokenSerial)
			}
		}

		steps := doctor.Diagnose(ctx, m, o).Steps
		if slices.ContainsFunc(steps, isWrongPIN) {
			return nil, fmt.Errorf("HSM %s: %w, which used one try; put the right one in place", m.Name, protocol.ErrPIN)
		}

		// The diagnosis has a step for each key that it got to. A key without a step stays as it was, because the HSM could not be asked.
		for _, k := range o.Keys {
			i := slices.IndexFunc(steps, func(s protocol.Step) bool { return s.Name == "key "+k.Name })
			switch {
			case i >= 0 && steps[i].OK:
				found[k.Name] = Present
			case i >= 0 && steps[i].Code == protocol.KeyUnsupported:
				unable[k.Name]++
				if unable[k.Name] == len(k.Members) {
					found[k.Name] = Absent
				}
			case i >= 0 && steps[i].Failed():
				found[k.Name] = Absent
			}
		}
	}

	return found, ctx.Err()
}

// isWrongPIN leaves out a PIN that is locked or has expired, because another PIN would not help.
func isWrongPIN(s protocol.Step) bool {
	return slices.Contains([]string{"CKR_PIN_INCORRECT", "CKR_PIN_INVALID", "CKR_PIN_LEN_RANGE"}, s.Code)
}
