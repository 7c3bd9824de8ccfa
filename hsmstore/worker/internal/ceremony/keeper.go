package ceremony

import (
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"syscall"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore/protocol"
	"chancery/hsmstore/worker/internal/token"
)

// keepPIN makes this process the keeper of an offline member's user PIN. It closes the token and forgets the SO PIN. From then on
// it lends the user PIN to the member's other processes, so that the server never has it.
func (c *ceremony) keepPIN(struct{}) (none struct{}, err error) {
	if c.pin == "" || c.tok == nil {
		return none, protocol.Faultf(protocol.ExitProtocol, "there is no PIN to keep")
	}

	// Only a PIN that the token has accepted is kept, because every process that borrows a wrong one would use up an attempt.
	if _, err := c.loginAs(pkcs11.CKU_USER); err != nil {
		return none, err
	}

	err = c.tok.Module.Finalize()
	c.tok = nil
	c.soPIN = ""
	if err != nil {
		return none, token.Classify("C_Finalize", err)
	}

	return none, nil
}

// lendPIN receives a descriptor from the server (SCM_RIGHTS, with one byte of data), and writes the PIN to it. It is the pipe
// from which a new child process reads its secrets.
func (c *ceremony) lendPIN() error {
	conn, ok := c.conn.(*net.UnixConn)
	if !ok {
		return protocol.Faultf(protocol.ExitProtocol, "the socket of a ceremony is not a Unix socket")
	}

	rights := make([]byte, syscall.CmsgSpace(4))
	_, n, _, _, err := conn.ReadMsgUnix(make([]byte, 1), rights)
	if err != nil {
		return fmt.Errorf("receiving the pipe for the PIN: %w", err)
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

	if _, err := pipe.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(c.pin))), c.pin...)); err != nil {
		return fmt.Errorf("passing on the PIN: %w", err)
	}

	return nil
}
