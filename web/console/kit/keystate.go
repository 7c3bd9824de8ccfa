package kit

import (
	"chancery/hsmstore"
	"chancery/ops/keys"
)

// keyStateTones say how states look. The others are bad.
var keyStateTones = map[keys.State]string{
	keys.Usable: "ok", keys.Current: "ok", keys.Previous: "idle", keys.Prepared: "idle", keys.Retired: "idle",
	keys.Destroyed: "idle", keys.NeedsBackup: "warn", keys.Unproved: "warn",
}

// KeyState returns the badge of a key's state.
func (v *View) KeyState(s keys.State) Badge {
	if tone, ok := keyStateTones[s]; ok {
		return v.Badge(tone, "key.state."+string(s))
	}
	return v.Badge("bad", "key.state."+string(s))
}

// ClusterKeyState is the state of a key of the cluster, with the state of its HSMs.
func (v *View) ClusterKeyState(k hsmstore.KeyInfo) Badge {
	switch state := keys.State(k.ShownState()); {
	case state != keys.Usable:
		return v.KeyState(state)
	case len(k.Ready) == 0:
		return v.Badge("bad", "key.state.away")
	case len(k.Ready) < len(k.Members):
		return v.Badge("warn", "key.state.some", len(k.Ready), len(k.Members))
	}
	return v.KeyState(keys.Usable)
}
