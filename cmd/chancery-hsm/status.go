package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/follower"
	"chancery/hsmstore/protocol/refusals"
	"chancery/hsmstore/protocol/statelog"
	"chancery/hsmstore/worker/service"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
)

// status prints what the signer's own files say. It asks no server, so an intruder there cannot change what it shows.
func status(settings *service.Settings) error {
	if err := becomeOwner(settings.Folder); err != nil {
		return err
	}

	a, err := statelog.Read(settings.Folder.Authority())
	if err != nil {
		return err
	}
	fingerprint, err := fingerprintOf(settings.Folder)
	if err != nil {
		return err
	}
	refused, err := refusals.Read(settings.Folder)
	if err != nil {
		return err
	}

	signingLimits, _, err := statelog.SigningLimitsOf(settings.Folder).Current()
	if err != nil {
		return err
	}

	log, err := readLogState(settings.Folder)
	if err != nil {
		return err
	}

	unanswered := protocol.Ping(settings.Socket)
	_, ofOtherVersion := errors.AsType[*protocol.Fault](unanswered)
	running := unanswered == nil || ofOtherVersion
	state := "running"
	if !running {
		state = "not running"
	}

	fmt.Printf("Service      %s\n", state)
	fmt.Printf("Fingerprint  %s\n", fingerprint)
	fmt.Printf("Audit log ID %s\n", cmp.Or(a.Ledger, "none"))
	fmt.Printf("Officers     %s\n", cmp.Or(a.UserList, "none"))
	fmt.Printf("Limits       %s\n", cmp.Or(signingLimits.Entries().Digest(), "none"))
	log.print()
	printRefusals(refused)

	damaged := damagedJournal(settings.Folder)

	switch {
	case len(log.missing) > 0:
		return exit.Errorf(exit.Verify, "the audit log lacks key uses, so the server may have an intruder, and the signer signs only CRLs "+
			"and checkpoints; stop the server, and run: sudo chancery audit revoke-missing")
	case refused.Count > 0:
		return exit.Errorf(exit.Verify, "the signer has refused the server, which may have an intruder; "+
			"once you know the cause: chancery-hsm acknowledge")
	case damaged != nil:
		return exit.Errorf(exit.Verify, "%w; %s", damaged, journal.Remedy)
	case a.Ledger == "":
		return exit.Errorf(exit.Config, "%s", statelog.NoLedger)
	case !running && settings.Folder.IsChild():
		return exit.Errorf(exit.Unavailable, "nothing answers at %s; start the server, which starts this signer", settings.Socket)
	case !running:
		return exit.Errorf(exit.Unavailable, "nothing answers at %s; start or restart the service chancery-hsm", settings.Socket)
	case len(log.overdue) > 0:
		return exit.Errorf(exit.Unavailable, "the signer is waiting for the audit log, and signs only CRLs and checkpoints until then; "+
			"start the server. If it has not crashed, assume an intruder")
	case ofOtherVersion:
		return exit.Errorf(exit.Unavailable, "the service has a different version from this program; restart chancery-hsm and chancery")
	}
	return nil
}

// damagedJournal returns the damage that would keep a worker from starting, or nil.
func damagedJournal(folder protocol.SignerFolder) error {
	paths, _ := journal.InFolder(folder.Journals()) // the files that status has read before are in that folder
	for _, path := range paths {
		if err := journal.NewUses(path).Read(nil); errors.Is(err, journal.ErrDamaged) {
			return err
		}
	}
	return nil
}

// acknowledge prints the refusals as it forgets them, so that a refusal which came after the operator's last check is not lost.
func acknowledge(settings *service.Settings) error {
	if err := becomeOwner(settings.Folder); err != nil {
		return err
	}

	missing, err := follower.Acknowledge(settings.Folder)
	if err != nil {
		return err
	}
	refused, err := refusals.Acknowledge(settings.Folder)
	if err != nil {
		return err
	}

	if len(missing) > 0 {
		printUses("Missing", missing)
		fmt.Println("The signer signs again. If you have not done so, revoke these: sudo chancery audit revoke-missing")
	}
	printRefusals(refused)
	if refused.Count > 0 {
		fmt.Println("These alarms are acknowledged.")
	}
	return nil
}

// logState is how far the signer has followed the audit log, and what it has not found there.
type logState struct {
	position         *follower.Position // nil: it has not started
	missing, overdue []journal.Use
}

func readLogState(folder protocol.SignerFolder) (s logState, err error) {
	s.position, err = follower.Read(folder)
	if errors.Is(err, follower.ErrNotStarted) {
		return s, nil
	}
	if err != nil {
		return s, err
	}

	missing, acknowledged, err := follower.Missing(folder)
	if err != nil {
		return s, err
	}
	s.missing = missing[acknowledged:]

	if follower.IsOverdue(folder) {
		err = s.position.Unconfirmed(folder, func(_ uint64, u journal.Use) { s.overdue = append(s.overdue, u) })
	}
	return s, err
}

func (s logState) print() {
	if s.position == nil {
		fmt.Println("Audit log    not read yet")
		return
	}

	fmt.Printf("Audit log    %d entries read, root %s\n", s.position.Tree.Size, s.position.Tree.Root())
	fmt.Printf("Key uses     %d found in the audit log\n", s.position.Confirmed)
	printUses("Missing", s.missing)
	printUses("Overdue", s.overdue)
}

// maxPrinted keeps a flood of uses from hiding the rest of the status.
const maxPrinted = 50

func printUses(label string, uses []journal.Use) {
	if len(uses) == 0 {
		return
	}

	fmt.Printf("%-12s %d\n", label, len(uses))
	for _, u := range uses[:min(len(uses), maxPrinted)] {
		printUse(os.Stdout, "  ", u)
	}
	if len(uses) > maxPrinted {
		fmt.Println("  … chancery audit revoke-missing lists all of them")
	}
}

func printRefusals(r refusals.Record) {
	if r.Count == 0 {
		fmt.Println("Refusals     none")
		return
	}

	fmt.Printf("Refusals     %d, the last at %s\n", r.Count, r.Last.Format(time.RFC3339))
	for _, one := range r.Listed {
		fmt.Printf("  %s  %s  %s\n", one.Time.Format(time.RFC3339), cmp.Or(one.HSM, "-"), plaintext.Visible(one.Reason))
	}
}

func fingerprintOf(folder protocol.SignerFolder) (string, error) {
	identity, err := service.Identity(folder)
	if err != nil {
		return "", err
	}
	_, spki, err := protocol.ParseIdentity(identity)
	if err != nil {
		return "", err
	}
	return protocol.SignerFingerprint(spki), nil
}

// becomeOwner has root continue as the signer's user, who must own whatever the command creates. Any other user is refused.
func becomeOwner(folder protocol.SignerFolder) error {
	var st syscall.Stat_t
	if err := syscall.Stat(folder.Path(), &st); err != nil {
		return exit.Errorf(exit.Config, "config: hsm.signer_folder: %s: %w", folder.Path(), err)
	}

	if os.Geteuid() == 0 {
		if err := errors.Join(syscall.Setgroups(nil), syscall.Setgid(int(st.Gid)), syscall.Setuid(int(st.Uid))); err != nil {
			return fmt.Errorf("switching to the owner of %s: %w", folder.Path(), err)
		}
	}
	if syscall.Access(folder.Path(), unix.W_OK) != nil {
		return exit.Errorf(exit.Usage, "only root and the signer's user can run this command; use sudo")
	}
	return folder.Create()
}
