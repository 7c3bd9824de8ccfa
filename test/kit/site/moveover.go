package site

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"

	"chancery/audit"
	"chancery/hsmstore/protocol"
	"chancery/test/kit/program"
	"chancery/test/kit/tier"
)

// CanHaveSigner reports whether this test can run processes as other users, and warns if it cannot.
func CanHaveSigner(t testing.TB) bool {
	t.Helper()
	if os.Geteuid() != 0 {
		tier.Warn(t, "only root can start a signer, so this CA keeps its one user")
		return false
	}
	return true
}

// ApproveSigningLimits has the officers of a running CA from an earlier release approve the signing limits that its policies need.
func (s *Site) ApproveSigningLimits() {
	s.T.Helper()

	propose := []string{"hsm", "ceilings", "propose"}
	if slices.Contains(s.Args, "--approve") {
		s.Command(0, propose...)
	} else {
		s.Decided(propose...)
	}
}

// MoveBehindSigner takes a stopped node through the steps of docs/operating/upgrade.md, and starts its signer. From then on the server
// runs as [ServerUser]. The test fails at its end if the signer has refused anything.
//
// Ask [CanHaveSigner] first. The CA must have signing limits, and its tokens must be SoftHSM's.
func (s *Site) MoveBehindSigner() {
	s.T.Helper()

	// This folder stands for /usr/bin and /run, so it is not on the node's disk.
	machine := s.T.TempDir()
	run := filepath.Join(machine, "run")
	s.Signer = &SignerService{
		t: s.T, Program: filepath.Join(machine, "chancery-hsm"), Log: &program.Output{},
		config: filepath.Join(s.Dir, "chancery.yaml"), soPINs: filepath.Join(run, "*.so-pin"),
	}
	s.installPrograms(machine)

	s.moveDatabase()
	s.giveFolderToServer()
	if at := slices.Index(s.Args, "--cpuprofile"); at >= 0 {
		program.Must(s.T, nil, "chown", ServerUser, s.Args[at+1]) // the first start has created it
	}
	for _, dir := range []string{string(s.SignerFolder()), run} {
		program.Must(s.T, nil, "install", "-d", "-m", "750", "-o", SignerUser, "-g", s.serviceGroup(), dir)
	}

	settings := s.settings()
	hsm := settings["hsm"].(members)
	hsm["signer"] = filepath.Join(run, "socket")
	hsm["signer_folder"] = string(s.SignerFolder())
	for _, list := range []string{"members", "backups"} {
		tokens, _ := hsm[list].([]any) // there may be no backup token
		for _, token := range tokens {
			s.giveTokenToSigner(token.(members), run)
		}
	}
	s.writeSettingsOfRoot(settings)

	s.trustLedger()
	s.Signer.Start()
}

// SignerFolder is where the signer of [Site.MoveBehindSigner] keeps its state.
func (s *Site) SignerFolder() protocol.SignerFolder {
	return protocol.SignerFolder(filepath.Join(s.Dir, "signer"))
}

func (s *Site) serviceGroup() string { return fmt.Sprint(credentialOf(s.T, ServerUser).Gid) }

// installPrograms copies both programs, because the two users may not be able to reach the checkout.
func (s *Site) installPrograms(dir string) {
	s.T.Helper()

	if s.clockProgram == "" {
		program.Must(s.T, nil, "install", cmp.Or(s.Program, program.Chancery), filepath.Join(dir, "chancery"))
		program.Must(s.T, nil, "install", program.HSM(s.T), s.Signer.Program)
		s.Program = filepath.Join(dir, "chancery")
	} else {
		// The two services are on one machine, and so have one clock.
		program.Must(s.T, nil, "install", program.HSMWithMovableClock(s.T), s.Signer.Program)
		program.Must(s.T, nil, "chmod", "a+rX", s.clockProgram, s.clockProgram+".clock")
		program.Must(s.T, nil, "ln", s.clockProgram+".clock", s.Signer.Program+".clock")
	}

	s.openWayTo(s.Program)
	s.openWayTo(s.Signer.Program)
}

// moveDatabase lets the server's user reach the database. SQLite gets a folder of its own, as in an installation.
func (s *Site) moveDatabase() {
	s.T.Helper()

	file, isSQLite := strings.CutPrefix(s.DatabaseURL, "sqlite:")
	if !isSQLite {
		s.letThrough(must1(url.Parse(s.DatabaseURL)).Query().Get("host"))
		return
	}

	dir := filepath.Dir(s.DatabaseFile())
	program.Must(s.T, nil, "mkdir", dir)
	program.Must(s.T, nil, "mv", append(must1(filepath.Glob(file+"*")), dir)...)

	moved := "sqlite:" + s.DatabaseFile()
	for _, settings := range []string{s.Signer.config, s.OverlayFile} {
		write(s.T, "", settings, []byte(strings.ReplaceAll(s.ReadFile(settings), s.DatabaseURL, moved)))
	}
	s.DatabaseURL = moved
}

// giveFolderToServer lets the server create files in the site's folder. That is sticky and stays root's, so the server cannot replace
// the settings or the signer's folder in it.
func (s *Site) giveFolderToServer() {
	s.T.Helper()

	program.Must(s.T, nil, "mkdir", "-p", filepath.Join(s.Dir, "journal")) // a further node has none yet
	program.Must(s.T, nil, "chown", "-R", ServerUser, s.Dir)
	program.Must(s.T, nil, "install", "-d", "-m", "1770", "-o", "root", "-g", s.serviceGroup(), s.Dir)
	s.openWayTo(s.Dir)

	// Root's commands take the lock too. In a sticky folder they could not open another user's (proc_sys_fs(5), protected_regular).
	program.Must(s.T, nil, "install", "-m", "660", "-g", s.serviceGroup(), os.DevNull, filepath.Join(s.Dir, "lock"))
}

// giveTokenToSigner changes the owner of a token and its user PIN. Nodes share these, but each signer gets its own file of the SO PIN.
func (s *Site) giveTokenToSigner(settings members, soPINs string) {
	s.T.Helper()

	dir := filepath.Dir(settings["env"].(members)["SOFTHSM2_CONF"].(string))
	program.Must(s.T, nil, "chown", "-R", SignerUser, dir)
	program.Must(s.T, nil, "chown", "root", filepath.Dir(dir))
	s.openWayTo(dir)

	soPIN := filepath.Join(soPINs, settings["name"].(string)+".so-pin")
	CopyFile(s.T, strings.TrimPrefix(settings["so_pin"].(string), "file:"), soPIN)
	settings["so_pin"] = "file:" + soPIN
}

// settings returns those with which the server starts. The signer and root's commands need them in one file.
func (s *Site) settings() members {
	s.T.Helper()

	var own, overlay members
	err := errors.Join(yaml.Unmarshal([]byte(s.Read("chancery.yaml")), &own), yaml.Unmarshal([]byte(s.ReadFile(s.OverlayFile)), &overlay))
	if err != nil {
		s.T.Fatal(err)
	}

	if slices.Contains(s.Args, s.OverlayFile) {
		layOver(own, overlay)
	}
	return own
}

// layOver merges maps, and replaces all other values.
func layOver(base, overlay members) {
	for name, value := range overlay {
		below, wasMap := base[name].(members)
		above, isMap := value.(members)
		if wasMap && isMap {
			layOver(below, above)
		} else {
			base[name] = value
		}
	}
}

func (s *Site) writeSettingsOfRoot(settings members) {
	s.T.Helper()

	if err := os.Remove(s.Signer.config); err != nil { // the server's user owns it
		s.T.Fatal(err)
	}
	write(s.T, "", s.Signer.config, must1(yaml.Marshal(settings)))

	program.Must(s.T, nil, "chmod", "644", s.Signer.config, s.OverlayFile)
	s.openWayTo(s.OverlayFile)
}

var officersDigest = regexp.MustCompile(`--officers ([0-9a-f]{64})`)

// trustLedger runs chancery hsm trust, which first shows the officers.
func (s *Site) trustLedger() {
	s.T.Helper()

	var ledger string
	db := s.Database()
	err := db.Leaves(s.T.Context(), 0, 1, func(_ uint64, entry []byte) error {
		genesis, _, _, err := audit.OpenGenesis(entry)
		ledger = fmt.Sprintf("%x", genesis.Ledger[:])
		return err
	})
	if err := errors.Join(err, db.Close()); err != nil {
		s.T.Fatal(err)
	}

	trust := []string{"hsm", "trust", "--config", s.Signer.config, "--ledger", ledger}
	shown, _ := program.Run(s.T, nil, s.Program, trust...)
	digest := officersDigest.FindStringSubmatch(shown)
	if digest == nil {
		s.T.Fatalf("hsm trust shows no officers:\n%s", shown)
	}
	program.Must(s.T, nil, s.Program, append(trust, "--officers", digest[1])...)
}

// openWayTo lets both users through the temporary folders above a path.
func (s *Site) openWayTo(path string) {
	s.T.Helper()

	temporary := filepath.Clean(os.TempDir()) + "/"
	for dir := filepath.Dir(path); strings.HasPrefix(dir, temporary); dir = filepath.Dir(dir) {
		s.letThrough(dir)
	}
}

// letThrough opens a folder that only its owner can enter.
func (s *Site) letThrough(dir string) {
	s.T.Helper()

	if isPrivate := must1(os.Stat(dir)).Mode().Perm() == 0o700; isPrivate {
		program.Must(s.T, nil, "chgrp", s.serviceGroup(), dir)
		program.Must(s.T, nil, "chmod", "g+x", dir)
	}
}
