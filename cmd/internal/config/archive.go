package config

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"chancery/audit/archive"
	"chancery/internal/egress"
	"chancery/internal/exit"
	"chancery/internal/period"
	"chancery/ops/backup/sets"
	"chancery/ops/publish"
)

// ArchiveConfig says where old history goes, and when.
type ArchiveConfig struct {
	// After is how long history stays in the database, at least `1d`. Without this setting, nothing more is archived.
	After string `yaml:"after,omitempty"`

	// Folder is the directory of the archive, which must exist.
	Folder string `yaml:"folder,omitempty"`

	// S3 is a bucket of S3 or a compatible store, instead of `folder`.
	S3 *S3Config `yaml:"s3,omitempty"`

	// AllowNetworks lists the special-purpose networks, such as loopback or link-local, in which the bucket may be.
	AllowNetworks []string `yaml:"allow_networks,omitempty"`

	copies []archive.Store
}

// Place names the folder, or the bucket with its prefix.
func (c *ArchiveConfig) Place() string {
	if c.S3 == nil {
		return c.Folder
	}
	return strings.Join([]string{c.S3.Endpoint, c.S3.Bucket, c.S3.Prefix}, "/")
}

// Retention returns the typed form of after; 0 if it is not set.
func (c *ArchiveConfig) Retention() (time.Duration, error) {
	if c.After == "" {
		return 0, nil
	}

	after, err := period.Parse(c.After)
	if err != nil {
		return 0, fmt.Errorf("archive.after: %w", err)
	}
	if after <= 0 {
		return 0, errors.New("archive.after: it must be above zero; leave it out to archive nothing more")
	}

	return after.Std(), nil
}

func (c *ArchiveConfig) check() error {
	after, err := c.Retention()
	switch {
	case err != nil:
		return err
	case c.Folder != "" && c.S3 != nil:
		return errors.New("archive: give either folder or s3")
	case after > 0 && c.Folder == "" && c.S3 == nil:
		return errors.New("archive.after: also say where history goes, with archive.folder or archive.s3")
	case c.Folder != "" && !filepath.IsAbs(c.Folder):
		return fmt.Errorf("archive.folder: %q must begin with /", c.Folder)
	}

	if _, err := networksAt("archive.allow_networks", c.AllowNetworks); err != nil {
		return err
	}

	_, err = c.place(&egress.Guard{})
	return err
}

// MinRetention is the shortest archive.after in production. Only the build for fault injection lowers it.
var MinRetention = 24 * time.Hour

// CheckProduction refuses a time that only dev may have.
func (c *ArchiveConfig) CheckProduction() error {
	if after, _ := c.Retention(); after > 0 && after < MinRetention {
		return exit.Errorf(exit.Config, "config: archive.after: %s is less than a day; m stands for minutes, so write three months as 90d",
			c.After)
	}
	return nil
}

// Risk says what is wrong with the folder on this machine, though a server starts with it, or "".
func (c *ArchiveConfig) Risk() string {
	if c.Folder == "" {
		return ""
	}

	var disk unix.Statfs_t
	if err := unix.Statfs(c.Folder+"/", &disk); err != nil { // with the slash, a file fails too
		return fmt.Sprintf("archive.folder %q cannot be used: %v", c.Folder, err)
	}
	if disk.Type == unix.TMPFS_MAGIC || disk.Type == unix.OVERLAYFS_SUPER_MAGIC {
		return fmt.Sprintf("archive.folder %q is in memory or in a container's own layer; "+
			"old history would be lost with it",
			c.Folder)
	}

	return ""
}

// place returns the folder or the bucket, or nil.
func (c *ArchiveConfig) place(g *egress.Guard) (sets.Place, error) {
	if c.Folder == "" && c.S3 == nil {
		return nil, nil
	}

	d, err := DestinationConfig{Folder: c.Folder, S3: c.S3}.open(g)
	if err != nil {
		return nil, fmt.Errorf("archive.%w", err)
	}
	return d.Place, nil
}

// UseCopies has these settings and their later copies read from backups whatever the archive lacks.
func (c *ArchiveConfig) UseCopies(copies []sets.Place) {
	c.copies = nil
	for _, place := range copies {
		c.copies = append(c.copies, place)
	}
}

// bucket is an [archive.Store] and a [sets.Place]. Neither replaces a file.
type bucket struct{ *publish.S3 }

func (b bucket) Put(ctx context.Context, name string, data []byte) error {
	return b.Create(ctx, publish.File{Name: name, Bytes: data})
}

func (b bucket) Get(ctx context.Context, name string) ([]byte, error) {
	data, err := b.S3.Get(ctx, name)
	if errors.Is(err, publish.ErrAbsent) {
		return nil, fs.ErrNotExist
	}
	return data, err
}

// ArchivePlace returns the archive's folder or bucket, or nil. The bucket is reached as all other hosts are.
func (c *Config) ArchivePlace(network *egress.Network) (sets.Place, error) {
	g, err := Guard(network, "archive.allow_networks", c.Archive.AllowNetworks)
	if err != nil {
		return nil, err
	}
	return c.Archive.place(g)
}

// OpenArchive returns the archive. Without a folder or bucket, every read of it says so.
func (c *Config) OpenArchive(network *egress.Network) (*archive.Archive, error) {
	place, err := c.ArchivePlace(network)
	if err != nil {
		return nil, err
	}
	return archive.New(place, c.Archive.copies...), nil
}
