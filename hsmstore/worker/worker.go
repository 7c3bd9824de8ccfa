// Package worker is the entry point of the processes that hold a PIN and load a vendor's module. Each is this same
// binary, executed again, and gets its PINs through a pipe.
//
//	hsm-worker     internal/signer      signs; runs as long as its member is up
//	hsm-ceremony   internal/ceremony    generates, copies and destroys keys under a mandate
//	hsm-doctor     internal/diagnosis   examines a token with throwaway keys
//
// All three read and sign through internal/token. Only the last two import internal/keyops, which changes a token.
//
// They are processes because a crash in vendor code must kill a worker and not the CA, because a call that hangs
// can be ended only with its process, and because a restart is the one recovery that works for every fault:
// PKCS#11 libraries never recover a broken session.
package worker

import (
	"os"

	"chancery/hsmstore/protocol"
	"chancery/hsmstore/worker/internal/ceremony"
	"chancery/hsmstore/worker/internal/child"
	"chancery/hsmstore/worker/internal/diagnosis"
	"chancery/hsmstore/worker/internal/signer"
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
	}
}
