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
	s.UseMovableClockOf(program.WithMovableClock(s.T))
}

// UseMovableClockOf is [Site.UseMovableClock] with another build that has such a clock. The site runs its own copy of it.
func (s *Site) UseMovableClockOf(build string) {
	s.T.Helper()
	s.clockProgram = filepath.Join(s.T.TempDir(), "chancery")
	program.Must(s.T, nil, "cp", build, s.clockProgram)
	s.Program = s.clockProgram
	s.SetClock(time.Now())
}

// SetClock moves the clock, also of a server that runs.
func (s *Site) SetClock(to time.Time) {
	s.T.Helper()
	s.ahead = time.Until(to).Round(time.Second)
	s.writeClock()
}

// Pass lets time pass at once: unlike [Site.SetClock], it also makes the timers of a running server expire.
func (s *Site) Pass(d time.Duration) {
	s.ahead += d
	s.passed += d
	s.writeClock()
}

func (s *Site) writeClock() {
	f := must1(os.OpenFile(s.clockProgram+".clock", os.O_WRONLY|os.O_CREATE, 0o600)) // processes have it mapped: never truncated
	defer f.Close()
	seconds := [2]time.Duration{s.ahead / time.Second, s.passed / time.Second}
	must1(f.Write(must1(binary.Append(nil, binary.NativeEndian, seconds))))
}

// Now returns the time of the site's clock.
func (s *Site) Now() time.Time { return time.Now().Add(s.ahead) }
