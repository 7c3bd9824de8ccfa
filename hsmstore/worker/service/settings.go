package service

import (
	"cmp"
	"errors"
	"fmt"
	"os"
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

	file         string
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
	Archive struct {
		After string `yaml:"after"`
	} `yaml:"archive"`
}

// Load reads the configuration file, and refuses a file that another user could have written.
func Load(file string) (*Settings, error) {
	if err := protocol.CheckProtected(file); err != nil {
		return nil, err
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}

	s := &Settings{file: file}
	if err := yamlfile.DecodePart(text, &s.listed); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}

	hsm := s.listed.HSM
	s.Socket = hsm.Signer
	s.Folder = cmp.Or(protocol.SignerFolder(hsm.SignerFolder), hsmconfig.DefaultSignerFolder)
	s.exportCAKeys = hsm.ExportCAKeys
	if s.Socket == "" {
		return nil, fmt.Errorf("%s has no hsm.signer, so this installation runs without a separate signer", file)
	}
	if !filepath.IsAbs(s.Socket) || !filepath.IsAbs(string(s.Folder)) {
		return nil, errors.New("hsm.signer and hsm.signer_folder must begin with /")
	}

	after, err := period.Parse(cmp.Or(s.listed.Archive.After, "0s"))
	if err != nil {
		return nil, fmt.Errorf("archive.after: %w", err)
	}
	s.keepParts = journal.KeptBySigner(after.Std())
	return s, nil
}

// Check refuses settings with which the service should not start. Call it as the signer's user.
func (s *Settings) Check() error {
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
		return hsmconfig.HSM{}, unavailable("its configuration file, %s, has no HSM %.64q", s.file, name)
	}
	return s.typed(list[at], backup)
}

func (s *Settings) typed(token hsmconfig.Settings, backup bool) (hsmconfig.HSM, error) {
	if token.Profile != "" {
		if err := protocol.CheckProtected(token.Profile); err != nil {
			return hsmconfig.HSM{}, fmt.Errorf("HSM %s: profile: %w", token.Name, err)
		}
	}

	m, err := token.HSM(hsmconfig.SignerCredentials)
	if err != nil {
		return m, fmt.Errorf("HSM %s: %w", token.Name, err)
	}

	m.Backup = backup
	m.Signer = &hsmconfig.Signer{Folder: s.Folder}
	m.JournalPath = filepath.Join(s.Folder.Journals(), hsmconfig.JournalName(m.Name, backup))
	m.JournalInParts = s.listed.Archive.After != ""
	return m, m.Validate()
}
