// Package worker is the entry point of the processes that hold a PIN and load a vendor's PKCS#11 module. Each is the program chancery-hsm,
// or else a chancery that was copied alone. The signer's service (package service) starts them for the server, and an operator's
// command starts its own.
//
//	hsm-worker     internal/signer      signs; runs as long as its member is up
//	hsm-ceremony   internal/ceremony    generates, copies and destroys keys under an approval, and then ends
//	hsm-doctor     internal/diagnosis   examines a token with throwaway keys
//
// All three are hardened by internal/child, and read and sign through internal/token. Only the last two import internal/keyops,
// which changes a token. So the only process that runs all the time never calls code that could wrap a key.
//
// They are processes because a crash in vendor code must kill a worker and not the CA, because a call that hangs can be ended
// only with its process, and because a restart is the one recovery that works for every fault: PKCS#11 libraries never recover a
// broken session.
//
// # What they check
//
// The server gets its facts from the database, and these processes do not rely on them. They refuse a module that another user could have
// replaced, and give the PIN only to the enrolled token, or to the replacement that the configuration file names. A signing worker reads
// from the token what each key is for, and parses every message. A ceremony process verifies the officers' signatures.
//
// That stops a faulty server, and keeps somebody who can write to the database from forging an approval or changing a key's purpose.
// The server's processes are also guarded, and the files guard.go have what they then refuse besides. That stops an intruder in the server
// if the signer has its own user. See docs/security/model.md.
//
// # What they write
//
// The processes keep three write-ahead records for each HSM, in files outside the database:
//
//	JOURNAL            hsmstore/journal    every use of a key, before the HSM is called; flushed unless it has an intent
//	JOURNAL.mandates   protocol/statelog   the token's state log: a signed approval is spent before it is used; flushed
//	JOURNAL.logins     protocol/pintries   a worker's login, before the PIN is first tried; flushed
//
// So a crash can leave a record of a signature, a ceremony or a first login that never happened, but not the reverse. The exception is a
// power cut, which can lose the journal's last uses under intents; the audit log is then the authority. A child exits when its socket
// closes, and so stops with the server.
//
// Read internal/child first, then internal/signer, then internal/ceremony with internal/keyops.
package worker

import (
	"os"

	"chancery/hsmstore/protocol"
	"chancery/hsmstore/worker/internal/ceremony"
	"chancery/hsmstore/worker/internal/child"
	"chancery/hsmstore/worker/internal/diagnosis"
	"chancery/hsmstore/worker/internal/signer"
	"chancery/hsmstore/worker/service"
)

// RunIfWorker must be the first thing in main and in every TestMain: when this
// process was started as a worker it does the worker's job and never returns.
func RunIfWorker() {
	if len(os.Args) < 2 {
		return
	}

	switch os.Args[1] {
	case protocol.WorkerCommand:
		os.Exit(child.Run(signer.Main))
	case protocol.CeremonyCommand:
		os.Exit(child.Run(ceremony.Main))
	case protocol.DoctorCommand:
		os.Exit(child.Run(diagnosis.Main))
	case protocol.SignerCommand:
		os.Exit(service.RunAsChild(os.Args[2:]))
	}
}
