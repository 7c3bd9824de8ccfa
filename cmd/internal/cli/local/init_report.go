package local

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"chancery/admin/quorum"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/server"
	"chancery/hsmstore"
	"chancery/internal/certfile"
	"chancery/internal/plaintext"
)

// initResult is the report as JSON.
type initResult struct {
	RootSHA256     string            `json:"root_sha256"`
	Root           string            `json:"root"` // PEM
	Ledger         string            `json:"ledger"`
	AdminTokenFile string            `json:"admin_token_file"`
	Backups        []string          `json:"backups,omitempty"`
	PasskeyLinks   map[string]string `json:"passkey_links,omitempty"` // by administrator
}

func (in *initCA) result(made server.Created) initResult {
	r := initResult{
		RootSHA256: server.Fingerprint(made.Root), Root: string(certfile.PEM(made.Root)), Ledger: hex.EncodeToString(made.Ledger[:]),
		AdminTokenFile: in.tokenFile, Backups: made.Backups, PasskeyLinks: map[string]string{},
	}
	for i, link := range made.Links {
		r.PasskeyLinks[in.administrators[i]] = link
	}
	return r
}

// report prints what the operator must keep of a new CA.
func (in *initCA) report(cfg *config.Config, made server.Created) {
	var parts strings.Builder
	for _, k := range slices.Backward(made.Keys) {
		plaintext.Printf(&parts, "  Key %-9s %s on %s\n", k.Name, k.Algorithm, strings.Join(k.Members, ", "))
	}
	for _, r := range made.Recipients {
		plaintext.Printf(&parts, "  Backup HSM    %s, tested with %d keys\n", r.Name, r.Keys)
	}
	for _, where := range made.Backups {
		plaintext.Printf(&parts, "  First backup  %s\n", where)
	}

	start := "run: chancery serve --config " + plaintext.ShellQuote(in.file)
	if cfg.HSM.Signer != "" {
		start = "start the services chancery-hsm and chancery."
	}

	if slices.ContainsFunc(slices.Concat(cfg.HSM.Members, cfg.HSM.Backups), func(m config.HSMConfig) bool { return m.SOPIN != "" }) {
		start = "Remove the SO PINs from this machine, then " + start
	} else {
		start = "Now " + start
	}

	plaintext.Printf(in.out,
		"The CA has been created.\n\n  Root SHA-256  %s\n  Audit log ID  %x\n  Admin token   %s\n%s\n%s\n\n%s",
		server.Fingerprint(made.Root), made.Ledger[:], in.tokenFile, plaintext.Verbatim(parts.String()), plaintext.Verbatim(start),
		plaintext.Verbatim(certfile.PEM(made.Root)))

	for i, link := range made.Links {
		plaintext.Printf(in.out, "\n%s can create passkeys with this link; it works once, within a day, while the server runs:\n\n  %s\n",
			in.administrators[i], link)
	}
}

// reportLacks says which losses a new CA would not survive, and what to do about each. It writes to standard error, because
// scripts read the report.
func (in *initCA) reportLacks(cfg *config.Config, userList quorum.UserList, made server.Created) {
	var lacks []string
	if onOneDevice(cfg, made.Keys) {
		lacks = append(lacks, "a second HSM, so it stops when this one does: add one to hsm.members, then: chancery hsm add NAME")
	}

	switch {
	case len(made.Recipients) > 0:
	case len(cfg.HSM.Backups) > 0:
		name := cfg.HSM.Backups[0].Name
		lacks = append(lacks, fmt.Sprintf("a backup of its keys, since --designate was not given: "+
			"chancery hsm backup %s --designate, then: chancery hsm backup %[1]s", name))
	case !slices.ContainsFunc(cfg.HSM.Members, isCopiedByChancery):
		lacks = append(lacks, "a backup of its keys, unless the HSM's own replicas or backups provide one: see its page in docs/hsms")
	default:
		lacks = append(lacks, "a backup of its keys, so they are lost with the HSMs: see docs/operating/backup.md")
	}

	if len(cfg.Backup.To) == 0 && !cfg.Backup.External {
		lacks = append(lacks, "daily backups of its database: see chancery backup --help")
	}
	if len(userList.Officers) == userList.Quorum {
		lacks = append(lacks, "a spare officer, so one lost key blocks all approvals: chancery people add NAME --role crypto-officer")
	}

	if len(lacks) > 0 {
		plaintext.Printf(in.errs, "\nThis CA still lacks:\n  - %s\n", plaintext.Verbatim(strings.Join(lacks, "\n  - ")))
	}
}

func isCopiedByChancery(m config.HSMConfig) bool {
	return m.Replication != string(hsmstore.ReplicateNative)
}

// onOneDevice reports whether an issuer's key is on a single HSM. An HSM with native replication may be a vendor's cluster.
func onOneDevice(cfg *config.Config, keys []hsmstore.KeyInfo) bool {
	return slices.ContainsFunc(keys, func(k hsmstore.KeyInfo) bool {
		isCluster := func(m config.HSMConfig) bool {
			return slices.Contains(k.Members, m.Name) && !isCopiedByChancery(m)
		}
		return len(k.Members) == 1 && !slices.ContainsFunc(cfg.HSM.Members, isCluster)
	})
}
