package evidence

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"chancery/verifier/leaf"
)

// Version is the version of the files that this program writes, and the highest that it verifies.
//
// Version 2 has added the incidents, the signers' reports, the policies, the signing limits, the HSMs' models and the witnesses.
const Version = 2

// The places of the manifest and of the export among the files.
const (
	ManifestFile = "evidence.json"
	LogFolder    = "log"
)

// maxManifest is the limit of a manifest in bytes.
const maxManifest = 64 << 20

// MaxSeed is the limit of a seed in bytes.
const MaxSeed = 200

// Manifest says what was asked for, and has the few statements that do not follow from the log. Nobody signs it: another manifest
// gives other files, which say what they are about.
type Manifest struct {
	Version      int    `json:"version"`
	From         string `json:"from"` // the first day, in UTC, as 2026-12-01
	To           string `json:"to"`   // the last day
	Seed         string `json:"seed"` // decides which certificates are in the sample
	PersonalData bool   `json:"personal_data"`
	Stated       Stated `json:"stated"`
}

// Stated is what only the server vouches for. Each table that shows it says so.
type Stated struct {
	Linter   string            `json:"linter"`           // the name and version of what linted the sample
	Findings map[uint64]string `json:"findings"`         // by the done entry of a certificate in the sample
	Accounts map[string]string `json:"service_accounts"` // names, by the digest of a credential in hex

	Devices   map[string]Device `json:"hsms,omitempty"`      // by the name of an HSM, a space and its serial number
	Witnesses []string          `json:"witnesses,omitempty"` // the names of the witnesses in the configuration file
}

// Device is what an HSM's PKCS#11 module has told the server.
type Device struct {
	Model    string `json:"model"` // with the manufacturer
	Software bool   `json:"software"`
}

// period returns the first instant of the period, and the first after it.
func (m Manifest) period() (from, until time.Time, err error) {
	from, err = time.Parse(time.DateOnly, m.From)
	if err != nil {
		return from, until, fmt.Errorf("the first day, %.40q, is not a date", m.From)
	}

	last, err := time.Parse(time.DateOnly, m.To)
	if err != nil {
		return from, until, fmt.Errorf("the last day, %.40q, is not a date", m.To)
	}

	return from, last.AddDate(0, 0, 1), nil
}

func (m Manifest) encode() ([]byte, error) {
	text, err := json.Marshal(m, json.Deterministic(true), jsontext.WithIndent(" "), jsontext.AllowInvalidUTF8(true))
	return append(text, '\n'), err
}

func readManifest(files fs.FS) (Manifest, error) {
	f, err := files.Open(ManifestFile)
	if err != nil {
		return Manifest{}, err
	}
	defer f.Close()

	text, err := io.ReadAll(io.LimitReader(f, maxManifest+1))
	if err != nil {
		return Manifest{}, fmt.Errorf("%s: %w", ManifestFile, err)
	}

	m, err := parseManifest(text)
	if err != nil {
		return Manifest{}, fmt.Errorf("%s: %w", ManifestFile, err)
	}
	return m, nil
}

func parseManifest(text []byte) (Manifest, error) {
	if len(text) > maxManifest {
		return Manifest{}, fmt.Errorf("it has more than %d bytes", maxManifest)
	}

	// The other JSON members of a later version may have other types.
	var head struct {
		Version int `json:"version"`
	}
	if err := json.Unmarshal(text, &head); err != nil {
		return Manifest{}, err
	}
	if head.Version > Version {
		return Manifest{}, fmt.Errorf("version %d is %w; the evidence is NOT verified: use a newer chancery-verify",
			head.Version, leaf.ErrNewer)
	}

	var m Manifest
	if err := json.Unmarshal(text, &m, json.RejectUnknownMembers(true)); err != nil {
		return Manifest{}, err
	}
	return m, m.validate()
}

func (m Manifest) validate() error {
	if m.Version < 1 {
		return errors.New("it has no version")
	}
	if m.Seed == "" || len(m.Seed) > MaxSeed {
		return fmt.Errorf("the seed must have 1 to %d bytes", MaxSeed)
	}

	_, _, err := m.period()
	return err
}
