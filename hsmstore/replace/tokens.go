package replace

import (
	"context"

	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
)

// SerialOf returns the serial number of a configured token, or why the token does not answer. It does not log in, so a PIN that is
// missing or wrong never makes an HSM look lost.
func SerialOf(ctx context.Context, token hsmconfig.HSM) (string, error) {
	token.PIN = nil
	c, err := process.StartCeremony(ctx, process.Launcher{HSM: token}, token.TokenSerial, protocol.Approval{}, false)
	if err != nil {
		return "", err
	}
	defer c.End()

	return c.Token.Serial, nil
}
