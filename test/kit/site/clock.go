package site

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"time"

	"chancery/test/kit/program"
)

// UseMovableClock gives the server and the commands of the site a clock of their own, for [Site.SetClock].
func (s *Site) UseMovableClock() {
	s.T.Helper()
	s.clockProgram = filepath.Join(s.T.TempDir(), "chancery")
	program.Must(s.T, nil, "cp", program.WithMovableClock(s.T), s.clockProgram)
	s.Program = s.clockProgram
	s.SetClock(time.Now())
}

// SetClock moves the clock, also of a server that runs.
func (s *Site) SetClock(to time.Time) {
	s.T.Helper()
	ahead := time.Until(to).Round(time.Second)
	f := must1(os.OpenFile(s.clockProgram+".clock", os.O_WRONLY|os.O_CREATE, 0o600)) // processes have it mapped: never truncated
	defer f.Close()
	must1(f.Write(binary.NativeEndian.AppendUint64(nil, uint64(ahead/time.Second))))
	s.ahead = ahead
}

// Now returns the time of the site's clock.
func (s *Site) Now() time.Time { return time.Now().Add(s.ahead) }
