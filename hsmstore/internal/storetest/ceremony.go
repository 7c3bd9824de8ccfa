package storetest

import (
	"bufio"
	"cmp"
	"crypto/rand"
	"net"

	"chancery/hsmstore/internal/transfer"
	"chancery/hsmstore/protocol"
)

// ceremonySteps names the commands of a ceremony.
var ceremonySteps = map[byte]string{
	protocol.CmdOpen: "open", protocol.CmdPINCount: "count wrong PINs", protocol.CmdLogin: "log in",

	protocol.CmdGenerate: "generate", protocol.CmdGenerateUndo: "undo the generation", protocol.CmdDestroy: "destroy",
	protocol.CmdClear: "clear", protocol.CmdExport: "export",

	protocol.CmdTransport: "transport key", protocol.CmdNewKEKs: "new KEKs", protocol.CmdImportKEKs: "import KEKs",
	protocol.CmdWrapTest: "wrap a test key", protocol.CmdUnwrapTest: "unwrap a test key", protocol.CmdWrap: "wrap",
	protocol.CmdUnwrap: "unwrap",

	protocol.CmdImportPair: "wrapping key", protocol.CmdImportTrial: "try an import", protocol.CmdImport: "import",
	protocol.CmdImportUndo: "undo the import",

	protocol.CmdBackupOpen: "new backup KEKs", protocol.CmdBackupTest: "test the backup", protocol.CmdBackupFind: "find the KEKs",
	protocol.CmdBackupDrop: "drop the KEKs", protocol.CmdProve: "prove", protocol.CmdRestore: "restore",
	protocol.CmdRestoreMark: "mark the restore", protocol.CmdRecover: "recover",

	protocol.CmdShareKey: "ask for shares", protocol.CmdShare: "share", protocol.CmdJoin: "combine the shares",
	protocol.CmdNewShares: "new shares", protocol.CmdRotate: "change the PIN", protocol.CmdKeep: "keep the PIN",
}

type simulatedCeremony struct {
	sim      *Simulator
	hsm      string
	imported protocol.KeyID
	shareSet string // the ID of the newest set of shares that it was asked to accept
}

// runCeremony answers one command at a time. A step that fails ends the process, as in a real ceremony.
func (s *Simulator) runCeremony(hsm string, socket *net.UnixConn) {
	c := &simulatedCeremony{sim: s, hsm: hsm}

	for commands := bufio.NewReader(socket); ; {
		f, err := protocol.ReadFrame(commands)
		if err != nil {
			return
		}

		var reply any
		if err = s.Take(hsm + ": " + ceremonySteps[f.Op]); err == nil {
			reply = c.reply(f)
		}
		if !send(socket, f.ID, reply, err) {
			return
		}
	}
}

// reply carries out a command. A reply of nil decodes as the zero value, which is success.
func (c *simulatedCeremony) reply(f protocol.Frame) any {
	token := c.sim.Token(c.hsm)

	switch f.Op {
	case protocol.CmdOpen:
		return protocol.TokenInfo{
			Serial: token.Serial, Label: c.hsm, Manufacturer: "Test", Model: "simulated", Profile: token.Profile,
			Mechanisms: []uint{protocol.MechAESKeyWrapPad},
		}
	case protocol.CmdGenerate:
		return each(decode[[]protocol.KeyObject](f.Payload), func(key protocol.KeyObject) protocol.CreatedKey {
			key.SPKI = NewKey(cmp.Or(token.Generates, key.Algorithm))
			return c.sim.store(c.hsm, key)
		})
	case protocol.CmdGenerateUndo:
		for _, id := range decode[[]protocol.KeyID](f.Payload) {
			c.sim.destroy(c.hsm, id)
		}
	case protocol.CmdDestroy:
		c.sim.destroy(c.hsm, decode[protocol.DestroyKey](f.Payload).Pin.ID)
	case protocol.CmdClear:
		c.sim.destroy(c.hsm, decode[protocol.ClearKey](f.Payload).ID)
	case protocol.CmdShareKey, protocol.CmdShare, protocol.CmdJoin, protocol.CmdNewShares:
		return c.replyAboutShares(token, f)
	default:
		return c.replyAboutWrapping(token, f)
	}
	return nil
}

func (c *simulatedCeremony) replyAboutWrapping(token Token, f protocol.Frame) any {
	unwrap := func(w protocol.WrappedKey) protocol.CreatedKey { return c.sim.store(c.hsm, w.Key) }

	switch f.Op {
	case protocol.CmdWrap:
		return each(decode[[]protocol.WrappedKey](f.Payload), func(w protocol.WrappedKey) protocol.WrappedKey {
			return protocol.WrappedKey{Blob: []byte("wrapped " + w.Key.Name)}
		})
	case protocol.CmdUnwrap:
		return each(decode[[]protocol.WrappedKey](f.Payload), unwrap)
	case protocol.CmdRestore:
		return each(decode[protocol.RestoreKeys](f.Payload).Keys, unwrap)
	case protocol.CmdExport:
		return protocol.Exported{Blob: []byte("exported"), Hash: "SHA-256"}
	case protocol.CmdImportPair:
		mechanisms := []string{protocol.ImportRSAAES, protocol.ImportRSAOAEP}
		return protocol.ImportPair{SPKI: WrappingKey(protocol.ImportBits), Hash: "SHA-256", Mechanisms: mechanisms}
	case protocol.CmdImport:
		key := decode[protocol.ImportKey](f.Payload).Key
		c.imported = key.ID
		return protocol.Imported{How: "at once", Created: c.sim.store(c.hsm, key)}
	case protocol.CmdImportUndo:
		c.sim.destroy(c.hsm, c.imported)
	case protocol.CmdBackupOpen:
		return each(decode[protocol.OpenBackup](f.Payload).Types, func(keyType uint) protocol.NewBackupKEK {
			return protocol.NewBackupKEK{BackupKEK: protocol.BackupKEK{KeyType: keyType, CKAID: []byte("KEK")}}
		})
	case protocol.CmdProve:
		return prove(token, decode[*protocol.ProveBackup](f.Payload))
	}
	return nil
}

func prove(token Token, q *protocol.ProveBackup) (proofs []protocol.BackupProof) {
	for i, w := range q.Keys {
		text := transfer.ProofText(q, i, token.Serial)
		proofs = append(proofs, protocol.BackupProof{Signature: token.sign(w.Key.SPKI, w.Key.Algorithm, w.Key.Purpose, text)})
	}
	return proofs
}

// replyAboutShares is content with one share of any content.
func (c *simulatedCeremony) replyAboutShares(token Token, f protocol.Frame) any {
	switch f.Op {
	case protocol.CmdShareKey:
		ids := each(decode[protocol.AskShares](f.Payload).Sets, func(set protocol.ShareSet) string { return set.ID })
		c.shareSet = ids[len(ids)-1]
		return protocol.OpenedForShares{Sets: ids}
	case protocol.CmdShare:
		return protocol.ShareVerdict{Enough: true}
	case protocol.CmdJoin:
		return protocol.Joined{Set: c.shareSet}
	}

	q := decode[protocol.NewShares](f.Payload)
	return protocol.ShareSet{Of: q.Of, ID: rand.Text(), HSM: q.HSM, Serial: token.Serial, Threshold: q.Threshold}
}

func each[From, To any](all []From, convert func(From) To) (out []To) {
	for _, one := range all {
		out = append(out, convert(one))
	}
	return out
}
