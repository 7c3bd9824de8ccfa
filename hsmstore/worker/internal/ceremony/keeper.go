package ceremony

import (
	"encoding/binary"
	"net"
	"os"
	"syscall"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore/protocol"
	"chancery/hsmstore/worker/internal/token"
)

// keepPIN releases the token: from here on the process only holds its PIN.
func (c *ceremony) keepPIN(struct{}) (none struct{}, err error) {
	if c.pin == "" || c.tok == nil {
		return none, protocol.Faultf(protocol.ExitProtocol, "there is no PIN to keep")
	}
	if _, err := c.loginAs(pkcs11.CKU_USER); err != nil { // it is the right one
		return none, err
	}

	err = c.tok.Module.Finalize()
	c.tok, c.soPIN = nil, ""
	if err != nil {
		return none, token.Classify("C_Finalize", err)
	}

	return none, nil
}

// lendPIN writes the PIN into the pipe whose end comes with the next byte.
func (c *ceremony) lendPIN() error {
	conn, ok := c.conn.(*net.UnixConn)
	if !ok {
		return protocol.Faultf(protocol.ExitProtocol, "the socket of a ceremony is not a Unix socket")
	}

	rights := make([]byte, syscall.CmsgSpace(4))
	_, n, _, _, err := conn.ReadMsgUnix(make([]byte, 1), rights)
	if err != nil {
		return err
	}

	messages, err := syscall.ParseSocketControlMessage(rights[:n])
	if err != nil {
		return protocol.Faultf(protocol.ExitProtocol, "no descriptor was received: %v", err)
	}
	if len(messages) != 1 {
		return protocol.Faultf(protocol.ExitProtocol, "no descriptor was received: %d control messages instead of one", len(messages))
	}

	fds, err := syscall.ParseUnixRights(&messages[0])
	if err != nil {
		return protocol.Faultf(protocol.ExitProtocol, "no descriptor was received: %v", err)
	}
	if len(fds) != 1 {
		return protocol.Faultf(protocol.ExitProtocol, "no descriptor was received: %d descriptors instead of one", len(fds))
	}

	pipe := os.NewFile(uintptr(fds[0]), "secrets")
	defer pipe.Close()

	_, err = pipe.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(c.pin))), c.pin...))
	return err
}
