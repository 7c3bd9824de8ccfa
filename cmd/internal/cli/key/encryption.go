package key

import (
	"encoding/pem"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"chancery/cmd/internal/cmdline"
	"chancery/internal/plaintext"
	"chancery/kms"
	"chancery/kms/kmsapi"
)

var usableStates = cmdline.States{"enabled": "usable"}

var usableTable = cmdline.Table[kms.Description]{
	cmdline.ID("NAME", func(k kms.Description) string { return k.Name }),
	cmdline.Text("ALGORITHM", func(k kms.Description) string { return k.Algorithm }),
	cmdline.State(usableStates, func(k kms.Description) string {
		if k.Enabled {
			return "enabled"
		}
		return "disabled"
	}),
	cmdline.Text("VERSION", func(k kms.Description) string {
		switch {
		case k.Current == 0:
			return "needs a backup"
		case k.Lost():
			return strconv.Itoa(k.Current) + ", lost"
		}
		return strconv.Itoa(k.Current)
	}),
	cmdline.ID("ID", func(k kms.Description) string { return k.ID }),
}

// printUsable lists the encryption keys that the caller has a role for.
func printUsable(w io.Writer, list kmsapi.EncryptionKeys) { usableTable.Print(w, list.Keys) }

// printUsage shows who uses each version of an encryption key, and the public key if it has one.
func printUsage(w io.Writer, k kms.Description) {
	for _, one := range slices.Backward(k.Versions) {
		plaintext.Printf(w, "version %d: key %s, %s, since %s\n",
			one.Number, one.ClusterKey, one.State,
			one.Created.Format(time.DateOnly))
		if !one.Destroyable.IsZero() {
			plaintext.Printf(w, "  can be destroyed from %s\n", one.Destroyable.Format(time.RFC3339))
		}

		for _, u := range one.Usage {
			plaintext.Printf(w, "  %s\t%d\t%s\tlast at %s\n",
				ActionWord(u.Action), u.Count, cmdline.Requester(u.Requester), u.Last.Format(time.RFC3339))
		}
	}

	if k.PublicKey != nil {
		plaintext.Printf(w, "%s", plaintext.Verbatim(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: k.PublicKey})))
	}
}

// ActionWord returns the word that users see for a recorded action.
func ActionWord(action string) string {
	return plaintext.Visible(strings.NewReplacer("seal", "encrypt", "open", "decrypt").Replace(action))
}
