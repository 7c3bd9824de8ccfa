package local

import (
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/ca/certprofile"
	"chancery/ca/san"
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
	Organization   string            `json:"organization"`
	Names          []string          `json:"names,omitempty"` // the domains and networks; none: any name
	Features       string            `json:"features"`
	Keys           []firstKey        `json:"keys"`
	BackupHSMs     []firstBackupHSM  `json:"backup_hsms,omitempty"`
	SplitSOPINs    []string          `json:"split_so_pins,omitempty"` // by HSM
	AdminTokenFile string            `json:"admin_token_file,omitempty"`
	DatabaseSecret string            `json:"database_secret_file,omitempty"` // if further nodes would need a copy
	Backups        []string          `json:"backups,omitempty"`
	PasskeyLinks   map[string]string `json:"passkey_links,omitempty"` // by administrator
	Lacks          []string          `json:"lacks,omitempty"`
	Secrets        string            `json:"secrets,omitempty"` // the folder to take off the machine
}

type firstKey struct {
	Name      string   `json:"name"`
	Algorithm string   `json:"algorithm"`
	HSMs      []string `json:"hsms"`
}

type firstBackupHSM struct {
	Name string `json:"name"`
	Keys int    `json:"keys"` // how many it has been tested with
}

func (in *initCA) result(cfg *config.Config, f server.Founding, made server.Created) initResult {
	features, _ := cfg.FeaturesOn() // the configuration has been checked
	r := initResult{
		RootSHA256:     server.Fingerprint(made.Root),
		Root:           string(certfile.PEM(made.Root)),
		Ledger:         hex.EncodeToString(made.Ledger[:]),
		Organization:   f.Organization.Name,
		Names:          domainsAmong(f.Names.Permit),
		Features:       features.String(),
		SplitSOPINs:    f.SplitSOPINs,
		AdminTokenFile: in.tokenFile,
		Backups:        made.Backups,
		PasskeyLinks:   map[string]string{},
		Lacks:          lacks(cfg, f.UserList, made),
	}

	if cfg.Ledger.Secret == "" && !strings.HasPrefix(cfg.Database, "sqlite:") {
		r.DatabaseSecret = cfg.SecretFile()
	}
	for _, k := range slices.Backward(made.Keys) {
		r.Keys = append(r.Keys, firstKey{Name: k.Name, Algorithm: k.Algorithm, HSMs: k.Members})
	}
	for _, recipient := range made.Recipients {
		r.BackupHSMs = append(r.BackupHSMs, firstBackupHSM{Name: recipient.Name, Keys: recipient.Keys})
	}
	for i, link := range made.Links {
		r.PasskeyLinks[f.Administrators[i]] = link
	}
	return r
}

// domainsAmong returns the domains and networks from which rules were made.
func domainsAmong(rules []certprofile.NameRule) (domains []string) {
	for _, rule := range rules {
		if rule.Kind == san.DNS || rule.Kind == san.IP {
			domains = append(domains, rule.Value)
		}
	}
	return domains
}

// summary returns the lines that describe a new CA.
func (r initResult) summary() string {
	var text strings.Builder
	line := func(label, format string, args ...any) {
		plaintext.Printf(&text, "  %-13s %s\n", label, fmt.Sprintf(format, args...))
	}

	names := strings.Join(r.Names, ", ")
	if names == "" {
		names = anyName
	}

	line("Organization", "%s", r.Organization)
	line("Root SHA-256", "%s", r.RootSHA256)
	line("Audit log ID", "%s", r.Ledger)
	line("Names", "%s", names)
	line("Features", "%s", r.Features)
	if r.AdminTokenFile != "" {
		line("Admin token", "%s", r.AdminTokenFile)
	}
	for _, k := range r.Keys {
		line("Key "+k.Name, "%s on %s", k.Algorithm, strings.Join(k.HSMs, ", "))
	}
	if len(r.SplitSOPINs) > 0 {
		line("SO PINs", "split among the officers for %s", strings.Join(r.SplitSOPINs, ", "))
	}
	for _, hsm := range r.BackupHSMs {
		line("Backup HSM", "%s, tested with %d keys", hsm.Name, hsm.Keys)
	}
	if r.DatabaseSecret != "" {
		line("Database", "protected by the secret in %s, which further nodes need", r.DatabaseSecret)
	}
	for _, where := range r.Backups {
		line("First backup", "%s", where)
	}
	return text.String()
}

// report prints what the operator must keep of a CA that was created from a configuration file.
func (in *initCA) report(cfg *config.Config, r initResult) {
	start := "start the services chancery-hsm and chancery."
	if cfg.HasChildSigner() {
		start = "run: chancery serve --config " + plaintext.ShellQuote(in.file)
	}

	if slices.ContainsFunc(slices.Concat(cfg.HSM.Members, cfg.HSM.Backups), func(m config.HSMConfig) bool { return m.SOPIN != "" }) {
		start = "Remove the SO PINs from this machine, then " + start
	} else {
		start = "Now " + start
	}

	plaintext.Printf(in.out, "The CA has been created.\n\n%s\n%s\n\n%s",
		plaintext.Verbatim(r.summary()), plaintext.Verbatim(start), plaintext.Verbatim(r.Root))

	for _, name := range slices.Sorted(maps.Keys(r.PasskeyLinks)) {
		plaintext.Printf(in.out, "\n%s can create passkeys with this link; it works once, within a day, while the server runs:\n\n  %s\n",
			name, r.PasskeyLinks[name])
	}
}

// reportLacks writes to standard error, because scripts read the report.
func (in *initCA) reportLacks(r initResult) {
	if len(r.Lacks) > 0 {
		plaintext.Printf(in.errs, "\nThis CA still lacks:\n  - %s\n", plaintext.Verbatim(strings.Join(r.Lacks, "\n  - ")))
	}
}

// lacks says which losses a new CA would not survive, and what to do about each.
func lacks(cfg *config.Config, userList quorum.UserList, made server.Created) (lacks []string) {
	if onOneDevice(cfg, made.Keys) {
		lacks = append(lacks, "a second HSM, so it stops when this one does: add one to hsm.members, then: chancery hsm add NAME")
	}

	switch {
	case len(made.Recipients) > len(made.SameDisk):
	case len(made.Recipients) > 0:
		lacks = append(lacks, fmt.Sprintf("a backup of its keys on another disk, since %s is a software token on this one: move its "+
			"token folder, or copy that folder to another site after each new key and set copied_elsewhere: true in hsm.backups",
			made.SameDisk[0]))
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
	if cfg.BacksUpToOwnDisk() {
		lacks = append(lacks, "backups on another disk, so they are lost with this one: "+
			"add a bucket or a mount of another site to backup.to")
	}

	switch {
	case len(userList.ShareHolders()) == userList.Quorum:
		lacks = append(lacks, "a spare officer, so one lost key blocks all approvals: chancery people add NAME --role crypto-officer")
	case len(admin.Indispensable(userList)) > 0:
		lacks = append(lacks, "an administrator who does not vote, so one lost key blocks all approvals once the admin token has expired: "+
			"chancery people add NAME --role administrator")
	}
	return lacks
}

func isCopiedByChancery(m config.HSMConfig) bool {
	return m.Replication != string(hsmstore.ReplicateNative)
}

// onOneDevice reports whether an issuer's key is on a single HSM. An HSM with native replication may be a vendor's cluster,
// and the CA works without an offline HSM.
func onOneDevice(cfg *config.Config, keys []hsmstore.KeyInfo) bool {
	return slices.ContainsFunc(keys, func(k hsmstore.KeyInfo) bool {
		isEnough := func(m config.HSMConfig) bool {
			isOffline := m.Role == string(hsmstore.RoleOffline)
			return slices.Contains(k.Members, m.Name) && (isOffline || !isCopiedByChancery(m))
		}
		return len(k.Members) == 1 && !slices.ContainsFunc(cfg.HSM.Members, isEnough)
	})
}
