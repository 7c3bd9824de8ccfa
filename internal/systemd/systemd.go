// Package systemd tells the service manager how far a service has come.
package systemd

import (
	"net"
	"os"
	"path/filepath"
)

// Notify sends a state, such as READY=1 (sd_notify(3)). Without systemd it does nothing.
func Notify(state string) {
	addr := os.Getenv("NOTIFY_SOCKET")
	if addr == "" {
		return
	}
	if c, err := net.Dial("unixgram", filepath.Clean(addr)); err == nil {
		_, _ = c.Write([]byte(state))
		c.Close()
	}
}
