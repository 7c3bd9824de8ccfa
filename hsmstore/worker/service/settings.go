package service

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol"
	"chancery/internal/period"
	"chancery/internal/yamlfile"
)

// Settings are what the signer takes from the configuration file. It is the server's file too, but only root can change it.
type Settings struct {
	Socket string
	Folder protocol.SignerFolder

	files        []string // later ones override earlier ones
	listed       listedSettings
	exportCAKeys bool
	keepParts    time.Duration // how long the closed parts of a journal stay
}

// listedSettings are the members of the file that concern the signer. The server refuses a file with an unknown member.
type listedSettings struct {
	HSM struct {
		Signer       string               `yaml:"signer"`
		SignerFolder string               `yaml:"signer_folder"`
		Members      []hsmconfig.Settings `yaml:"members"`
		Backups      []hsmconfig.Settings `yaml:"backups"`
		ExportCAKeys bool                 `yaml:"export_ca_keys"`
	} `yaml:"hsm"`
	Ledger struct {
		Journal string `yaml:"journal"`
	} `yaml:"ledger"`
	Archive struct {
		After string `yaml:"after"`
	} `yaml:"archive"`
}

// Load reads the configuration file and its overlays. For a separate signer, it refuses a file that another user could have written.
func Load(files ...string) (*Settings, error) {
	s := &Settings{files: files}
	if err := yamlfile.DecodePartOfFiles(files, &s.listed); err != nil {
		return nil, err
	}

	hsm := s.listed.HSM
	s.exportCAKeys = hsm.ExportCAKeys
	if err := s.locate(); err != nil {
		return nil, err
	}

	after, err := period.Parse(cmp.Or(s.listed.Archive.After, "0s"))
	if err != nil {
		return nil, fmt.Errorf("archive.after: %w", err)
	}
	s.keepParts = journal.KeptBySigner(after.Std())
	return s, nil
}

// locate sets the socket and the folder.
func (s *Settings) locate() error {
	hsm := s.listed.HSM
	if hsmconfig.IsChild(hsm.Signer) {
		s.Folder = protocol.ChildFolder(filepath.Dir(cmp.Or(s.listed.Ledger.Journal, hsmconfig.DefaultJournal)))
		s.Socket = s.Folder.ChildSocket()
		return nil
	}

	for _, file := range s.files {
		if err := protocol.CheckProtected(file); err != nil {
			return err
		}
	}

	s.Socket = hsm.Signer
	s.Folder = cmp.Or(protocol.SignerFolder(hsm.SignerFolder), hsmconfig.DefaultSignerFolder)
	if !filepath.IsAbs(s.Socket) || !filepath.IsAbs(string(s.Folder)) {
		return errors.New("hsm.signer and hsm.signer_folder must begin with /")
	}
	return nil
}

// credentials returns the folder of the PINs that are given as credential:NAME.
func (s *Settings) credentials() hsmconfig.Credentials {
	if s.Folder.IsChild() {
		return hsmconfig.ServerCredentials
	}
	return hsmconfig.SignerCredentials
}

// Check refuses settings with which a separate service should not start. Call it as the signer's user.
func (s *Settings) Check() error {
	if s.Folder.IsChild() {
		return fmt.Errorf("hsm.signer in %s names no socket, so the server starts the signer itself", s.files[0])
	}
	if err := protocol.CheckProtected(string(s.Folder)); err != nil {
		return fmt.Errorf("hsm.signer_folder: %w", err)
	}

	for _, token := range slices.Concat(s.listed.HSM.Members, s.listed.HSM.Backups) {
		if _, err := s.typed(token, false); err != nil {
			return err
		}

		// Both PINs together can take a key out of its HSM (promise P5), so the SO's is there only for a ceremony.
		if hsmconfig.SignerCredentials.Readable(token.SOPIN) {
			return fmt.Errorf("HSM %s: the SO PIN %s can be read by the signer; remove it: it is for ceremonies only",
				token.Name, token.SOPIN)
		}
	}
	return nil
}

// token returns an HSM or a backup HSM by its name.
func (s *Settings) token(name string, backup bool) (hsmconfig.HSM, error) {
	list := s.listed.HSM.Members
	if backup {
		list = s.listed.HSM.Backups
	}

	at := slices.IndexFunc(list, func(token hsmconfig.Settings) bool { return token.Name == name })
	if at < 0 {
		return hsmconfig.HSM{}, unavailable("its configuration file, %s, has no HSM %.64q", s.files[0], name)
	}
	return s.typed(list[at], backup)
}

func (s *Settings) typed(token hsmconfig.Settings, backup bool) (hsmconfig.HSM, error) {
	if token.Profile != "" && !s.Folder.IsChild() {
		if err := protocol.CheckProtected(token.Profile); err != nil {
			return hsmconfig.HSM{}, fmt.Errorf("HSM %s: profile: %w", token.Name, err)
		}
	}

	m, err := token.HSM(s.credentials())
	if err != nil {
		return m, fmt.Errorf("HSM %s: %w", token.Name, err)
	}

	m.Backup = backup
	m.Signer = &hsmconfig.Signer{Folder: s.Folder}
	m.JournalPath = filepath.Join(s.Folder.Journals(), hsmconfig.JournalName(m.Name, backup))
	m.JournalInParts = s.listed.Archive.After != ""
	return m, m.Validate()
}
