package local

import (
	"context"
	"io"
	"os"
	"slices"
	"strings"

	"chancery/admin/quorum"
	"chancery/api"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/install"
	"chancery/cmd/internal/server"
	"chancery/dbstore/tables"
	"chancery/feature/healthcheck"
	"chancery/internal/doclink"
	"chancery/internal/plaintext"
	"chancery/ops/health"
)

// security is what chancery doctor finds to be weak. Like a warning of chancery status, it changes no exit code.
type security struct {
	Weaknesses []api.Finding `json:"weaknesses"`
	Unchecked  string        `json:"unchecked,omitempty"` // why there may be more
}

// findLeftovers must be called before the command gives up root's rights. Only an installed CA has the machine to itself.
func findLeftovers(cfg *config.Config) install.Leftovers {
	if !slices.Contains(cfg.Files(), config.InstalledFile) {
		return install.Leftovers{}
	}
	return install.FindLeftovers(cfg, install.UsualPlaces)
}

// checkSecurity adds what only root can see to what the server has found.
func checkSecurity(ctx context.Context, cfg *config.Config, leftovers install.Leftovers) *security {
	s := &security{Weaknesses: []api.Finding{}}

	found, err := server.ReadWeaknesses(cfg)
	if err != nil {
		s.Unchecked = "the server has not stored its findings; start it, and run this command again: " + err.Error()
	}

	// The server's finding may be a minute old, and the operator has just moved the folder.
	files := leftovers.Of(currentUsers(ctx, cfg))
	for _, f := range found {
		if f.Check == health.SecretsLeft.Name {
			if _, err := os.Lstat(f.Subject); err != nil {
				continue
			}
			files = slices.DeleteFunc(files, func(path string) bool { return strings.HasPrefix(path, f.Subject+"/") })
		}
		s.Weaknesses = append(s.Weaknesses, f)
	}

	if len(files) > 0 {
		s.Weaknesses = append(s.Weaknesses, api.Finding{
			Job: string(healthcheck.Security), Check: health.SecretsLeft.Name, Severity: healthcheck.Warning.String(),
			Text:   "Users' keys, SO PINs or a recovery key of this CA are on this machine: " + strings.Join(files, ", "),
			Remedy: health.RemoveSecrets(files).String(),
		})
	}
	return s
}

// currentUsers returns no users if the database cannot be read, which another step reports.
func currentUsers(ctx context.Context, cfg *config.Config) quorum.UserList {
	db, err := tables.OpenSnapshot(ctx, cfg.Database)
	if err != nil {
		return quorum.UserList{}
	}
	defer db.Close()

	history, err := db.Users().UserLists(ctx)
	if err != nil {
		return quorum.UserList{}
	}
	return history.Current()
}

func (s *security) print(w io.Writer) {
	plaintext.Printf(w, "Security\n")
	for _, f := range s.Weaknesses {
		plaintext.Printf(w, "  ! %-16s %s\n      fix:           %s\n", f.Check, f.Text, doclink.AsCommands(f.Remedy))
	}

	switch {
	case s.Unchecked != "":
		plaintext.Printf(w, "  - %-16s skipped: %s\n", "server", s.Unchecked)
	case len(s.Weaknesses) == 0:
		plaintext.Printf(w, "  ✓ no weakness was found\n")
	}
}
