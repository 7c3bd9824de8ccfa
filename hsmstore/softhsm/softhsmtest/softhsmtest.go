// Package softhsmtest gives tests SoftHSM tokens on which they can open a store, as an operator's command does.
//
// The signer keeps its state where the server's child would, so it has no signing limits until it is given some. The workers are not
// guarded, and the store signs certificates only after it has begun or resumed a genesis.
package softhsmtest

import (
	"context"
	"path/filepath"

	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/softhsm"
)

// New is [Configure], and also creates an empty token.
func New(ctx context.Context, dir, name string) (hsmconfig.HSM, error) {
	m, err := Configure(dir, name)
	if err != nil {
		return m, err
	}
	return m, softhsm.InitToken(ctx, m, m.TokenLabel)
}

// Configure lays out an HSM of the node in dir, as [softhsm.WriteConfig] does, and returns its configuration.
func Configure(dir, name string) (hsmconfig.HSM, error) {
	m, err := softhsm.WriteConfig(dir, name)
	if err != nil {
		return m, err
	}
	return OnNode(dir, m), nil
}

// OnNode returns an HSM as the node in dir has it: with that node's signer, and with a journal in the signer's folder.
func OnNode(dir string, m hsmconfig.HSM) hsmconfig.HSM {
	m.Signer = &hsmconfig.Signer{Folder: protocol.ChildFolder(dir), ServerFolder: dir}
	m.JournalPath = filepath.Join(m.Signer.Folder.Journals(), hsmconfig.JournalName(m.Name, m.Backup))
	return m
}
