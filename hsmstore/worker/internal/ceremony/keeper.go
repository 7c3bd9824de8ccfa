package ceremony

import (
	"fmt"
	"net"
	"os"
	"time"

	"github.com/miekg/pkcs11"

	"chancery/audit/logformat"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/worker/internal/token"
)

// keepingGrace lets the server end an activation first, so that its last requests finish.
const keepingGrace = 15 * time.Second

// keepPIN makes this process the keeper of an offline HSM's user PIN. It closes the token and forgets the SO PIN. From then on it lends the
// user PIN to the HSM's other processes, so that the server never has it.
func (ps *pinShares) keepPIN(struct{}) (none struct{}, err error) {
	c := ps.ceremony
	if !ps.newUserPIN {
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

	lending, err := protocol.SocketOf(os.NewFile(protocol.ChildLending, "lending"))
	if err != nil {
		return none, fmt.Errorf("descriptor %d: %w", protocol.ChildLending, err)
	}

	c.keeping = true
	go lend(lending, c.pin)

	// The officers have agreed to a duration that starts when they give their shares. When the keeper exits, a signer stops the processes
	// that borrowed the PIN.
	if ps.lasts > 0 {
		c.endAt(ps.joinedAt.Add(ps.lasts + keepingGrace))
	}
	return none, nil
}

// lend writes the PIN to each pipe that it receives, and acknowledges that with one byte. It is the pipe from which a new child
// process reads its secrets. Only the process that started the keeper has the other end of the socket.
func lend(lending *net.UnixConn, pin string) {
	defer lending.Close()

	for {
		pipe, err := protocol.ReceiveFile(lending)
		if err != nil {
			return
		}

		_, err = pipe.Write(logformat.EncodeList([]byte(pin)))
		pipe.Close()
		if err != nil {
			return
		}
		if _, err := lending.Write([]byte{0}); err != nil {
			return
		}
	}
}
