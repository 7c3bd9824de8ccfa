package cert

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"chancery/api"
	"chancery/ca"
	"chancery/cmd/internal/cmdline"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
)

// checkKeyName checks the flags that go with --key-name.
func (v *revoker) checkKeyName() error {
	switch {
	case v.keyName == "" && len(v.except) > 0:
		return exit.Errorf(exit.Usage, "--except requires --key-name")
	case v.keyName != "" && v.reason != ca.KeyCompromise.String():
		return exit.Errorf(exit.Usage, "--key-name requires --cause keyCompromise")
	}
	return nil
}

func isCovered(version api.CompromiseVersion) bool { return version.Covered }

// revokeVersions revokes the certificates of each version that the preview has covered. A failure for one version does not leave the other
// certificates valid.
func (v *revoker) revokeVersions(c *cobra.Command, sum *revocationView) error {
	var failures []error
	for _, version := range v.versions {
		name := plaintext.Visible(version.Name)
		switch {
		case version.Covered:
			if err := v.revokeVersion(c, version, sum); err != nil {
				failures = append(failures, fmt.Errorf("version %s: %w", name, err))
			}
		case version.Unsearched && len(version.Serials) > 0 && !slices.Contains(v.except, version.Name):
			failures = append(failures, fmt.Errorf("it is not known whether version %s has signed; revoke it by the serial 0x%s, "+
				"or leave it with --except %[1]s", name, plaintext.Visible(version.Serials[0])))
		}
	}

	if failures == nil && !slices.ContainsFunc(v.versions, isCovered) {
		return errors.New("no version has signatures to recall; if a key itself was stolen, revoke it by the serial of its certificate")
	}
	return errors.Join(failures...)
}

// revokeVersion names the version's certificates, because a key of the cluster cannot be revoked by its hash.
func (v *revoker) revokeVersion(c *cobra.Command, version api.CompromiseVersion, sum *revocationView) error {
	if len(version.Serials) == 0 {
		return errors.New("it has no certificate to revoke, so its signatures stay valid; stop the key with chancery key disable")
	}

	var serials []string
	for _, serial := range version.Serials {
		serials = append(serials, "0x"+serial)
	}
	return v.post(c, api.BulkRequest{Serials: serials, SameKey: true}, sum)
}

var versionTable = cmdline.Table[api.CompromiseVersion]{
	cmdline.Text("VERSION", func(v api.CompromiseVersion) string { return v.Name }),
	cmdline.Text("SIGNATURES", func(v api.CompromiseVersion) string {
		if v.Unsearched {
			return "unknown"
		}
		return strconv.Itoa(v.Signatures)
	}),
	cmdline.Text("ACTION", func(v api.CompromiseVersion) string {
		if v.Covered {
			return "revoke"
		}
		return "leave"
	}),
	cmdline.ID("CERTIFICATE", func(v api.CompromiseVersion) string {
		if len(v.Serials) == 0 {
			return ""
		}
		return v.Serials[len(v.Serials)-1]
	}),
}

// warnOfOtherVersions names the versions whose signatures a revocation by certificate or by public key does not reach.
func warnOfOtherVersions(w io.Writer, others []api.CompromiseVersion) {
	var keys []string
	byKey := map[string][]string{}
	for _, version := range others {
		if byKey[version.KeyName] == nil {
			keys = append(keys, version.KeyName)
		}

		count := "signatures: " + strconv.Itoa(version.Signatures)
		if version.Unsearched {
			count = "not fully searched"
		}
		byKey[version.KeyName] = append(byKey[version.KeyName], fmt.Sprintf("%s (%s)", plaintext.Visible(version.Name), count))
	}

	for _, key := range keys {
		plaintext.Printf(w, "warning: this does not recall what other versions of key %s have signed: %s; --key-name %[1]s covers them\n",
			key, strings.Join(byKey[key], ", "))
	}
}
