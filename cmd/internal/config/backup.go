package config

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"chancery/internal/disks"
	"chancery/internal/egress"
	"chancery/internal/period"
	"chancery/internal/textfile"
	"chancery/ops/backup/sets"
)

// BackupConfig says where the daily backup of the database and the journals goes.
type BackupConfig struct {
	// EncryptTo lists the recovery keys that can decrypt a backup: the `.pub` files from `chancery backup new-key`, or age public keys.
	EncryptTo []string `yaml:"encrypt_to,omitempty"`

	// To lists the destinations of backups.
	To []DestinationConfig `yaml:"to,omitempty"`

	// Keep is how long a directory keeps a backup. The latest seven backups always stay, and nothing is deleted from a bucket. Default:
	// `30d`.
	Keep string `yaml:"keep,omitempty"`

	// WorkDir holds a copy of the database while a backup is written. By default the copy is beside a SQLite database, or else in
	// `TMPDIR`.
	WorkDir string `yaml:"work_dir,omitempty"`

	// AllowNetworks lists the special-purpose networks, such as loopback or link-local, in which a bucket may be.
	AllowNetworks []string `yaml:"allow_networks,omitempty"`

	// External states that other tools back up the database and the journals, so that `chancery status` does not ask for `backup.to`.
	// Default: `false`.
	External bool `yaml:"external,omitempty"`
}

// DestinationConfig is a folder or a bucket.
type DestinationConfig struct {
	// Name is the name of the destination in messages and metrics.
	Name string `yaml:"name"`

	// Folder is a directory, which must exist.
	Folder string `yaml:"folder,omitempty"`

	// S3 is a bucket, instead of `folder`. It must allow writing, reading and listing.
	S3 *S3Config `yaml:"s3,omitempty"`

	// CopiedElsewhere states that your own tools continuously copy `folder` to another machine. Without it, a directory on the CA's own
	// disk does not count as a backup.
	CopiedElsewhere bool `yaml:"copied_elsewhere,omitempty"`
}

const defaultKeep = 30 * 24 * time.Hour

// Retention returns the typed form of keep.
func (c *BackupConfig) Retention() (time.Duration, error) {
	if c.Keep == "" {
		return defaultKeep, nil
	}

	keep, err := period.Parse(c.Keep)
	if err != nil {
		return 0, fmt.Errorf("backup.keep: %w", err)
	}
	if keep.Std() < sets.Interval {
		return 0, fmt.Errorf("backup.keep: %s is less than a day; m stands for minutes, so write three months as 90d", c.Keep)
	}
	return keep.Std(), nil
}

// check does not read the files of keys, so that a CA starts and can be recovered without them.
func (c *BackupConfig) check() error {
	hasDetails := len(c.EncryptTo) > 0 || c.Keep != "" || c.WorkDir != ""
	switch {
	case len(c.To) == 0 && hasDetails:
		return errors.New("backup.to is missing; name a folder or a bucket for the backups")
	case len(c.To) > 0 && len(c.EncryptTo) == 0:
		return errors.New("backup.encrypt_to is missing; name the .pub file of chancery backup new-key")
	case c.WorkDir != "" && !filepath.IsAbs(c.WorkDir):
		return fmt.Errorf("backup.work_dir: %q must begin with /", c.WorkDir)
	}

	for i, key := range c.EncryptTo {
		if filepath.IsAbs(key) {
			continue
		}
		if _, err := sets.ParsePublicKeys(key); err != nil {
			return fmt.Errorf("backup.encrypt_to[%d] is not a path that begins with /, and %w", i, err)
		}
	}

	if _, err := c.Retention(); err != nil {
		return err
	}
	if _, err := networksAt("backup.allow_networks", c.AllowNetworks); err != nil {
		return err
	}
	_, err := c.destinations(&egress.Guard{})
	return err
}

// Keys reads the keys of encrypt_to.
func (c *BackupConfig) Keys() (keys sets.Keys, err error) {
	for i, entry := range c.EncryptTo {
		text := entry
		if filepath.IsAbs(entry) {
			if text, err = ReadKeyFile(entry); err != nil {
				return keys, fmt.Errorf("backup.encrypt_to[%d]: %w", i, err)
			}
		}

		parsed, err := sets.ParsePublicKeys(text)
		if err != nil {
			return keys, fmt.Errorf("backup.encrypt_to[%d]: %w", i, err)
		}
		keys.Recipients = append(keys.Recipients, parsed...)
		keys.Text += text + "\n"
	}
	return keys, nil
}

// Risks say why no backup could be written on this machine, though a server starts.
func (c *BackupConfig) Risks() (out []string) {
	if _, err := c.Keys(); err != nil {
		out = append(out, err.Error())
	}
	for i, d := range c.To {
		if _, err := os.Stat(d.Folder + "/"); err != nil { // with the slash, a file fails too
			out = append(out, fmt.Sprintf("backup.to[%d] (%s): folder %q cannot be used: %v", i, d.Name, d.Folder, errors.Unwrap(err)))
		}
	}
	return out
}

// BackupDestinations returns the typed form of backup.to. Buckets are reached as all other hosts are.
func (c *Config) BackupDestinations(network *egress.Network) ([]sets.Destination, error) {
	g, err := Guard(network, "backup.allow_networks", c.Backup.AllowNetworks)
	if err != nil {
		return nil, err
	}

	destinations, err := c.Backup.destinations(g)
	for i := range destinations {
		destinations[i].SameDisk = func() (bool, error) { return c.isOnOwnDisk(c.Backup.To[i]) }
	}
	return destinations, err
}

// isOnOwnDisk reports whether a destination would be lost with this node.
func (c *Config) isOnOwnDisk(d DestinationConfig) (bool, error) {
	if d.Folder == "" || d.CopiedElsewhere {
		return false, nil
	}
	return disks.LostWith(d.Folder, c.OwnFolders()...)
}

// BacksUpToOwnDisk reports whether there are backups, and all of them would be lost with this node.
func (c *Config) BacksUpToOwnDisk() bool {
	isElsewhere := func(d DestinationConfig) bool {
		lost, _ := c.isOnOwnDisk(d) // [BackupConfig.Risks] reports a folder that is missing
		return !lost
	}
	return len(c.Backup.To) > 0 && !c.Backup.External && !slices.ContainsFunc(c.Backup.To, isElsewhere)
}

// OwnFolders returns a folder on each disk whose loss is the loss of this node.
func (c *Config) OwnFolders() []string {
	folders := []string{"/", filepath.Dir(c.Ledger.Journal), c.WorkerFolder()}
	if file, ok := strings.CutPrefix(c.Database, "sqlite:"); ok {
		folders = append(folders, filepath.Dir(file))
	}
	return folders
}

func (c *BackupConfig) destinations(g *egress.Guard) (out []sets.Destination, err error) {
	for i, d := range c.To {
		at := fmt.Sprintf("backup.to[%d] (%s)", i, d.Name)
		taken := slices.ContainsFunc(out, func(other sets.Destination) bool { return other.Name == d.Name })
		if !shortName(d.Name) || taken {
			return nil, fmt.Errorf("%s: name must be a short, unique word", at)
		}

		destination, err := d.open(g)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", at, err)
		}
		out = append(out, destination)
	}
	return out, nil
}

func (d DestinationConfig) open(g *egress.Guard) (sets.Destination, error) {
	switch {
	case (d.Folder == "") == (d.S3 == nil):
		return sets.Destination{}, errors.New("give either folder or s3")
	case d.S3 == nil && !filepath.IsAbs(d.Folder):
		return sets.Destination{}, fmt.Errorf("folder: %q must begin with /", d.Folder)
	case d.S3 == nil:
		return sets.Destination{Name: d.Name, Address: d.Folder, Place: sets.InFolder(d.Folder)}, nil
	case d.CopiedElsewhere:
		return sets.Destination{}, errors.New("copied_elsewhere is for a folder; a bucket always counts")
	}

	target, err := d.S3.open(g)
	if err != nil {
		return sets.Destination{}, err
	}
	address := strings.Join([]string{d.S3.Endpoint, d.S3.Bucket, d.S3.Prefix}, "/")
	return sets.Destination{Name: d.Name, Address: address, Place: bucket{target}}, nil
}

// BackupWorkDir returns where the database is copied to while a set is written. The copy is in clear, so it stays beside a SQLite
// database.
func (c *Config) BackupWorkDir() string {
	if c.Backup.WorkDir != "" {
		return c.Backup.WorkDir
	}
	if file, ok := strings.CutPrefix(c.Database, "sqlite:"); ok {
		return filepath.Dir(file)
	}
	return os.TempDir()
}

// ManifestDir returns the folder of the daily manifests, or "" if none are written. Sets need them, so they are then kept beside the
// journals unless hsm.backup_dir says where.
func (c *Config) ManifestDir() string {
	if c.HSM.BackupDir == "" && len(c.Backup.To) > 0 {
		return c.DefaultManifestDir()
	}
	return c.HSM.BackupDir
}

// DefaultManifestDir is on the disk that is to outlive the machine.
func (c *Config) DefaultManifestDir() string {
	return filepath.Join(filepath.Dir(c.Ledger.Journal), "manifests")
}

// ReadKeyFile returns the text of a file with recovery keys or their public halves.
func ReadKeyFile(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()

	text, err := io.ReadAll(textfile.Lines(io.LimitReader(f, maxConfig)))
	return string(text), err
}
