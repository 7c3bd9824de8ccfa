package statelog

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/admin/signlimit"
	"chancery/hsmstore/protocol"
	"chancery/internal/safefile"
)

// signingLimitsFile has the signing limits of a signer's node, beside its state log. It is replaced as a whole, so a reader sees all of a
// change or none of it. Its name begins like the names of all files that belong to one audit log, which a restore sets aside.
const signingLimitsFile = "hsm-signer.ceilings"

// recordSigningLimits records the signing limits in the terms of a verified resolution.
func (a *Account) recordSigningLimits(action string, parameters []byte) error {
	t, err := approvalterms.Of(action, parameters)
	if err != nil {
		return fmt.Errorf("%w: %w", quorum.ErrNotGranted, err)
	}
	return a.changeSigningLimits(t.SigningLimits)
}

// recordFirstSigningLimits records the signing limits of a delivery, if it has any. Entry 0 must name them.
func (a *Account) recordFirstSigningLimits(d protocol.Delivery) error {
	if len(d.FirstSigningLimits) > 0 && !slices.Contains(d.Genesis, quorum.FirstSigningLimitsAct(d.FirstSigningLimits.Digest())) {
		return fmt.Errorf("%w: entry 0 does not name these signing limits", quorum.ErrNotGranted)
	}
	return a.changeSigningLimits(d.FirstSigningLimits)
}

// changeSigningLimits passes over entries that are not newer than the signer's own. So repeating it changes nothing, and neither does an
// old resolution.
func (a *Account) changeSigningLimits(change signlimit.Entries) error {
	if len(change) == 0 {
		return nil
	}

	c := &SigningLimits{path: filepath.Join(filepath.Dir(a.path), signingLimitsFile)}
	defer c.Close()
	now, _, err := c.Current()
	if err != nil {
		return err
	}

	// A new file would have the first signing limits or this change, and none of the changes between them.
	if now == signlimit.Nothing && a.HasSigningLimits {
		return fmt.Errorf("%w: %s is lost; stop the signer, move only %s away, and run chancery hsm trust",
			protocol.ErrSigner, c.path, a.path)
	}

	text, err := json.Marshal(now.Entries().With(change), json.Deterministic(true))
	if err != nil {
		return fmt.Errorf("encoding the signing limits: %w", err)
	}
	if err := safefile.Write(c.path, text, protocol.SharedMode); err != nil {
		return fmt.Errorf("writing the signing limits: %w", err)
	}

	if a.HasSigningLimits {
		return nil
	}
	a.HasSigningLimits = true
	return a.Append("ceilings")
}

// SigningLimits follows the signing limits of a signer. It is safe for concurrent use.
type SigningLimits struct {
	path string
	// optional is set at the server's child until it gets its first signing limits. A CA from a release without limits must keep serving
	// until its officers have approved some.
	optional bool

	mu sync.Mutex
	// The file that was read stays open. So no later file can get its inode, and pass for it.
	file *os.File
	info fs.FileInfo
	set  *signlimit.Set
}

// SigningLimitsOf returns the signing limits in a signer's folder.
func SigningLimitsOf(folder protocol.SignerFolder) *SigningLimits {
	c := &SigningLimits{path: filepath.Join(folder.Journals(), signingLimitsFile)}
	if folder.IsChild() {
		a, err := Read(folder.Authority())
		c.optional = err == nil && !a.HasSigningLimits
	}
	return c
}

// Current returns the signing limits that are in force at this moment, and since when. Until there are any, a separate signer allows
// nothing, and the server's child has the nil set.
func (c *SigningLimits) Current() (set *signlimit.Set, since time.Time, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	info, err := os.Stat(c.path)
	if errors.Is(err, fs.ErrNotExist) && c.set == nil {
		if c.optional {
			return nil, since, nil
		}
		return signlimit.Nothing, since, nil
	}
	if err == nil && !os.SameFile(info, c.info) {
		err = c.read()
	}
	if err != nil {
		return nil, since, fmt.Errorf("reading the signing limits: %w; restore the file, never delete it", err)
	}
	return c.set, c.info.ModTime(), nil
}

func (c *SigningLimits) read() error {
	file, err := os.Open(c.path)
	if err != nil {
		return err
	}

	info, err := file.Stat()
	if err != nil {
		return errors.Join(err, file.Close())
	}
	set, err := readSigningLimits(file)
	if err != nil {
		return errors.Join(fmt.Errorf("%s: %w", c.path, err), file.Close())
	}

	c.file.Close() // the file is nil at first
	c.file = file
	c.info = info
	c.set = set
	return nil
}

func readSigningLimits(r io.Reader) (*signlimit.Set, error) {
	var entries signlimit.Entries
	if err := json.UnmarshalRead(r, &entries, json.RejectUnknownMembers(true)); err != nil {
		return nil, err
	}
	if len(entries) == 0 {
		return nil, errors.New("it is empty")
	}
	return signlimit.NewSet(entries)
}

// Close releases the file.
func (c *SigningLimits) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.file.Close()
	c.info = nil
}
