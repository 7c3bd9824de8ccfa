package key

import (
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"chancery/audit"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/ops/keys"
	"chancery/ops/opsapi"
)

// target is the version that an argument means: NAME.vN is that version, and NAME the current version. For an encryption key NAME is
// version 1, as scripts rely on it.
type target struct {
	key     keys.Key
	version keys.Version
	bare    bool // the argument names no version
}

func (t target) several() bool { return len(t.key.Versions) > 1 }

// findTarget reads the key that the one argument names. A name whose versions the server does not show stands for itself: a role
// can be limited to one version, and otherwise the next request says what is wrong.
func findTarget(c *cobra.Command, r *client.Remote, args []string) (target, error) {
	name, err := command.OneName(c, args)
	if err != nil {
		return target{}, err
	}

	k, err := r.Get(c.Context(), opsapi.ListKeyVersions.For(name))
	if err == nil && name == k.Name {
		if first, ok := k.Version(1); ok && k.Is(audit.PurposeEncryption) {
			return target{key: k, version: first, bare: true}, nil
		}
		return target{key: k, version: k.InUse(), bare: true}, nil
	}

	clusterKey := name
	if first, ok := strings.CutSuffix(name, ".v1"); ok && client.IsNotFound(err) { // version 1 has the name of its key in the HSMs
		clusterKey = first
		k, err = r.Get(c.Context(), opsapi.ListKeyVersions.For(first))
	}
	if err != nil && !client.IsNotFound(err) {
		return target{}, err
	}
	if v, ok := k.Named(clusterKey); ok && (clusterKey == name || v.Number == 1) {
		return target{key: k, version: v}, nil
	}

	return target{version: keys.Version{ClusterKey: name}}, nil
}

// toDestroy returns the version that key destroy means; number is the value of --version, or 0. The bare name of a key with several
// versions means the first only where that cannot be taken for the whole key, and for encryption keys, as scripts rely on it.
func (t target) toDestroy(number int) (keys.Version, error) {
	name := plaintext.Visible(t.key.Name)
	first, hasFirst := t.key.Version(1)
	switch {
	case len(t.key.Versions) == 0 && number == 0:
		return t.version, nil
	case len(t.key.Versions) == 0:
		return t.version, errors.New("there is no such key; chancery key list shows them")
	case !t.bare && number != 0 && number != t.version.Number:
		return t.version, exit.Errorf(exit.Usage, "the name is that of version %d, but --version is %d", t.version.Number, number)
	case !t.bare:
		return t.version, nil
	case number != 0:
		v, ok := t.key.Version(number)
		if !ok {
			return v, exit.Errorf(exit.Usage, "key %s has no version %d; chancery key versions %[1]s lists them", name, number)
		}
		return v, nil
	case !hasFirst:
	case !t.several(), first.State == keys.Lost, first.State == keys.Retired && t.key.State != keys.Disabled:
		return first, nil
	case t.key.Is(audit.PurposeEncryption) && first.State != keys.Destroyed:
		return first, nil
	}

	return first, exit.Errorf(exit.Usage, "the versions of key %s are destroyed one by one: give --version N; chancery key versions %[1]s "+
		"lists them. If the version is in service, first retire it or disable the key", name)
}
