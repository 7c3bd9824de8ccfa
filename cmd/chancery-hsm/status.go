package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"chancery/hsmstore/protocol"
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

	unanswered := protocol.Ping(settings.Socket)
	_, ofOtherVersion := errors.AsType[*protocol.Fault](unanswered)
	running := unanswered == nil || ofOtherVersion
	state := "running"
	if !running {
		state = "not running"
	}

	fmt.Printf("Service      %s\n", state)
	fmt.Printf("Fingerprint  %s\n", fingerprint)
	fmt.Printf("Ledger ID    %s\n", cmp.Or(a.Ledger, "none"))
	fmt.Printf("Officers     %s\n", cmp.Or(a.UserList, "none"))
	fmt.Printf("Ceilings     %s\n", cmp.Or(signingLimits.Entries().Digest(), "none"))
	printRefusals(refused)

	switch {
	case refused.Count > 0:
		return exit.Errorf(exit.Verify, "the signer has refused the server, which may have an intruder; "+
			"once you know the cause: chancery-hsm acknowledge")
	case a.Ledger == "":
		return exit.Errorf(exit.Config, "%s", statelog.NoLedger)
	case !running:
		return exit.Errorf(exit.Unavailable, "nothing answers at %s; start or restart the service chancery-hsm", settings.Socket)
	case ofOtherVersion:
		return exit.Errorf(exit.Unavailable, "the service has a different version from this program; restart chancery-hsm and chancery")
	}
	return nil
}

// acknowledge prints the refusals as it forgets them, so that a refusal which came after the operator's last check is not lost.
func acknowledge(settings *service.Settings) error {
	if err := becomeOwner(settings.Folder); err != nil {
		return err
	}

	refused, err := refusals.Acknowledge(settings.Folder)
	if err != nil {
		return err
	}
	printRefusals(refused)
	return nil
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
	if err := syscall.Stat(string(folder), &st); err != nil {
		return exit.Errorf(exit.Config, "config: hsm.signer_folder: %s: %w", folder, err)
	}

	if os.Geteuid() == 0 {
		if err := errors.Join(syscall.Setgroups(nil), syscall.Setgid(int(st.Gid)), syscall.Setuid(int(st.Uid))); err != nil {
			return fmt.Errorf("switching to the owner of %s: %w", folder, err)
		}
	}
	if syscall.Access(string(folder), unix.W_OK) != nil {
		return exit.Errorf(exit.Usage, "only root and the signer's user can run this command; use sudo")
	}
	return folder.Create()
}
