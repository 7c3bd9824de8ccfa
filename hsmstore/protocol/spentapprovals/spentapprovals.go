// Package spentapprovals keeps what a signer must remember in order to evaluate signed approvals: which requests are in force
// (requests.go), which approvals are spent, and which keys are its own.
//
// All this is kept for the whole node, because the workers of all HSMs must know it. It is in files that the signer writes and the server
// can read. They are not lines of the node's state log, since the state log is read as a whole, and one release can have ten thousand
// signatures.
//
// A record must not be deleted until it is eight days old, because its approval may be valid until then.
//
// # What signed approvals do not prevent
//
// An attacker in the server can still:
//
//   - Spend an approval so that the legitimate attempt fails, or use it on a second node before the audit log has its first result.
//   - Choose or omit the serial number, key identifiers, and CRL and issuer URLs of an approved certificate.
//   - Choose the key version of an approved signature, the certificate that it names, and its time between the request and now.
//   - Choose the subject attributes other than the CN and email address, and the beginning of the URI, in a certificate for one of the
//     signer's own keys. A separate key named release.v2 can get the names of the key release.
//   - Have an OpenPGP key sign any user ID and key.
//   - Claim that the server has checked a release's files, or that two builders agree, because only the server sees these.
package spentapprovals

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/admin/signlimit"
	"chancery/audit/logformat"
	"chancery/hsmstore/protocol"
	"chancery/internal/safefile"
)

// ErrSpent means that a certificate or a signature of a request was made with other bytes.
var ErrSpent = errors.New("the signed approval was already used for another message")

// Records are the records of one signer. They are safe for concurrent use, also by several processes.
type Records struct{ signer protocol.SignerFolder }

// Of returns the records in a signer's folder.
func Of(folder protocol.SignerFolder) Records { return Records{folder} }

// folder has a name like the names of all files that belong to one audit log, which a restore sets aside.
func (r Records) folder() string { return filepath.Join(r.signer.Journals(), "hsm-signer.warrants") }

func (r Records) path(kind string, hash [32]byte) string {
	return filepath.Join(r.folder(), kind+"-"+quorum.HexHash(hash))
}

// A request has one file, with a slot for each index:
//
//	SHA-256 of the message ‖ the time that it claims, in seconds since 1970, u64 ‖ zeros
//
// A slot that is all zeros, or beyond the end, is not spent. No slot crosses a sector, so a power cut cannot tear one.
const slotSize = 64

// Spent returns how a certificate or a signature of a request was used, or nil if it was not.
func (r Records) Spent(request [32]byte, index int64) (*approvalterms.Use, error) {
	file, err := os.Open(r.path("spent", request))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("reading which signed approvals are used: %w", err)
	}
	defer file.Close()

	var slot [slotSize]byte
	if _, err := file.ReadAt(slot[:], index*slotSize); err != nil && err != io.EOF {
		return nil, fmt.Errorf("reading which signed approvals are used: %w", err)
	}
	if slot == [slotSize]byte{} {
		return nil, nil
	}

	use := &approvalterms.Use{Request: request, Index: index, Message: [32]byte(slot[:32])}
	if seconds := binary.BigEndian.Uint64(slot[32:]); seconds != 0 {
		use.Claimed = time.Unix(int64(seconds), 0).UTC()
	}
	return use, nil
}

// CheckUnspent returns [ErrSpent] if the use was spent on another message. The same one may be signed again, as failover and the
// resumption after a crash need.
func (r Records) CheckUnspent(use approvalterms.Use) error {
	earlier, err := r.Spent(use.Request, use.Index)
	if err != nil {
		return err
	}
	if earlier != nil && earlier.Message != use.Message {
		return fmt.Errorf("request %s: %w", quorum.ProposalID(use.Request), ErrSpent)
	}
	return nil
}

// Spend is [Records.CheckUnspent], and has flushed the use to disk when it returns nil.
func (r Records) Spend(use approvalterms.Use) error {
	unlock, err := r.lock()
	if err != nil {
		return err
	}
	defer unlock()

	if err := r.CheckUnspent(use); err != nil {
		return err
	}

	// The same message is written again, because a process may have died before it had flushed it.
	if err := r.write(use); err != nil {
		return fmt.Errorf("recording the use of a signed approval: %w", err)
	}
	return nil
}

// SpendElsewhere records a use that the audit log has, unless the signer has spent that approval itself.
func (r Records) SpendElsewhere(use approvalterms.Use) error {
	if earlier, err := r.Spent(use.Request, use.Index); err != nil || earlier != nil {
		return err
	}
	if err := r.Spend(use); !errors.Is(err, ErrSpent) {
		return err
	}
	return nil
}

func (r Records) write(use approvalterms.Use) error {
	var slot [slotSize]byte
	copy(slot[:], use.Message[:])
	if !use.Claimed.IsZero() {
		binary.BigEndian.PutUint64(slot[32:], uint64(use.Claimed.Unix()))
	}

	path := r.path("spent", use.Request)
	if err := protocol.Share(path); err != nil {
		return err
	}
	if err := safefile.Overwrite(path, slot[:], use.Index*slotSize); err != nil {
		return err
	}
	return safefile.SyncFolderStrictly(r.folder())
}

// lock keeps all other writers out, and creates the folder if it is missing.
func (r Records) lock() (unlock func(), err error) {
	unlock, err = r.signer.Lock("warrants")
	if err != nil {
		return nil, err
	}

	if err := r.createFolder(); err != nil {
		unlock()
		return nil, fmt.Errorf("creating the folder of the signed approvals: %w", err)
	}
	return unlock, nil
}

// createFolder gives the group its rights last, since the umask has taken them. So a folder that has them is durable.
func (r Records) createFolder() error {
	const mode = 0o750
	if info, err := os.Stat(r.folder()); err == nil && info.Mode().Perm()&mode == mode {
		return nil
	}

	if err := os.MkdirAll(r.folder(), 0o700); err != nil {
		return err
	}
	if err := safefile.SyncFolderStrictly(r.signer.Journals()); err != nil {
		return err
	}
	return os.Chmod(r.folder(), mode)
}

// OwnKey is a [signlimit.OwnKeys]. A record that cannot be read counts as absent, and the key's next proof replaces it.
func (r Records) OwnKey(spki [32]byte) (signlimit.OwnKey, bool) {
	text, err := os.ReadFile(r.path("key", spki))
	if err != nil {
		return signlimit.OwnKey{}, false
	}

	purpose, name, _ := strings.Cut(strings.TrimSuffix(string(text), "\n"), " ")
	id, err := logformat.ParsePurpose(purpose)
	return signlimit.OwnKey{Name: name, Purpose: id}, err == nil
}

// RecordOwnKey records a key whose signature a worker has verified. spki is the SHA-256 of its SPKI.
func (r Records) RecordOwnKey(spki [32]byte, key signlimit.OwnKey) error {
	if recorded, known := r.OwnKey(spki); known && recorded == key {
		return nil
	}

	unlock, err := r.lock()
	if err != nil {
		return err
	}
	defer unlock()

	if err := safefile.Write(r.path("key", spki), fmt.Appendf(nil, "%s %s\n", key.Purpose, key.Name), protocol.SharedMode); err != nil {
		return fmt.Errorf("recording key %s as the signer's: %w", key.Name, err)
	}
	return nil
}
