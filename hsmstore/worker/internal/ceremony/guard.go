package ceremony

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/miekg/pkcs11"

	"chancery/admin/quorum"
	"chancery/audit/logformat"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/pintries"
	"chancery/hsmstore/protocol/spentapprovals"
	"chancery/hsmstore/protocol/statelog"
	"chancery/hsmstore/worker/internal/token"
)

// A guarded ceremony treats the server that sends and relays its commands as an intruder. This file has what it does beyond the checks of
// permission.go. A ceremony that is not guarded leaves all of it out, because its peer has the PINs.

// The commands that the server may give. Any other command is for operators only, and so is a new command until it is listed here.
var (
	// These commands try a PIN, prepare an import, test a backup, or activate an offline HSM by the officers' shares.
	withoutSignedApproval = []byte{
		protocol.CmdPINCount, protocol.CmdLogin,
		protocol.CmdImportPair, protocol.CmdImportTrial, protocol.CmdImport,
		protocol.CmdBackupFind, protocol.CmdProve, protocol.CmdTryWrap,
		protocol.CmdShareKey, protocol.CmdShare, protocol.CmdJoin, protocol.CmdNewShares, protocol.CmdRotate, protocol.CmdKeep,
	}

	// Commands in this list that change a key of the cluster also need their own act.
	withSignedApproval = []byte{
		protocol.CmdGenerate, protocol.CmdGenerateUndo, protocol.CmdImportUndo,
		protocol.CmdTransport, protocol.CmdNewKEKs, protocol.CmdImportKEKs, protocol.CmdHopPair, protocol.CmdHopImport,
		protocol.CmdWrapTest, protocol.CmdUnwrapTest, protocol.CmdWrap, protocol.CmdUnwrap,
		protocol.CmdBackupOpen, protocol.CmdBackupTest, protocol.CmdBackupDrop,
		protocol.CmdDestroy, protocol.CmdClear, protocol.CmdExport,
	}
)

// checkOffered refuses a command that the server may not give, or not now.
func (d dispatcher) checkOffered(command byte) error {
	if !d.ceremony.setup.Guarded() {
		return nil
	}

	// The server has seen the encrypted shares, so nothing is done with their PIN before it is replaced.
	replacesPIN := command == protocol.CmdNewShares || command == protocol.CmdRotate
	if d.shares.mustRotate && !replacesPIN {
		return fmt.Errorf("%w: ceremony command %d came before the PIN from the shares was replaced", quorum.ErrNotGranted, command)
	}

	if err := d.ceremony.checkStillInForce(); err != nil {
		return err
	}

	switch {
	case slices.Contains(withoutSignedApproval, command):
		return nil
	case !slices.Contains(withSignedApproval, command):
		return fmt.Errorf("%w: ceremony command %d is for an operator's command on the signer's machine", quorum.ErrNotGranted, command)
	case d.ceremony.open.SignedApproval == nil:
		return fmt.Errorf("%w: ceremony command %d needs the officers' signed approval", quorum.ErrNotGranted, command)
	}
	return nil
}

// checkStillInForce makes a signed approval expire when its request is done or the officers who gave it are replaced, even in a process
// that has already accepted it. The process of a request that has failed may still clean up.
func (c *ceremony) checkStillInForce() error {
	if c.open.SignedApproval == nil {
		return nil
	}

	a, err := statelog.Read(c.setup.Authority())
	if err != nil {
		return err
	}
	if !a.Tenure.Includes(c.open.SignedApproval.UserList.Digest()) {
		return fmt.Errorf("%w: the officers have changed since this ceremony began", quorum.ErrNotGranted)
	}

	hash := quorum.ProposalHash(c.open.SignedApproval.Proposal)
	request, err := spentapprovals.Of(c.setup.Folder).Request(hash)
	if err != nil {
		return err
	}
	if request.State == spentapprovals.Done || request.State == spentapprovals.Cancelled {
		return fmt.Errorf("%w: the audit log says that request %s is %s", quorum.ErrNotGranted, quorum.ProposalID(hash), request.State)
	}
	return nil
}

// guardedLifetime is how long a guarded ceremony may last, unless it becomes the keeper of an activation. An intruder could otherwise hold
// it open, and use its signed approval and its SO PIN or undo its keys months later.
const guardedLifetime = 2 * time.Hour

// endInTime closes the socket, which ends the process, when c.end has passed.
func (c *ceremony) endInTime() {
	for now := range time.Tick(time.Second) {
		if protocol.Expired(*c.end.Load(), now) {
			c.conn.Close()
			return
		}
	}
}

// endAt sets the time at which a guarded process exits.
func (c *ceremony) endAt(end time.Time) { c.end.Store(&end) }

// checkNewKey checks what the act of a generation leaves to the server. The key must be generated on an HSM that the act names, and a key
// that is to stay there must not be extractable.
func (c *ceremony) checkNewKey(o protocol.KeyObject) error {
	if !c.setup.Guarded() {
		return nil
	}

	if _, on, named := strings.Cut(o.Act, " on "); named && !slices.Contains(strings.Split(on, ","), c.setup.HSM) {
		return fmt.Errorf("%w: the key belongs on %s, not on %s", quorum.ErrNotGranted, on, c.setup.HSM)
	}

	hsmsOwn := o.Purpose == logformat.PurposeCheckpoint || o.Purpose == logformat.PurposeProbe
	if hsmsOwn && o.Replicable {
		return errMustStay
	}
	return c.checkNewObject(o)
}

var errMustStay = fmt.Errorf("%w: such a key must not be able to leave its HSM", quorum.ErrNotGranted)

// checkNewObject refuses a generated or imported key that could leave an HSM with native replication, or whose CKA_ID could belong to
// another key.
func (c *ceremony) checkNewObject(o protocol.KeyObject) error {
	if !c.setup.Guarded() {
		return nil
	}

	if c.setup.Native && o.Replicable {
		return errMustStay
	}
	if !o.HasOwnID() {
		return fmt.Errorf("%w: the CKA_ID %x was not made for this key", quorum.ErrNotGranted, o.ID)
	}
	return nil
}

// checkOwnName refuses an act about any HSM except the HSM that the signer has started this process for.
func (c *ceremony) checkOwnName(hsm string) error {
	if c.setup.Guarded() && hsm != c.setup.HSM {
		return fmt.Errorf("%w: this is HSM %s, and not %.64q", quorum.ErrNotGranted, c.setup.HSM, hsm)
	}
	return nil
}

// useOnce refuses an act that was already carried out on this token under the same signed approval. It is for acts whose repetition would
// make another key, destroy a copy again, or open an offline HSM again. Repeating the other acts can only leave more copies on the token.
//
// The count is kept for each HSM of each node, and starts again behind a signer that "hsm trust" has just set up. Generating a key,
// clearing a copy and splitting the first user PIN work once there. Other acts can be repeated for two hours, in which a compromised
// server can also destroy the ceremony's keys, including a new backup HSM's key, or discard the new shares of a PIN.
func (c *ceremony) useOnce(act string) error {
	if !c.setup.Guarded() {
		return nil
	}

	unlock, err := c.setup.Folder.Lock(filepath.Base(c.setup.Account()))
	if err != nil {
		return err
	}
	defer unlock()

	a, err := statelog.Read(c.setup.Account())
	if err != nil {
		return err
	}
	return a.UseOnce(c.open.SignedApproval, act)
}

// recordedLogin makes a login under the protection of package pintries, as a worker does. So however often the server asks, a wrong PIN in
// the signer's configuration file does not lock the token. info is what the token has reported just before.
func (c *ceremony) recordedLogin(user uint, info pkcs11.TokenInfo, login func() error) error {
	if !c.setup.Guarded() {
		return login()
	}

	journal, source := c.setup.Journal, c.setup.UserPIN
	if user == pkcs11.CKU_SO {
		journal, source = pintries.OfSO(journal), c.setup.SOPIN
	}

	// A PIN from shares has no source. Each attempt with one takes a quorum of officers, and [pinShares.joinShares] spares the last.
	if source.Name == "" {
		return login()
	}

	unlock, err := c.process.LockLogins()
	if err != nil {
		return err
	}
	defer unlock()

	record, err := pintries.Read(journal, token.SerialOf(info), source)
	if err != nil {
		return &protocol.Fault{Code: protocol.ExitJournal, Err: err}
	}
	if err := record.Withheld(c.setup.HSM, source, token.CountWrongPINs(info, user)); err != nil {
		return err
	}
	return record.Try(journal, source, login)
}

// vouch returns this process's voucher for a message that the server is to relay. kind says what the parts are.
func (c *ceremony) vouch(kind string, parts ...any) (*protocol.Voucher, error) {
	if !c.setup.Guarded() {
		return nil, nil
	}

	v := &protocol.Voucher{HSM: c.setup.HSM, Serial: c.serial, Role: c.setup.Role, Backup: c.setup.Backup}
	mac, err := c.macOf(v, kind, parts)
	if err != nil {
		return nil, err
	}
	v.MAC = mac
	return v, nil
}

// checkVoucher refuses a relayed message unless another process of this signer has vouched for it.
func (c *ceremony) checkVoucher(v *protocol.Voucher, kind string, parts ...any) error {
	if !c.setup.Guarded() {
		return nil
	}

	forged := fmt.Errorf("%w: the %s does not come from an HSM of this signer", quorum.ErrNotGranted, kind)
	if v == nil {
		return forged
	}
	want, err := c.macOf(v, kind, parts)
	if err != nil {
		return err
	}
	if !hmac.Equal(v.MAC, want) {
		return forged
	}
	return nil
}

// macOf returns the HMAC-SHA256 of a message and its sender, as a JSON array.
func (c *ceremony) macOf(sender *protocol.Voucher, kind string, parts []any) ([]byte, error) {
	mac := hmac.New(sha256.New, c.setup.Guard.Secret)
	if err := json.NewEncoder(mac).Encode([]any{kind, sender.HSM, sender.Serial, sender.Role, sender.Backup, parts}); err != nil {
		return nil, fmt.Errorf("encoding the %s: %w", kind, err)
	}
	return mac.Sum(nil), nil
}

// The kinds of messages that are vouched for.
const (
	transportKey = "transport key"
	hopKey       = "transport key of the target"
	wrappedKEK   = "key-encryption key"
	wrappedCopy  = "wrapped key"
)
