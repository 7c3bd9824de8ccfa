package ceremony

import (
	"encoding/json"
	"errors"
	"net"
	"time"

	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/statelog"
	"chancery/hsmstore/worker/internal/child"
)

// Main runs a ceremony process, which answers one command at a time. Its SO PIN is empty if the ceremony needs no SO, and
// either PIN is empty if it is to come from the officers' shares.
func Main(c *child.Process) error {
	cer := &ceremony{process: c, setup: c.Setup, conn: c.Conn, pin: c.UserPIN, soPIN: c.SOPIN}
	c.UserPIN = ""
	c.SOPIN = ""
	defer func() {
		if cer.tok != nil {
			cer.tok.Release()
		}
	}()

	if c.Setup.Guarded() {
		cer.endAt(time.Now().Add(guardedLifetime))
		go cer.endInTime()
	}

	d := dispatcher{
		ceremony: cer,
		wrapper:  newWrapper(cer),
		shares:   &pinShares{ceremony: cer},
		importer: &importer{ceremony: cer},
	}

	for {
		f, err := protocol.ReadFrame(c.Reader)
		if errors.Is(err, net.ErrClosed) { // the time of a guarded process is over
			return nil
		}
		if err != nil {
			return err
		}

		reply, err := d.dispatch(f)
		if err != nil && cer.tok != nil && c.Setup.Guarded() {
			return cer.tok.WithReason(err)
		}
		if err != nil {
			return err
		}
		if err := protocol.WriteJSON(c.Conn, f.ID, protocol.StatusOK, reply); err != nil {
			return err
		}
	}
}

// dispatcher routes each command to the part that owns its state.
type dispatcher struct {
	ceremony *ceremony
	wrapper  *wrapper
	shares   *pinShares
	importer *importer
}

// dispatch carries out one command. Any error ends the ceremony.
func (d dispatcher) dispatch(f protocol.Frame) (any, error) {
	c := d.ceremony
	if !c.opened && f.Op == protocol.CmdOpen {
		return decodeAndRun(f, c.begin)
	}
	if !c.opened || c.keeping {
		return nil, protocol.Faultf(protocol.ExitProtocol, "ceremony command %d is out of turn", f.Op)
	}
	if err := d.checkOffered(f.Op); err != nil {
		return nil, err
	}

	switch f.Op {
	case protocol.CmdPINCount:
		return decodeAndRun(f, c.pinCount)
	case protocol.CmdLogin:
		return decodeAndRun(f, c.tryLogin)
	case protocol.CmdInit:
		return decodeAndRun(f, c.initToken)
	case protocol.CmdGenerate:
		return decodeAndRun(f, c.generate)
	case protocol.CmdGenerateUndo:
		return decodeAndRun(f, c.undoGenerate)
	case protocol.CmdSurvey:
		return decodeAndRun(f, c.survey)
	case protocol.CmdMarker:
		return decodeAndRun(f, c.handleMarker)
	case protocol.CmdShareKey:
		return decodeAndRun(f, d.shares.newShareKey)
	case protocol.CmdShare:
		return decodeAndRun(f, d.shares.acceptShare)
	case protocol.CmdJoin:
		return decodeAndRun(f, d.shares.joinShares)
	case protocol.CmdNewShares:
		return decodeAndRun(f, d.shares.newShares)
	case protocol.CmdRotate:
		return decodeAndRun(f, d.shares.rotate)
	case protocol.CmdKeep:
		return decodeAndRun(f, d.shares.keepPIN)
	case protocol.CmdTransport:
		return decodeAndRun(f, d.wrapper.newTransport)
	case protocol.CmdNewKEKs:
		return decodeAndRun(f, d.wrapper.newKEKs)
	case protocol.CmdImportKEKs:
		return decodeAndRun(f, d.wrapper.importKEKs)
	case protocol.CmdHopPair:
		return decodeAndRun(f, d.wrapper.newHopPairs)
	case protocol.CmdHopImport:
		return decodeAndRun(f, d.wrapper.importHopKeys)
	case protocol.CmdWrapTest:
		return decodeAndRun(f, d.wrapper.wrapTest)
	case protocol.CmdUnwrapTest:
		return decodeAndRun(f, d.wrapper.unwrapTest)
	case protocol.CmdWrap:
		return decodeAndRun(f, d.wrapper.wrap)
	case protocol.CmdUnwrap:
		return decodeAndRun(f, d.wrapper.unwrap)
	case protocol.CmdBackupFind:
		return decodeAndRun(f, d.wrapper.findKEKs)
	case protocol.CmdBackupOpen:
		return decodeAndRun(f, d.wrapper.openBackup)
	case protocol.CmdBackupDrop:
		return decodeAndRun(f, d.wrapper.dropBackupKEKs)
	case protocol.CmdBackupTest:
		return decodeAndRun(f, d.wrapper.backupTest)
	case protocol.CmdTryWrap:
		return decodeAndRun(f, c.tryWrap)
	case protocol.CmdProve:
		return decodeAndRun(f, d.wrapper.proveBackup)
	case protocol.CmdRestore:
		return decodeAndRun(f, d.wrapper.restoreKeys)
	case protocol.CmdRestoreMark:
		return decodeAndRun(f, d.wrapper.markRestored)
	case protocol.CmdRecover:
		return decodeAndRun(f, c.recordRecovery)
	case protocol.CmdDestroy:
		return decodeAndRun(f, c.destroy)
	case protocol.CmdClear:
		return decodeAndRun(f, c.clearCopy)
	case protocol.CmdExport:
		return decodeAndRun(f, c.export)
	case protocol.CmdImportPair:
		return decodeAndRun(f, d.importer.newImportPair)
	case protocol.CmdImportTrial:
		return decodeAndRun(f, d.importer.tryImport)
	case protocol.CmdImport:
		return decodeAndRun(f, d.importer.importKey)
	case protocol.CmdImportUndo:
		return decodeAndRun(f, d.importer.undoImport)
	}

	return nil, protocol.Faultf(protocol.ExitProtocol, "unknown ceremony command %d", f.Op)
}

// begin carries out the first command. The signed approval is verified and spent before the module is loaded, and later commands only look
// their act up in c.open.Acts.
func (c *ceremony) begin(q protocol.OpenCeremony) (info protocol.TokenInfo, err error) {
	if err := protocol.CheckModule(c.setup.Module); err != nil {
		return info, &protocol.Fault{Code: protocol.ExitModule, Err: err}
	}
	if c.address, err = c.process.Address(q.Serial); err != nil {
		return info, err
	}
	if q.Approval, err = statelog.Accept(c.setup, q.Approval, time.Now()); err != nil {
		return info, &protocol.Fault{Code: protocol.ExitGrant, Err: err}
	}

	c.open = q
	c.opened = true
	return c.describeToken()
}

func decodeAndRun[Q, A any](f protocol.Frame, do func(Q) (A, error)) (any, error) {
	var q Q
	if err := json.Unmarshal(f.Payload, &q); err != nil {
		return nil, protocol.Faultf(protocol.ExitProtocol, "ceremony command %d: %v", f.Op, err)
	}
	return do(q)
}
